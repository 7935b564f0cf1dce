/** GET /v1/preview: what a leave, a forget or another number of copies would do. It changes nothing. */
import { NOT_PARTITIONED } from "../api/http/peer/ring.ts";
import { ConcordError } from "../core/errors.ts";
import type { PlannedChange, Preview } from "../core/interface/preview.ts";
import type { AgreementView } from "../core/interface/status.ts";
import { isUp, LEAVE_FAILURE_MESSAGES, type MemberRow, type Members } from "./membership-operations.ts";
import type { RingOperations } from "./ring/operations.ts";

export interface PreviewDeps {
  readonly members: Pick<Members, "list" | "find" | "whyStays" | "warnings" | "mayTakeOver">;
  readonly ring: RingOperations | undefined;
  readonly agreement: { view(): AgreementView } | undefined;
}

type Removal = "leave" | "forget";

/** Rejects with ConcordError if there is no such member, or the change does not apply to this cluster. */
export async function previewChange({ members, ring, agreement }: PreviewDeps, change: PlannedChange): Promise<Preview> {
  const group = agreement?.view();
  if (change.kind === "copies") {
    if (ring === undefined) throw new ConcordError("invalid", NOT_PARTITIONED);
    return withGroup(await ring.previewCopies(change.copies), group);
  }
  const { kind, name } = change;
  const rows = members.list().members;
  // A node that has been silent for long is no longer listed, but is still in the etcd group.
  const isOnlyInGroup = group?.members.some((one) => one.name === name) === true && rows.every((row) => row.name !== name);
  const member = isOnlyInGroup ? absentMember(name!) : name === undefined ? rows[0]! : members.find(name);
  const others = rows.filter(({ id, addresses }) => id !== member.id || addresses[0] !== member.addresses[0]);
  const warnings = member.asked === true ? members.warnings() : [];
  const mayTakeOver = (id: string): boolean => members.mayTakeOver(id, member);
  const preview = (await ring?.previewRemoval(kind, member, mayTakeOver)) ?? { ...previewFullCopies(kind, member, others), warnings };
  const whyStays = members.whyStays(member);
  const refusals = whyStays === undefined ? refusalsOf(kind, member, others, mayTakeOver) : [whyStays];
  return withGroup(refusals.length > 0 ? { ...preview, refusals } : preview, group, { kind, name: member.name });
}

function absentMember(name: string): MemberRow {
  return { id: "", name, addresses: [], state: "down", joined: false };
}

function refusalsOf(kind: Removal, member: MemberRow, others: readonly MemberRow[], mayTakeOver: (id: string) => boolean): string[] {
  const name = member.name === "" ? member.addresses[0] : member.name;
  if (kind === "forget") return isUp(member) ? [`${name} is up: use concord leave`] : [];
  if (!isUp(member)) return [`${name} is down: if it will not come back, use concord forget`];
  if (!others.some(isUp)) return [LEAVE_FAILURE_MESSAGES["no-member-up"]];
  return others.some((row) => isUp(row) && mayTakeOver(row.id)) ? [] : [LEAVE_FAILURE_MESSAGES["only-memory"]];
}

/** Every node has all keys, so a node that leaves hands over only the writes that the others lack. */
function previewFullCopies(kind: Removal, member: MemberRow, others: readonly MemberRow[]): Preview {
  const isInSync = member.asked === true ? others.some((row) => isUp(row) && row.lagMs === 0) : member.lagMs === 0;
  const afterwards = { copies: others.length, nodeFailures: Math.max(0, others.filter(isUp).length - 1) };
  return { nodes: [], bytes: kind === "forget" || isInSync ? 0 : undefined, afterwards, refusals: [], warnings: [] };
}

/** Adds what becomes of the etcd group, if the nodes run one. */
function withGroup(preview: Preview, group: AgreementView | undefined, removed?: { kind: Removal; name: string }): Preview {
  if (group?.mode !== "member" && group?.mode !== "client") return preview;
  const voters = group.members.filter(({ name, role }) => role !== "learner" && name !== removed?.name);
  const spare = voters.filter((voter) => voter.isUp === true).length - (Math.floor(voters.length / 2) + 1);
  const result = { ...preview, afterwards: { ...preview.afterwards, etcd: { voters: voters.length, failures: Math.max(0, spare) } } };
  if (removed === undefined || voters.length === group.voters || (group.hasMajority && spare >= 0)) return result;
  if (removed.kind === "leave") return { ...result, refusals: [...result.refusals, "the etcd group would have no majority without it"] };
  return { ...result, warnings: [...result.warnings, "The etcd group has no majority, and cannot remove a voter. See concord doctor."] };
}
