/** What this node knows about a peer without asking for its status. For a spoke, which it cannot ask, that is all that operators see. */
import { hash } from "node:crypto";
import type { Peer, Replica } from "../../cluster/replica/replica.ts";
import type { PeerFacts } from "../../core/interface/status.ts";
import type { Policies } from "../../core/policy/names.ts";
import { publishedField, type Publish } from "../bulletin.ts";
import type { Refusal } from "./denials.ts";
import type { PeerProblem } from "../../core/interface/problems.ts";

/** A smaller offset may be the delay of a congested link. */
const CLOCK_ERROR_MS = 30_000;

export type FactsOf = (member: Peer) => PeerFacts;

/** Also publishes what the peers need for their facts about this node. */
export function createPeerFacts(
  replica: Replica,
  refusalOf: (id: string) => Refusal | undefined,
  { rules }: Policies,
  publish: Publish,
): FactsOf {
  const { members, time } = replica;
  const mergeRules = hash("sha256", JSON.stringify(rules.map(({ prefix, policy }) => `${prefix}=${policy}`).sort()), "base64url").slice(
    0,
    8,
  );
  publish({ mergeRules });
  const factsIfUp: FactsOf = (member) => {
    const { unfit, refusedBytes } = member;
    const [clockAheadMs = 0, timeAheadMs] = [time.clockAheadMs(member), time.timeAheadMs(member)];
    return {
      sinceMs: Math.round(member.sinceMs),
      ...(unfit === "full" && { isFull: true }),
      ...(Math.abs(clockAheadMs) > CLOCK_ERROR_MS && { clockAheadMs: Math.round(clockAheadMs) }),
      ...(timeAheadMs !== undefined && { timeAheadMs: Math.round(timeAheadMs) }),
      ...(refusedBytes !== undefined && { refusedBytes }),
      ...((publishedField(replica.reportOf(member), "mergeRules") ?? mergeRules) !== mergeRules && { hasOtherMergeRules: true }),
    };
  };
  const factsIfDown: FactsOf = ({ id, isSpoke, sinceMs, lastSeenMs, problem }) => {
    const refusal = refusalOf(id);
    const latest: PeerProblem | undefined =
      refusal !== undefined && refusal.atMs > lastSeenMs
        ? { cause: "call-refused", why: `it calls, but is refused: ${refusal.problem}` }
        : problem;
    // The last contact outlasts a restart of this node.
    const contactMs = isSpoke ? members.contacts.holders.find((holder) => holder.id === id)?.contactMs : undefined;
    return { sinceMs: Math.round(Math.min(sinceMs, contactMs ?? Infinity)), ...latest };
  };
  return (member) => (member.isUp ? factsIfUp(member) : factsIfDown(member));
}
