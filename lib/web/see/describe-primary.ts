/** Describes what a primary adds to the steps of describe.ts: forwarding, the wait for copies, and splits. */
import { nodeIn, type ClusterSnapshot, type NodeSnapshot } from "./cluster.ts";
import type { Step, StepDescription } from "./step.ts";
import { listed } from "../../client/doctor/wording.ts";

/** The running nodes that take themselves for the primary. */
function primariesOf({ nodes }: ClusterSnapshot): string[] {
  return nodes.filter(({ state, role }) => state === "up" && role === "primary").map(({ name }) => name);
}

export function describeTakeover({ data: { node }, after }: Step): StepDescription {
  const what = `${node} becomes the primary.`;
  if (nodeIn(after, node)?.spareVoters !== undefined)
    return { what, why: "A majority of the voters has chosen it. A node without a majority refuses requests." };
  const others = primariesOf(after).filter((name) => name !== node);
  if (others.length === 0) return { what, why: "It decides all requests. The nodes that reach it forward theirs to it." };
  return {
    what: `${node} becomes a primary too, beside ${listed(others)}.`,
    why: "Each decides only for its side of the split, so a job or a number can be given out twice.",
  };
}

/** `reached`: the number of running nodes to which the primary has a link. */
export function describeReply({ before }: Step, primary: NodeSnapshot, reached: number): string {
  const senders = before.nodes.filter(({ state, forwardsTo }) => state === "up" && forwardsTo === primary.name).map(({ name }) => name);
  return (senders.length === 0 ? "" : `${listed(senders)} forwarded it to the primary. `) + describeWait(primary, reached);
}

function describeWait({ spareVoters, hasSecondCopy }: NodeSnapshot, reached: number): string {
  if (spareVoters !== undefined) return "The reply waits until a majority of the voters has a copy.";
  if (hasSecondCopy !== true) return "The primary replies without a second copy.";
  return reached > 0
    ? "The reply waits until a second node has a copy."
    : "The reply waits for a second copy, until the primary gives up on the others.";
}
