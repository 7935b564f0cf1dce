/** The planted bugs of leaving: each accepts something weaker than a receipt, or issues a receipt that proves too little. */
import type { Mutant } from "./mutants-of-repair.ts";

const LEAVE = "lib/cluster/replica/leave.ts";
const HANDOFF = "lib/cluster/repair/handoff.ts";

export const LEAVING_MUTANTS: readonly Mutant[] = [
  {
    name: "leaving: equal summaries count as a receipt",
    file: LEAVE,
    find: "freeze.isProvenBy(receipts ?? [])",
    replace: "(member.differed === 0 || freeze.isProvenBy(receipts ?? []))",
    faults: ["leave"],
  },
  {
    name: "leaving: a receipt for any mark is accepted",
    file: HANDOFF,
    find: "receipts.includes(this.#mark)",
    replace: "receipts.length > 0",
    faults: ["leave"],
  },
  {
    name: "leaving: the mark is reused, so an old receipt is accepted",
    file: HANDOFF,
    find: "this.#mark = newIncarnation(this.#random);",
    replace: "this.#mark = this.usedMark ??= newIncarnation(this.#random);",
    faults: ["leave", "reorder"],
  },
  {
    name: "leaving: a repair that began before the freeze yields a receipt",
    file: HANDOFF,
    find: "if (request.mark === atStart && request.mark === onLastPage) request",
    replace: "request",
    faults: ["leave", "reorder"],
  },
  {
    name: "leaving: a repair that did not join yields a receipt",
    file: "lib/cluster/repair/puller.ts",
    find: 'if (result === "joined") this.receipts.onJoined(',
    replace: "this.receipts.onJoined(",
    faults: ["leave", "split"],
  },
  {
    name: "leaving: a client writes after the freeze",
    file: "lib/cluster/replica/full-copy.ts",
    find: "this.copy.isFrozen ? rejectWhileLeaving(input.ticket) : yield*",
    replace: "yield*",
    faults: ["leave"],
  },
  {
    name: "leaving: a push is accepted after the freeze",
    file: "lib/cluster/replica/copy.ts",
    find: 'if (this.isFrozen) return [{ type: "reply"',
    replace: 'if (false) return [{ type: "reply"',
    faults: ["leave"],
  },
  {
    name: "leaving: a member that is leaving issues receipts",
    file: LEAVE,
    find: "...puller.pause(now), ",
    replace: "",
    faults: ["leave"],
  },
  {
    name: "leaving: the receipt is sent before the repair is durable",
    file: "lib/cluster/node/node.ts",
    find: "if (changes.length === 0) return onDurable(batch);",
    replace: `if (changes.length === 0) return onDurable(batch);
    for (const [output] of batch.outputs)
      if (output.type === "send" && output.message.kind === "ping") this.#listeners.transport?.send(output.to, output.message);`,
    faults: ["leave"],
  },
];
