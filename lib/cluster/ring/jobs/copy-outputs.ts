/** Turns the outputs of a copy into those of the node. Answers are joined, messages are bundled, and events are added up. */
import type { Output, RepairReceipt } from "../../../core/interface/output.ts";
import type { Now } from "../../../core/ports.ts";
import type { CopyMessage } from "../../../core/wire/message.ts";
import type { RingCopy } from "../copies.ts";
import type { RingParts } from "./parts.ts";
import type { Reconciler } from "./reconciler.ts";

type EventOutput = Extract<Output, { readonly type: "event" }>;

/** Appends to `into`, because every client request passes through here. */
export function routeOutput(parts: RingParts, reconciler: Reconciler, copy: RingCopy, output: Output, into: Output[], now: Now): void {
  const { requests, bundles, repairs } = parts;
  if (output.type === "answer-client") {
    const answer = requests.onAnswer(copy, output);
    if (answer !== undefined) into.push(answer);
  } else if (output.type === "send") {
    const sent = bundles.wrap(copy, output.to, output.message as CopyMessage);
    if (sent !== undefined) into.push(...(copy.puller.awaits(output.message.exchange) ? repairs.pace(copy, sent, now) : [sent]));
  } else if (output.type === "event") into.push(...routeEvent(parts, reconciler, copy, output, now));
  else into.push(output);
}

function routeEvent(parts: RingParts, reconciler: Reconciler, copy: RingCopy, output: EventOutput, now: Now): Output[] {
  const { copies, repairs, comparisons, scrubs, pace } = parts;
  const { event } = output;
  switch (event.kind) {
    case "repair-ended":
      reconciler.schedule();
      onRepairEnded(parts, copy, event.receipt);
      return repairs.onEvent(event, now) ? [output] : [];
    case "repair-started":
    case "repair-stalled":
      return repairs.onEvent(event, now) ? [output] : [];
    case "refused":
      if (event.reason === "no-room" && copies.stateOf(copy) === "filling") pace.onNoRoom();
      return [output];
    case "compared":
      comparisons.onCompared(event.comparison);
      return [];
    case "scrub-started":
    case "scrub-ended":
    case "all-refilled":
      return scrubs.onEvent(copy, event, now);
    default:
      return [output];
  }
}

function onRepairEnded({ node, moves, announcer }: RingParts, copy: RingCopy, receipt: RepairReceipt): void {
  const { peer, result, entriesIn, dropped } = receipt;
  if (result === "joined") moves.onJoined(copy);
  // The peer may be waiting for a receipt, and its pong shows whether the two are in sync now.
  const member = node.membership.find(peer);
  if (member !== undefined && (copy.puller.receipts.issued.length > 0 || entriesIn + dropped > 0)) announcer.renew(member);
}
