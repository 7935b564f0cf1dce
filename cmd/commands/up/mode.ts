/** Names the mode of a local cluster. It comes from a node's status, because a folder keeps it without the flag. */
import type { NodeReport } from "../../../lib/client/sdk/client.ts";
import { hadPrimary, START_AFRESH } from "./earlier-run.ts";
import { hasFlag, type NodePlan } from "./plan.ts";

export function modeLines(status: NodeReport, plan: NodePlan): string[] {
  const { flag, text } = modeOf(status);
  const agreed = (status.agreedPrefixes ?? []).map(({ prefix }) => JSON.stringify(prefix));
  const line = `Mode: ${text}${agreed.length === 0 ? "" : ` Keys under ${agreed.join(", ")} are agreed.`}`;
  if (flag !== undefined && !hasFlag(plan, flag)) return [line, `The data folder keeps --${flag} from an earlier run. ${START_AFRESH}.`];
  if (flag === undefined && hadPrimary(plan))
    return [line, "An earlier run in this folder had a primary. To have one again, add --primary."];
  return [line];
}

function modeOf({ partitions, primary, primaryName }: NodeReport): { readonly flag?: string; readonly text: string } {
  if (partitions !== undefined) {
    const decides = primaryName === undefined ? "" : ", and each partition has a primary";
    return { flag: "copies", text: `ring. Each key is kept on ${Math.min(partitions.copies, partitions.nodes)} of the nodes${decides}.` };
  }
  if (primary?.voters !== undefined) return { flag: "voters", text: "voters. A majority elects the primary and holds each write." };
  if (primary !== undefined)
    return { flag: "primary", text: "primary. One node decides all requests, and another takes over if it fails." };
  return { text: "default. Every node accepts writes, and there is no primary." };
}
