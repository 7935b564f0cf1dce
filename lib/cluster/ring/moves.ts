/**
 * Moves: the rules by which this node's copies follow the layout table.
 *
 *           assigned           joined repair from          unassigned, and          a receipt from
 *   (none) ─────────► filling ────────────────────► ready ─────────────────► closed ──────────────► dropping ──► (none)
 *                              a complete copy        ▲   all holders ready     │    every holder
 *                                                     └──────── assigned ───────┘
 *
 * A closed copy is frozen under a random mark (repair/handoff.ts). An unassigned copy that is still `filling` may hold acknowledged writes,
 * so it is frozen and handed off in the same way, but stays `filling`: it must never count as complete.
 *
 * The rules depend only on the table and the peers' latest reports, so they can be applied again at any time, also after a crash.
 */
import type { Partition } from "../../core/data/placement.ts";
import type { Output } from "../../core/interface/output.ts";
import { allPartitions } from "../../core/partitions/slots.ts";
import type { Now } from "../../core/ports.ts";
import type { Summary } from "../../core/wire/message.ts";
import type { CopyReport } from "../../core/wire/ring-report.ts";
import type { Copies, RingCopy } from "./copies.ts";
import type { Layout } from "./layout.ts";
import { isComplete, isOpen, isReady, type RingPeer } from "./peers.ts";
import { isHolder, type NodeId, type Table } from "./table.ts";

export class Moves {
  readonly #copies: Copies;
  readonly #layout: Layout;
  readonly #self: { readonly id: NodeId };
  /** The table under which the current marks were drawn. */
  #table: Table | undefined;

  constructor(copies: Copies, layout: Layout, self: { readonly id: NodeId }) {
    this.#copies = copies;
    this.#layout = layout;
    this.#self = self;
  }

  /** `known`: the peers of this ring. `live`: those that are up. */
  apply(table: Table, live: readonly RingPeer[], known: readonly RingPeer[], now: Now): Output[] {
    const copies = this.#copies;
    if (table !== this.#table) for (const copy of copies.all) this.#thaw(copy);
    this.#table = table;
    const outputs: Output[] = [];
    for (const partition of allPartitions(table.partitions)) {
      const isAssigned = isHolder(table, partition, this.#self.id);
      if (isAssigned && copies.stores.stateOf(partition) === undefined) copies.create(partition, "filling", now);
      const copy = copies.get(partition);
      if (copy === undefined) continue;
      if (isAssigned && copies.stateOf(copy) === "closed") copies.setState(copy, "ready");
      this.#follow(copy, table, live, known, now);
      if (!isAssigned) outputs.push(...this.#handOff(copy, table, live, now));
    }
    return outputs;
  }

  /** A repair of this copy has ended as `joined`. */
  onJoined(copy: RingCopy): void {
    if (copy.isSourceComplete && this.#copies.stateOf(copy) === "filling") this.#copies.setState(copy, "ready");
  }

  /** This node's ring has lost to one of another origin, whose data its copies lack. */
  demote(now: Now): Output[] {
    return this.#copies.runEach(now, (copy) => {
      this.#copies.setState(copy, "filling");
      return copy.puller.abandon(now);
    });
  }

  /** Returns the partitions whose copies were made ready. */
  declareLost(partitions: readonly Partition[], live: readonly RingPeer[]): Partition[] {
    return [...new Set(partitions)].filter((partition) => {
      const copy = this.#copies.get(partition);
      if (copy === undefined || copy.isFrozen || this.#copies.stateOf(copy) !== "filling") return false;
      if (live.some((peer) => isComplete(peer.copies[partition]?.state))) return false;
      this.#copies.setState(copy, "ready");
      return true;
    });
  }

  /** The holders whose receipt for this frozen copy is still missing. */
  awaitedHolders({ partition, freeze }: RingCopy, table: Table, live: readonly RingPeer[]): NodeId[] {
    const hasReceipt = (peer: RingPeer) => this.#holdsReady(peer, partition) && freeze.isProvenBy(peer.report.receipts);
    return table.holders[partition]!.filter((id) => !live.some((peer) => peer.id === id && hasReceipt(peer)));
  }

  /** The source's side. */
  #handOff(copy: RingCopy, table: Table, live: readonly RingPeer[], now: Now): Output[] {
    const { partition, store, pusher, reads } = copy;
    const copies = this.#copies;
    const state = copies.stateOf(copy);
    const isUnused = state === "filling" && store.context.isEmpty;
    if (!copy.isFrozen) {
      const areReady = table.holders[partition]!.every((id) => live.some((peer) => peer.id === id && this.#holdsReady(peer, partition)));
      if (!areReady && state !== "closed" && !isUnused) return [];
      const reviewed = copies.run(copy, now, () => copy.reviewLosses());
      copy.freeze.begin();
      copies.revision++;
      if (state === "ready") copies.setState(copy, "closed");
      return [...reviewed, ...copies.run(copy, now, () => copy.puller.pause(now))];
    }
    const isHandedOff = isUnused || this.awaitedHolders(copy, table, live).length === 0;
    // Requests that still wait for a quorum get their reply first.
    if (isHandedOff && pusher.waitingWrites + reads.waitingCount === 0 && !copy.comparer.isRunning) copies.drop(copy);
    return [];
  }

  #holdsReady(peer: RingPeer, partition: Partition): boolean {
    return this.#layout.hasSameTable(peer.report.layout) && isReady(peer, partition);
  }

  /** A receipt counts only under the table for which it was requested, so a new table voids the mark. */
  #thaw(copy: RingCopy): void {
    copy.freeze.end();
    copy.puller.resume();
  }

  /** The holder's side: updates the copy's peers, and schedules the repairs that fill it or that a source waits for. */
  #follow(copy: RingCopy, table: Table, live: readonly RingPeer[], known: readonly RingPeer[], now: Now): void {
    const { partition, peers, puller } = copy;
    const state = this.#copies.stateOf(copy);
    const isAssigned = isHolder(table, partition, this.#self.id);
    const open = live.filter(({ id, copies }) => isOpen(copies[partition]) || isHolder(table, partition, id)).map(({ member }) => member);
    const ready = live.filter((peer) => isReady(peer, partition));
    copy.setPushTargets(open);
    peers.ready = ready.map(({ member }) => member);
    peers.holders = table.holders[partition]!.length;
    const hasCopy = ({ copies }: RingPeer) => (copies[partition]?.state ?? "dropping") !== "dropping";
    peers.outsiders = new Set(known.filter((peer) => !hasCopy(peer) && !isHolder(table, partition, peer.id)).map(({ id }) => id));
    for (const { member, copies, report } of live) {
      const theirs = copies[partition];
      const mayVouch = isAssigned && state === "ready" && this.#layout.hasSameTable(report.layout);
      puller.receipts.onMark(member.address, mayVouch && theirs?.isFrozen === true ? theirs.tag : undefined);
      if (puller.receipts.awaitedBy(member.address) !== undefined) puller.schedule(member.address, true, now);
      else if (theirs === undefined || theirs.state === "dropping") puller.onEqual(member.address);
    }
    if (!isAssigned || state !== "filling" || puller.activePeer !== undefined) return;
    // A closed copy lacks the latest writes, so it is the last resort.
    const sources = ready.length > 0 ? ready : live.filter(({ copies }) => isComplete(copies[partition]?.state));
    // Starting at a different source for each partition spreads the load.
    for (let at = 0; at < sources.length; at++) {
      const { member, copies } = sources[(at + partition) % sources.length]!;
      puller.schedule(member.address, true, now, hintFrom(copies[partition]!));
    }
  }
}

/** A stand-in for the peer's summary. It gives a repair the number of values, and never equals a real summary. */
export function hintFrom({ count }: CopyReport): Summary {
  return { root: "", dotRoot: "", context: "", count };
}
