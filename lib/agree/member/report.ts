/** What each node publishes about agreement on its pings. Nodes form and change the etcd group by reading these reports; they send no requests. */
import type { EtcdMember } from "../client/client.ts";

export interface Group {
  /** Random. It is also etcd's cluster token. */
  readonly id: string;
  /** The groups that this one was recovered from. */
  readonly replaces: readonly string[];
}

export type GroupMember = Pick<EtcdMember, "id" | "name" | "isLearner"> & { readonly peerUrl: string };

export interface MemberReport {
  /** The name of the node's etcd member: the node id and a suffix that changes whenever the member starts without data. */
  readonly name: string;
  readonly peerUrl: string;
  /** The address of the node itself. */
  readonly address: string;
  readonly group?: Group | undefined;
  /** The number of voters that the node last saw in its group. */
  readonly voters: number;
  /** `empty`: it has no etcd data and wants to join. `stopped`: it has data, but etcd is not running. `serving`: its member has a leader. */
  readonly state: "empty" | "stopped" | "running" | "serving";
  readonly isLeaving: boolean;
  /** Only from the sole member of a group that has met another group: whether it holds any agreed key. */
  readonly hasKeys?: boolean | undefined;
  readonly mayFound: boolean;
  /** Until there is a group: the ids of all nodes that the node knows, once all of them have answered. */
  readonly roster?: string | undefined;
  /** Only from the leader. */
  readonly members?: readonly GroupMember[] | undefined;
  /** Ids of members that an operator has forgotten at this node. */
  readonly evicts?: readonly string[] | undefined;
  /** Where nodes without a member reach this one (relay.ts). */
  readonly relay?: string | undefined;
}

export interface Report {
  readonly member?: MemberReport | undefined;
  /** The cluster id of the etcd that the node was pointed at. */
  readonly external?: string | undefined;
  /** Belongs to lib/agree/keys. */
  readonly prefixes?: unknown;
}

/** A node of the cluster, as this one sees it. */
export interface AgreementPeer {
  /** Empty until it has answered. */
  readonly id: string;
  readonly name: string;
  readonly isUp: boolean;
  readonly report: Report;
}

export function nodeIdOf(memberName: string): string {
  return memberName.split("-")[0]!;
}

/** Unknown fields are kept, and a part with the wrong shape counts as absent. */
export function parseReport(text: string | undefined): Report {
  try {
    const { member, external, prefixes } = JSON.parse(text ?? "{}") as Record<string, unknown>;
    return { member: isMemberReport(member) ? member : undefined, external: isText(external) ? external : undefined, prefixes };
  } catch {
    return {};
  }
}

function isMemberReport(value: unknown): value is MemberReport {
  const { name, peerUrl, address, group, voters, state, members = [], evicts = [], relay } = fieldsOf(value);
  const hasTexts = isName(name) && isUrl(peerUrl) && isText(address) && isText(state) && (relay === undefined || isUrl(relay));
  const hasLists = isListOf(members, isGroupMember) && isListOf(evicts, isText);
  return hasTexts && hasLists && typeof voters === "number" && (group === undefined || isGroup(group));
}

export function isGroup(value: unknown): value is Group {
  const { id, replaces } = fieldsOf(value);
  return isName(id) && isListOf(replaces, isText);
}

export function isGroupMember(value: unknown): value is GroupMember {
  const { id, name, peerUrl } = fieldsOf(value);
  return isName(id) && (name === "" || isName(name)) && isUrl(peerUrl);
}

export function isListOf<T>(value: unknown, isItem: (item: unknown) => item is T): value is T[] {
  return Array.isArray(value) && value.every(isItem);
}

export function fieldsOf(value: unknown): Record<string, unknown> {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
}

function isText(value: unknown): value is string {
  return typeof value === "string";
}

/** Names and URLs are joined with commas and equals signs on etcd's command line. */
export function isName(value: unknown): value is string {
  return isText(value) && /^[\w-]{1,64}$/.test(value);
}

export function isUrl(value: unknown): value is string {
  return isText(value) && /^https:\/\/[\w.:[\]-]+:\d+$/.test(value) && URL.canParse(value);
}
