/** The planted bugs of a ring: each breaks one rule of founding, assigning or moving (lib/cluster/ring/PROTOCOL.md). */
import type { Mutant } from "./mutants-of-repair.ts";

const MOVES = "lib/cluster/ring/moves.ts";

const bugs: readonly Mutant[] = [
  {
    name: "a client writes to a closed copy",
    file: "lib/cluster/ring/requests.ts",
    find: 'stores.stateOf(partition) === "ready" ?',
    replace: 'stores.stateOf(partition) !== "filling" ?',
    faults: ["set-copies", "delay"],
  },
  {
    name: "a closed copy accepts a push",
    file: "lib/cluster/replica/copy.ts",
    find: 'if (this.isFrozen) return [{ type: "reply"',
    replace: 'if (false) return [{ type: "reply"',
    faults: ["set-copies", "delay"],
  },
  {
    name: "the table is ignored, so the receipts of the former holders suffice",
    file: MOVES,
    find: "if (table !== this.#table) for",
    replace: "if (copies.all.some(({ isFrozen }) => isFrozen)) table = this.#table;\n    if (table !== this.#table) for",
    faults: ["set-copies"],
  },
  {
    name: "a receipt for any mark is accepted",
    file: MOVES,
    find: "freeze.isProvenBy(peer.report.receipts)",
    replace: "peer.report.receipts.length > 0",
    faults: [],
  },
  {
    name: "a holder's old receipt counts for later marks",
    file: MOVES,
    find: "freeze.isProvenBy(peer.report.receipts)",
    replace: "(freeze.isProvenBy(peer.report.receipts) ? (this.senders ??= new Set()).add(peer.id) : this.senders)?.has(peer.id)",
    faults: [],
  },
  {
    name: "a new table leaves a copy frozen",
    file: MOVES,
    find: "if (table !== this.#table) for",
    replace: "if (false) for",
    faults: ["set-copies"],
  },
  {
    name: "a copy is ready after its first page",
    file: "lib/cluster/ring/bundles.ts",
    find: "if (isForRepair) copy.isSourceComplete = part.isComplete === true;",
    replace:
      'if (isForRepair && part.isComplete === true && this.#copies.stateOf(copy) === "filling") this.#copies.setState(copy, "ready");',
    faults: [],
  },
  {
    name: "a copy is ready after a repair that did not join",
    file: "lib/cluster/ring/jobs/copy-outputs.ts",
    find: 'if (result === "joined") moves.onJoined(copy);',
    replace: "moves.onJoined(copy);",
    faults: ["crash-in-move"],
  },
  {
    name: "a copy is filled from one that is still filling",
    file: MOVES,
    find: "ready.length > 0 ? ready : live.filter(({ copies }) => isComplete(copies[partition]?.state));",
    replace: `live.filter(({ copies }) => isOpen(copies[partition]));
    Object.defineProperty(copy, "isSourceComplete", { get: () => true, set() {}, configurable: true });`,
    faults: ["set-copies"],
  },
  {
    name: "one receipt is enough to drop a copy",
    file: MOVES,
    find: "this.awaitedHolders(copy, table, live).length === 0",
    replace: "this.awaitedHolders(copy, table, live).length < table.holders[partition]!.length",
    faults: [],
  },
  {
    name: "a copy that is still filling is dropped without receipts",
    file: MOVES,
    find: 'state === "filling" && store.context.isEmpty',
    replace: 'state === "filling"',
    faults: ["set-copies", "delay"],
  },
  {
    name: "a half-dropped copy is reopened at startup",
    file: "lib/core/partitions/open-partitions.ts",
    find: 'if (row !== undefined && row !== "damaged") return decodeCopy(row);',
    replace: 'if (row !== undefined && row !== "damaged" && decodeCopy(row).state !== "dropping") return decodeCopy(row);',
    faults: ["set-copies", "crash-in-move"],
  },
  {
    name: "a dropped copy counts as gone after its first slice",
    file: "lib/core/partitions/partition-stores.ts",
    find: "if (next !== undefined) return true;",
    replace: "",
    faults: ["set-copies"],
  },
  {
    name: "silence counts as the absence of a ring",
    file: "lib/cluster/ring/jobs/reconciler.ts",
    find: "leave.isLeaving || whyNotFounding(node, stores, peers.live) !== undefined",
    replace: "leave.isLeaving",
    faults: ["restart-empty", "split"],
  },
  {
    name: "an absent node is unassigned",
    file: "lib/cluster/ring/table-editor.ts",
    find: 'belongs === "here" ? "member"',
    replace: 'belongs === "here" ? (membership.findNode({ id, instance: "" })?.status === "dead" ? "gone" : "member")',
    faults: ["crash"],
  },
  {
    name: "a node leaves before its copies are handed off",
    file: "lib/cluster/ring/leave.ts",
    find: "if (held.length === 0) return",
    replace: 'if (held.every((partition) => this.#stores.stateOf(partition) !== "ready")) return',
    faults: ["leave"],
  },
];

export const MOVING_MUTANTS: readonly Mutant[] = bugs.map((bug) => ({ ...bug, name: `ring: ${bug.name}`, ring: true }));
