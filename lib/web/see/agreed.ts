/** Agreed keys and their etcd group in the story. The members of etcd talk on connections of their own, so no messages are shown. */
import { brief, briefKey } from "../format.ts";
import { versionOf, nodeIn, type ClusterSnapshot, type Group, type NodeSnapshot } from "./cluster.ts";
import type { Step, StepDescription } from "./step.ts";
import { listed } from "../../client/doctor/wording.ts";

/** Undefined without agreement. The report of a running node is preferred, because the others are out of date. */
export function groupOf({ nodes }: ClusterSnapshot): Group | undefined {
  const reporting = nodes.filter(({ agreement }) => agreement !== undefined);
  return (reporting.find(({ state, agreement }) => state === "up" && agreement!.hasMajority) ?? reporting[0])?.agreement;
}

/** The running node that reports itself as the leader. The etcd member of a paused node keeps running. */
export function leaderOf({ nodes }: ClusterSnapshot): string | undefined {
  const running = nodes.filter(({ state }) => state === "up" || state === "paused");
  const leaders = running.filter(({ state }) => state === "up").map(({ agreement }) => agreement?.hasMajority && agreement.leader);
  return running.find(({ name, agreement }) => agreement?.leader === name && leaders.includes(name))?.name;
}

export function majorityText({ needed, voters }: Group): string {
  return `${needed} of ${voters}`;
}

/** The kind of step that a node's report starts. Only the first node to report a change of the agreed keys starts one. */
export function agreedKindOf(before: ClusterSnapshot, after: ClusterSnapshot, name: string): "agreed" | "leader" | undefined {
  const leader = leaderOf(after);
  if (leader !== undefined && leader !== leaderOf(before) && nodeIn(before, leader)?.agreement !== undefined) return "leader";
  const textOf = (node: NodeSnapshot | undefined) => node?.shownAgreed?.map((one) => one.key + versionOf(one)).join();
  const [had, has] = [before, after].map((cluster) => textOf(nodeIn(cluster, name)));
  if (had === undefined || has === had) return undefined;
  return before.nodes.some((node) => node.state === "up" && textOf(node) === has) ? undefined : "agreed";
}

export function describeInGroup(step: Step, group: Group): Partial<StepDescription> {
  const { kind, data, after } = step;
  if (kind === "agreed") return describeChange(step, group);
  if (group.mode !== "member") return {};
  if (kind === "leader")
    return {
      what: `${leaderOf(after)} is elected leader.`,
      why: `It has the votes of a majority, ${majorityText(group)}. It orders all writes to agreed keys.`,
    };
  if (kind === "wire" && data.cut === true)
    return {
      why: "This separates the ordinary keys only. Agreed keys use connections of their own: stop nodes to take their majority away.",
    };
  if (kind !== "node" || (data.is !== "stopped" && data.is !== "paused")) return {};
  if (data.is === "paused")
    return { why: "To the others this looks like a cut link. Its etcd member is a separate process, and still votes." };
  const running = after.nodes.filter(({ state }) => state === "up" || state === "paused").length;
  if (running < group.needed)
    return { why: `Agreed keys need a majority, ${majorityText(group)}, so their requests now fail. Ordinary keys do not.` };
  const wasLeader = nodeIn(after, data.node)?.agreement?.leader === data.node;
  return {
    why: wasLeader ? "It was the leader. A majority is left, and elects a new one." : "A majority is left, so agreed keys still work.",
  };
}

function describeChange({ data: { node }, earlier, after }: Step, group: Group): StepDescription {
  const had = earlier ?? [];
  const has = nodeIn(after, node)?.shownAgreed ?? [];
  const put = has.filter((one) => !had.some((old) => old.key === one.key && versionOf(old) === versionOf(one)));
  const gone = had.filter(({ key }) => !has.some((one) => one.key === key));
  const [first, ...more] = [
    ...put.map(({ key, values }) => `${briefKey(key)} = ${brief(values[0]?.text ?? "a value")}`),
    ...gone.map(({ key }) => `${briefKey(key)} is gone`),
  ];
  const stored = group.mode === "member" ? `a majority, ${majorityText(group)}, has` : "etcd has";
  return {
    what: `The nodes agree: ${listed([first ?? "a key has changed", ...(more.length > 1 ? ["more"] : more)])}.`,
    why: `A change of an agreed key counts only once ${stored} stored it. So the key never has two values.`,
  };
}
