/** Decides the next change of the etcd group's members. Only the leader's node makes changes, one at a time. Pure. */
import { nodeIdOf, type GroupMember, type MemberReport } from "./report.ts";

/** Each further voter slows every write. Seven survive the loss of three. */
export const VOTERS_MAX = 7;

export interface GroupSituation {
  readonly own: MemberReport;
  readonly members: readonly GroupMember[];
  /** The reports of the other nodes of this group that are up. */
  readonly others: readonly MemberReport[];
  /** The ids of nodes that have left, were forgotten, or whose address another node has taken. */
  readonly goneIds: ReadonlySet<string>;
  /** How long the leader has seen the current learner. */
  readonly learnerMs: number;
  /** The URLs of learners that never started, oldest failure first. They queue behind the other nodes. */
  readonly failedUrls: readonly string[];
}

export type GroupChange =
  | { readonly kind: "add"; readonly peerUrl: string }
  | { readonly kind: "promote" | "hand-over"; readonly member: GroupMember }
  | { readonly kind: "remove"; readonly member: GroupMember; readonly why: string };

/** etcd allows one learner, so one that is stuck blocks every other join. A running one may be receiving a large snapshot. */
const LEARNER_MS = { absent: 10_000, running: 120_000 };

export function nextGroupChange(situation: GroupSituation): GroupChange | undefined {
  const { own, members, others, failedUrls } = situation;
  const reportOf = (member: GroupMember) => [own, ...others].find(({ name }) => name === member.name);
  const voters = members.filter(({ isLearner }) => !isLearner);
  const serving = voters.filter((member) => reportOf(member)?.state === "serving");
  const canSpare = (member: GroupMember) => serving.filter((other) => other !== member).length >= majorityOf(voters.length - 1);
  for (const member of members) {
    if (member.name === own.name) continue;
    const report = reportOf(member);
    // Removing a member that does not run can only make a majority easier to reach.
    const why = report === undefined ? whyAbandoned(member, situation) : undefined;
    if (why !== undefined) return { kind: "remove", member, why };
    if (report?.isLeaving === true && (member.isLearner || canSpare(member))) return { kind: "remove", member, why: "it is leaving" };
  }
  const learner = members.find(({ isLearner }) => isLearner);
  if (learner !== undefined) return changeOfLearner(learner, situation);
  const ownVoter = voters.find(({ name }) => name === own.name);
  const heir = serving.find((member) => reportOf(member)?.isLeaving === false);
  if (own.isLeaving && heir !== undefined && ownVoter !== undefined && canSpare(ownVoter)) return { kind: "hand-over", member: heir };
  if (voters.length >= VOTERS_MAX) return undefined;
  const [next] = others
    .filter(({ state, isLeaving }) => state === "empty" && !isLeaving)
    .filter(({ name, peerUrl }) => !members.some((member) => member.name === name || member.peerUrl === peerUrl))
    .sort((a, b) => failedUrls.indexOf(a.peerUrl) - failedUrls.indexOf(b.peerUrl));
  return next === undefined ? undefined : { kind: "add", peerUrl: next.peerUrl };
}

export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** Absence alone is no reason: the node may return with its data. */
function whyAbandoned(member: GroupMember, { own, others, goneIds }: GroupSituation): string | undefined {
  if (member.name === "") return undefined;
  const nodeId = nodeIdOf(member.name);
  if (goneIds.has(nodeId) || [own, ...others].some(({ evicts }) => evicts?.includes(member.id))) return "its node is gone";
  const isSuccessor = ({ state, name, peerUrl }: MemberReport) =>
    state === "empty" && (nodeIdOf(name) === nodeId || peerUrl === member.peerUrl);
  return others.some(isSuccessor) ? "its node has returned without data" : undefined;
}

function changeOfLearner(member: GroupMember, { others, learnerMs }: GroupSituation): GroupChange | undefined {
  const state = others.find(({ peerUrl }) => peerUrl === member.peerUrl)?.state;
  const isRunning = state === "running" || state === "serving";
  if (learnerMs > LEARNER_MS[isRunning ? "running" : "absent"]) return { kind: "remove", member, why: "it did not catch up" };
  return member.name !== "" && state === "serving" ? { kind: "promote", member } : undefined;
}
