/** Membership operations for operators: list the members, let one leave gracefully, and forget a dead one. */
import { setTimeout as pause } from "node:timers/promises";
import { formatIncarnation, incarnationIn } from "../core/data/dot.ts";
import { ConcordError } from "../core/errors.ts";
import type { LeaveResult, ReplicaEvent } from "../core/interface/output.ts";
import type { PeerFacts } from "../core/interface/status.ts";
import type { VotersStatus } from "../core/interface/voters.ts";
import type { Clock } from "../core/ports.ts";
import type { Node } from "../cluster/node/node.ts";
import { LEAVE_TIMEOUT_MS } from "../cluster/replica/leave.ts";
import type { Peer, RemoteMember, Replica } from "../cluster/replica/replica.ts";
import { joinNode } from "./join.ts";
import type { HttpLinks } from "./links/http-links.ts";
import type { FactsOf } from "./observability/peer-facts.ts";

/** A second list of members that follows the cluster's: the etcd group. */
export interface Group {
  /** Leaves the group, before the node leaves the cluster. Rejects with ConcordError, and then stays in it. */
  resign(): Promise<void>;
  /** Asks to join again, because the node stays after all. */
  stay(): void;
  /** Removes the member of a node that is down. Returns false if there is no such member. */
  forget(name: string): boolean;
  /** The name of the node whose member of the group listens at this address. */
  nameAt(address: string): string | undefined;
  /** Why the node of this name cannot use the group; undefined if it can. */
  whyOutside(name: string): string | undefined;
}

const NO_GROUP: Group = {
  resign: () => Promise.resolve(),
  stay: () => undefined,
  forget: () => false,
  nameAt: () => undefined,
  whyOutside: () => undefined,
};

export interface MembersDeps {
  readonly name: string;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly node: Pick<Node, "operate" | "discovered" | "primary">;
  readonly links: Pick<HttpLinks, "request" | "sideOf">;
  readonly factsOf: FactsOf;
  readonly group?: Group | undefined;
}

export interface MemberRow extends Partial<PeerFacts> {
  readonly id: string;
  readonly name: string;
  readonly addresses: readonly string[];
  readonly state: "up" | "slow" | "down" | "unknown";
  readonly asked?: true;
  readonly inSync?: boolean;
  readonly lagMs?: number;
  readonly joined: boolean;
  readonly via?: string;
}

export interface Members {
  list(): { readonly cluster: { readonly name?: string; readonly id?: string }; readonly members: readonly MemberRow[] };
  /** What the other members would lose without this node. */
  warnings(): string[];
  /** Whether the member with this id can take over the data of `leaver`. One in memory cannot, unless the leaver is in memory too. */
  mayTakeOver(id: string, leaver: MemberRow): boolean;
  /** Finds a member by name, address or id. Throws `invalid`. */
  find(name: string): MemberRow;
  /** Why the member can neither leave nor be forgotten; undefined if it is no voter. */
  whyStays(member: MemberRow): string | undefined;
  /** Resolves with true once the member has left, or with false if it is still leaving. Rejects with ConcordError if it cannot leave. */
  leave(name: string | undefined): Promise<boolean>;
  /** Throws ConcordError. */
  forget(name: string): void;
  /** Adds the running node at this address. Resolves with its name, or rejects with ConcordError. */
  join(address: string): Promise<string>;
  onEvent(event: ReplicaEvent): void;
  /** Resolves when this node has left. The caller must still stop it. */
  readonly left: Promise<void>;
}

const STATES: Readonly<Record<Peer["status"], MemberRow["state"]>> = {
  alive: "up",
  suspect: "slow",
  dead: "down",
  unknown: "unknown",
};

/** How long a request waits for the result before it reports "still leaving". */
const RESPONSE_WAIT_MS = 3_000;
/** How long to wait for the replies to the final pings. */
const GOODBYE_MS = 1_000;
/** How long a result is kept for a caller that is between two requests. */
const RESULT_RETENTION_MS = 1_000;
const POLL_MS = 100;

export const LEAVE_FAILURE_MESSAGES: Readonly<Record<Exclude<LeaveResult, "left">, string>> = {
  "no-member-up": "this node stays: no other member is up to take over its data. Start one and leave again, or just stop this node",
  "only-base-peers":
    "this node stays: the members that are up speak only the base protocol, and cannot confirm that they hold the data. Start another member and leave again",
  "only-memory":
    "this node stays: its data would be left only with members that run with --memory. Start a member with a data folder and leave again",
  "all-leaving": "this node stays: all other members that could hold its data are leaving too. Start another member and leave again",
  "holder-down":
    "this node stays: a member that would take over some of its partitions is down. Start that member, or `concord forget` it, and leave again",
  timeout: `this node stays: no member has confirmed within ${LEAVE_TIMEOUT_MS / 1_000} s that it holds the data. Check the repairs in \`concord status\` of the others and leave again; what they have copied is kept`,
};

export function createMembers(deps: MembersDeps): Members {
  const { name: ownName, replica, clock, links, group = NO_GROUP } = deps;
  const { membership, members: exchange, self } = replica;
  const own = createOwnLeave(deps, group);
  /** Members whose leave this node has forwarded and not yet reported as done: their ids, by the name that the caller used. */
  const forwarded = new Map<string, string>();

  const rowOf = (member: Peer, lagMs = member.lagMs(clock.now().monotonicMs)): MemberRow => ({
    id: formatIncarnation(member.id),
    name: member.name,
    addresses: member.routes,
    state: STATES[member.status],
    ...(member.summary !== undefined && { inSync: member.isInSync && !replica.awaitsConfirmation(member) }),
    ...(lagMs !== undefined && { lagMs }),
    joined: exchange.hasJoined(member.id),
    ...deps.factsOf(member),
  });

  /** `withDormant`: also the members that this node has stopped pinging, because they were silent for long. */
  const list = (withDormant = false): readonly MemberRow[] => {
    const [ownRow, ...others] = exchange.rows;
    const known = membership.peers();
    const { remote } = exchange.relays;
    const ids = new Set([...known, ...remote].map(({ id }) => id));
    const here: MemberRow = {
      id: formatIncarnation(self.id),
      name: ownName,
      addresses: ownRow?.addresses ?? [],
      state: "up",
      asked: true,
      joined: ownRow?.hasJoined === true,
    };
    const uncontacted = others.filter(({ id, belongs, hasJoined }) => belongs === "here" && (hasJoined || withDormant) && !ids.has(id));
    return [
      here,
      // A forgotten member is still pinged for a moment.
      ...known.filter((member) => member.isUp || exchange.stateOf(member.id) !== "forgotten").map((member) => rowOf(member)),
      ...remote.map(rowOfRemote),
      ...uncontacted.map(({ id, name, addresses, hasJoined }): MemberRow => ({
        id: formatIncarnation(id),
        name,
        addresses,
        state: "unknown",
        joined: hasJoined,
      })),
    ];
  };

  const find = (memberName: string, rows = list()): MemberRow => {
    const found = rows.filter(({ id, name, addresses }) => [name, id, ...addresses].includes(memberName.replace(/\/$/, "")));
    if (found.length === 1) return found[0]!;
    const names = rows.map(({ name, addresses }) => (name === "" ? addresses[0] : name)).join(", ");
    if (found.length === 0)
      throw new ConcordError("invalid", `no member is called ${JSON.stringify(memberName)}; the members are ${names}`);
    throw new ConcordError(
      "invalid",
      `${found.length} members are called ${JSON.stringify(memberName)}: give the id, ${found.map(({ id }) => id).join(" or ")}`,
    );
  };

  const whyStays = (member: MemberRow): string | undefined => whyVoterStays(member, list(), deps.node.primary?.status().voters);
  const checkRemovable = (member: MemberRow): void => {
    const why = whyStays(member);
    if (why !== undefined) throw new ConcordError("invalid", why);
  };

  const isInMemory = (memberId: string): boolean =>
    memberId === formatIncarnation(self.id)
      ? replica.isInMemory
      : membership.peers().some(({ id, unfit }) => unfit === "memory" && formatIncarnation(id) === memberId);

  return {
    mayTakeOver: (id, leaver) => !isInMemory(id) || isInMemory(leaver.id),
    list() {
      const { name, ids } = exchange.cluster;
      return { cluster: { ...(name !== "" && { name }), ...(ids.length > 0 && { id: formatIncarnation(ids[0]!) }) }, members: list() };
    },
    warnings: () => exchange.relays.warnings,
    find,
    whyStays,
    async leave(name) {
      if (name === undefined) {
        checkRemovable(list()[0]!);
        return own.request();
      }
      const awaited = forwarded.get(name);
      forwarded.delete(name);
      // It may have left between two requests of the caller, and is then no longer on the list.
      if (exchange.rows.some(({ id, belongs }) => belongs === "left" && formatIncarnation(id) === awaited)) return true;
      const row = find(name);
      checkRemovable(row);
      if (row.asked === true) return own.request();
      const member = membership.find(row.addresses[0] ?? "");
      if (row.via !== undefined || (member?.isUp === true && links.sideOf(member.address) === "peer"))
        throw new ConcordError("invalid", `this node cannot dial ${row.name}: run concord leave on that machine`);
      if (member?.isUp !== true)
        throw new ConcordError(
          "invalid",
          `${row.name} is down, so it cannot leave gracefully; if it will not come back, use concord forget`,
        );
      // The member is silent while it waits for the result, which may be longer than this node's timeout.
      const frame = { headers: {}, body: undefined, waitMs: RESPONSE_WAIT_MS };
      const { status, body } = await links.request(member.route, { method: "POST", path: "/v1/members/leave", frame });
      if (status === 202) forwarded.set(name, row.id);
      if (status === 200 || status === 202) return status === 200;
      const detail = /"detail":"((?:[^"\\]|\\.){1,300})/.exec(Buffer.from(body).toString("utf8"))?.[1];
      throw new ConcordError("peer-failed", `${row.name} answered ${status}${detail === undefined ? "" : `: ${detail}`}`);
    },
    forget(name) {
      // A node that has been silent for long is no longer listed, but is still in the etcd group.
      const isListed = list().some((row) => [row.name, row.id, ...row.addresses].includes(name.replace(/\/$/, "")));
      const wasInGroup = !isListed && group.forget(name);
      if (wasInGroup && !list(true).some((row) => row.name === name)) return;
      const row = find(name, list(!isListed));
      checkRemovable(row);
      const { id, asked, addresses, name: memberName } = row;
      if (asked === true) throw new ConcordError("invalid", "a node cannot forget itself: use concord leave");
      if (isUp(row))
        throw new ConcordError("invalid", `${memberName} is up: use concord leave, which first copies its data to another member`);
      deps.node.operate({ type: "forget", id: incarnationIn(id), address: addresses[0] ?? "" });
    },
    join: (address) => joinNode(address, { ...deps, group }),
    onEvent: own.onEvent,
    left: own.left,
  };
}

function rowOfRemote({ id, name, address, hasJoined, sinceMs, via, why }: RemoteMember): MemberRow {
  const row = { id: formatIncarnation(id), name, addresses: [address], sinceMs: Math.round(sinceMs), joined: hasJoined };
  return via === undefined ? { ...row, state: "down", why: why! } : { ...row, state: "up", via };
}

/** A member whose name a running one has taken over is a replaced machine, and no longer the voter. */
function whyVoterStays(member: MemberRow, rows: readonly MemberRow[], voters: VotersStatus | undefined): string | undefined {
  const names = [...(voters?.members.map(({ name }) => name) ?? []), ...(voters?.pending?.names ?? [])];
  const isReplaced = !isUp(member) && rows.some((row) => row.name === member.name && isUp(row));
  if (isReplaced || !names.includes(member.name)) return undefined;
  const remedy = `first restart the nodes with a --voters that omits it. To replace it, start a node with --id=${member.name} and an empty folder`;
  return `${member.name} is a voter: ${remedy}`;
}

export function isUp({ state }: MemberRow): boolean {
  return state === "up" || state === "slow";
}

/** This node's own leave. The replica decides (cluster/replica/leave.ts); this passes its result to the callers. */
function createOwnLeave({ replica: { membership }, node }: MembersDeps, group: Group) {
  let attempt: Promise<void> | undefined;
  let onResult: ((result: LeaveResult) => void) | undefined;
  const { promise: left, resolve: resolveLeft } = Promise.withResolvers<void>();

  const run = async (): Promise<void> => {
    // First, because a group that loses a voter without notice may lose its majority.
    await group.resign();
    // A follower has nothing to hand over, and without a successor the leave fails with its own message.
    await node.primary?.handOver().catch(() => undefined);
    const result = await new Promise<LeaveResult>((resolve) => {
      onResult = resolve;
      node.operate({ type: "leave" });
    });
    if (result !== "left") {
      group.stay();
      throw new ConcordError("too-few-copies", LEAVE_FAILURE_MESSAGES[result]);
    }
    const untilMs = performance.now() + GOODBYE_MS;
    do await pause(POLL_MS);
    while (membership.peers().some((member) => member.isUp && member.ping !== undefined) && performance.now() < untilMs);
    setTimeout(resolveLeft, RESULT_RETENTION_MS);
  };

  const begin = (): Promise<void> => {
    if (membership.peers().length === 0)
      throw new ConcordError("invalid", "this node is the only member: there is no cluster to leave, and no other node holds its data");
    const begun = run();
    // A failure that no request has reported yet is kept, or a polling caller would start over without ever seeing it.
    begun.catch(() => setTimeout(() => drop(begun), RESULT_RETENTION_MS).unref());
    return begun;
  };

  const drop = (failed: Promise<void>): void => {
    if (attempt === failed) attempt = undefined;
  };

  const request = async (): Promise<boolean> => {
    const current = (attempt ??= begin());
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<boolean>((resolve) => (timer = setTimeout(() => resolve(false), RESPONSE_WAIT_MS)));
    try {
      return await Promise.race([current.then(() => true), late]);
    } catch (error) {
      drop(current);
      throw error;
    } finally {
      clearTimeout(timer);
    }
  };

  const onEvent = (event: ReplicaEvent): void => {
    if (event.kind === "leave-ended") onResult?.(event.result);
  };

  return { request, onEvent, left };
}
