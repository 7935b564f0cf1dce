/** The state of agreement for operators: the view in GET /status, and the problems with their remedies. Pure. */
import type { AgreementView } from "../../core/interface/status.ts";
import { majorityOf } from "./group-change.ts";
import { namesOf } from "./own-step.ts";
import type { Attention } from "../../core/interface/problems.ts";

type Members = AgreementView["members"];

/** Counts the voters. `isUp` of a member is unknown in an external cluster. */
export function countVoters(members: Members): Pick<AgreementView, "voters" | "needed" | "leader"> {
  const voters = members.filter(({ role }) => role !== "learner").length;
  return { voters, needed: majorityOf(voters), leader: members.find(({ role }) => role === "leader")?.name };
}

/** Completes the sentence "Agreed keys are unavailable on this node: ". */
export function whyNoMajority(members: Members): string {
  const { voters, needed } = countVoters(members);
  const missing = missingVoters(members);
  if (voters === 0 || (voters === 1 && missing.length === 0)) return "its etcd member is starting";
  const rule = `${needed} of ${voters} etcd members must be up`;
  if (voters - missing.length < needed) return `${rule}, and ${namesOf(missing)} ${missing.length === 1 ? "is" : "are"} missing`;
  const moved = movedVoters(members);
  if (moved.length > 0)
    return `${rule} at the addresses that the group knows, and ${namesOf(moved)} ${moved.length === 1 ? "has" : "have"} moved`;
  const others = members.filter(({ isSelf, role }) => isSelf !== true && role !== "learner");
  return `${rule}, and no leader is elected: this node's member gets too few answers from ${namesOf(others)}`;
}

/** Completes the same sentence. */
export function whyEnded(failure: string): string {
  // Releases of 3.5 before that leave members marked as learners in a table that only 3.6 reads.
  const advice = failure.includes("too many learner members")
    ? "Put etcd 3.5 back, and run 3.5.26 or later on all members before you upgrade to 3.6"
    : "It is restarted; remove the cause if it fails again";
  return `its etcd member has ended (${failure}). ${advice}`;
}

/** `rivals`: the names of the nodes that use another group. */
export function problemsOf(view: AgreementView, rivals: readonly string[]): Attention[] {
  const problems = [availabilityProblem(view)];
  if (view.isFull === true)
    problems.push(
      "etcd has reached its storage quota and refuses writes of agreed keys. " +
        (view.mode === "external"
          ? "Compact and defragment it, then run etcdctl alarm disarm."
          : "Its history is being compacted. If this lasts, delete agreed keys or raise --agree-quota on every node; writes resume by themselves."),
    );
  if (rivals.length > 0)
    problems.push(
      `This node and ${rivals.join(", ")} keep agreed keys in different etcd groups, so both sides can grant the same lock. Groups never merge. ` +
        "Give all nodes the same --agree. On the side to give up, export the agreed keys, stop the nodes, " +
        "move the folder agree out of each data folder, and start them with --join.",
    );
  return problems.filter((text) => text !== undefined);
}

function availabilityProblem({ mode, why, members, voters, needed, group }: AgreementView): Attention | undefined {
  const missing = missingVoters(members);
  if (why === undefined) {
    if (missing.length === 0) return undefined;
    const spare = voters - missing.length - needed;
    const text =
      `The etcd group lacks ${namesOf(missing)}. ` +
      (spare > 0 ? `It can lose ${spare} more. ` : "If one more member fails, agreed keys become unavailable. ") +
      `Start the node again, or run concord forget ${missing[0]!.name} if it will not return.`;
    return { code: "etcd-group", text };
  }
  const problem = `Agreed keys are unavailable on this node: ${why}.`;
  if (mode === "external") return `${problem} Check that cluster, and the URLs and credentials given with --agree.`;
  if (group === undefined || why.includes(". ")) return problem;
  if (voters - missing.length >= needed && movedVoters(members).length > 0)
    return (
      `${problem} Start a majority at their old addresses, and move one node at a time. ` +
      `If those addresses are gone, restart the node that was stopped last with --agree-recover=${group}, which may lose the latest writes.`
    );
  if (voters - missing.length >= needed)
    return `${problem} Check that the nodes can reach each other's etcd ports: ${members.map(({ url }) => url).join(", ")}.`;
  return (
    `${problem} Start the missing nodes, or repair the network if they are running. Only if they are stopped and lost for good, ` +
    `restart one surviving voter with --agree-recover=${group}, which may lose the latest writes.`
  );
}

function movedVoters(members: Members): Members {
  return members.filter(({ role, movedTo }) => role !== "learner" && movedTo !== undefined);
}

function missingVoters(members: Members): Members {
  return members.filter(({ role, isUp }) => role !== "learner" && isUp === false);
}
