/**
 * The members of the cluster, for whoever runs it: who they are, how one leaves in order, and how a dead one is forgotten.
 *
 * A node leaves when another one holds all that it holds. So it takes no more writes, compares itself with its peers until one lacks
 * nothing, says goodbye and stops. If that does not come about, it stays and takes writes again.
 */
import { setTimeout as pause } from "node:timers/promises";
import { formatIncarnation, incarnationIn } from "../core/data/dot.ts";
import { ConcordError } from "../core/errors.ts";
import type { Kv } from "../core/interface/kv.ts";
import type { Clock } from "../core/ports.ts";
import type { Node } from "../cluster/node/node.ts";
import type { Member, Replica } from "../cluster/replica/replica.ts";
import type { Links } from "./links.ts";

export interface MembersDeps {
  readonly name: string;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly node: () => Pick<Node, "operate" | "backlog">;
  readonly kv: () => Pick<Kv, "compare">;
  readonly links: Pick<Links, "request">;
}

export interface MemberRow {
  readonly id: string;
  readonly name: string;
  readonly addresses: readonly string[];
  readonly state: "up" | "slow" | "down" | "unknown";
  readonly asked?: true;
  readonly sinceMs?: number;
  readonly inSync?: boolean;
  readonly lagMs?: number;
  readonly joined: boolean;
  readonly why?: string;
}

export interface Members {
  list(): { readonly cluster: { readonly name?: string; readonly id?: string }; readonly members: readonly MemberRow[] };
  /** Resolves with true when it has left, and with false when it is still about to. Rejects with ConcordError if it cannot leave. */
  leave(name: string | undefined): Promise<boolean>;
  /** Throws ConcordError. */
  forget(name: string): void;
  readonly isLeaving: boolean;
  /** Resolves when this node has left. It is still to be stopped. */
  readonly left: Promise<void>;
}

const STATES: Readonly<Record<Member["status"], MemberRow["state"]>> = { alive: "up", suspect: "slow", dead: "down", unknown: "unknown" };

/** How long who asks is kept waiting, how long the peers have to take over what they lack, and how long their answers to the goodbye may take. */
const ANSWER_MS = 3_000;
const LEAVE_MS = 120_000;
const GOODBYE_MS = 1_000;
const STAY_MS = 1_000;
const LOOK_EVERY_MS = 100;

export function createMembers(deps: MembersDeps): Members {
  const { name: ownName, replica, clock, links } = deps;
  const { membership, members: exchange, self } = replica;
  let leaving: Promise<void> | undefined;
  let resolveLeft: () => void = () => undefined;
  const left = new Promise<void>((resolve) => (resolveLeft = resolve));

  const rowOf = (member: Member): MemberRow => ({
    id: formatIncarnation(member.id),
    name: member.name,
    addresses: member.routes,
    state: STATES[member.status],
    sinceMs: Math.round(member.sinceMs),
    ...(member.summary !== undefined && { inSync: member.isInSync, lagMs: member.lagMs(clock.now().monotonicMs) ?? 0 }),
    joined: member.hasJoined,
    ...(!member.isUp && member.whyDown !== undefined && { why: member.whyDown }),
  });

  const list = (): readonly MemberRow[] => {
    const [own, ...others] = exchange.rows;
    const known = membership.members();
    const ids = new Set(known.map(({ id }) => id));
    const here: MemberRow = {
      id: formatIncarnation(self.id),
      name: ownName,
      addresses: own?.addresses ?? [],
      state: "up",
      asked: true,
      joined: own?.hasJoined === true,
    };
    const silent = others.filter(({ id, belongs, hasJoined }) => belongs === "here" && hasJoined && !ids.has(id));
    return [
      here,
      ...known.map(rowOf),
      ...silent.map(({ id, name, addresses }): MemberRow => ({
        id: formatIncarnation(id),
        name,
        addresses,
        state: "unknown",
        joined: true,
      })),
    ];
  };

  /** By its name, an address of it or its id. Throws `invalid`. */
  const find = (called: string): MemberRow => {
    const rows = list();
    const found = rows.filter(({ id, name, addresses }) => [name, id, ...addresses].includes(called.replace(/\/$/, "")));
    if (found.length === 1) return found[0]!;
    const names = rows.map(({ name, addresses }) => (name === "" ? addresses[0] : name)).join(", ");
    if (found.length === 0) throw new ConcordError("invalid", `no member is called ${JSON.stringify(called)}; there are ${names}`);
    throw new ConcordError(
      "invalid",
      `${found.length} members are called ${JSON.stringify(called)}: give the id, ${found.map(({ id }) => id).join(" or ")}`,
    );
  };

  /** Whether this peer has all that this node has. */
  const hasAll = async ({ address }: Member): Promise<boolean> => {
    try {
      const { sides, atLeast } = await deps.kv().compare(address);
      return sides === undefined ? atLeast === 0 : sides.peer.receives === 0;
    } catch (error) {
      if (error instanceof ConcordError) return false;
      throw error;
    }
  };

  const leaveInOrder = async (): Promise<void> => {
    const node = deps.node();
    const untilMs = performance.now() + LEAVE_MS;
    while (node.backlog.writes > 0 && performance.now() < untilMs) await pause(LOOK_EVERY_MS);
    for (;;) {
      for (const member of membership.members().filter(({ isUp }) => isUp)) if (await hasAll(member)) return sayGoodbye(node);
      if (performance.now() >= untilMs)
        throw new ConcordError(
          "too-few-copies",
          `no other member has taken over all that this node holds within ${LEAVE_MS / 1_000} s, so it stays`,
        );
      await pause(LOOK_EVERY_MS);
    }
  };

  const sayGoodbye = async (node: Pick<Node, "operate">): Promise<void> => {
    node.operate({ type: "leave" });
    const untilMs = performance.now() + GOODBYE_MS;
    do await pause(LOOK_EVERY_MS);
    while (membership.members().some(({ isUp, ping }) => isUp && ping !== undefined) && performance.now() < untilMs);
    // Whoever has asked may still have to hear that it is done.
    setTimeout(resolveLeft, STAY_MS);
  };

  const leaveHere = async (): Promise<boolean> => {
    if (leaving === undefined) {
      const others = membership.members();
      if (others.length === 0)
        throw new ConcordError("invalid", "this node is the only member: there is nothing to leave, and nobody else holds its data");
      if (!others.some(({ isUp }) => isUp))
        throw new ConcordError(
          "too-few-copies",
          "no other member is up, so nobody would hold what this node holds: start one, or stop this node and leave it at that",
        );
      leaving = leaveInOrder();
      leaving.catch(() => (leaving = undefined));
    }
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<boolean>((resolve) => (timer = setTimeout(() => resolve(false), ANSWER_MS)));
    try {
      return await Promise.race([leaving.then(() => true), late]);
    } finally {
      clearTimeout(timer);
    }
  };

  return {
    list() {
      const { name, ids } = exchange.cluster;
      return { cluster: { ...(name !== "" && { name }), ...(ids.length > 0 && { id: formatIncarnation(ids[0]!) }) }, members: list() };
    },
    async leave(name) {
      const row = name === undefined ? undefined : find(name);
      if (row === undefined || row.asked === true) return leaveHere();
      const member = membership.find(row.addresses[0] ?? "");
      if (member?.isUp !== true)
        throw new ConcordError("invalid", `${row.name} is down, so it cannot leave in order; if it will not come back, forget it`);
      const { status, body } = await links.request(member.route, { method: "POST", path: "/v1/members/leave" });
      if (status === 200 || status === 202) return status === 200;
      const said = /"detail":"((?:[^"\\]|\\.){1,300})/.exec(Buffer.from(body).toString("utf8"))?.[1];
      throw new ConcordError("peer-failed", `${row.name} answered ${status}${said === undefined ? "" : `: ${said}`}`);
    },
    forget(name) {
      const { id, state, asked, addresses, name: called } = find(name);
      if (asked === true) throw new ConcordError("invalid", "that is the node that you ask: let it leave");
      if (state === "up" || state === "slow")
        throw new ConcordError("invalid", `${called} is up: let it leave, so that nothing is lost that only it holds`);
      deps.node().operate({ type: "forget", id: incarnationIn(id), address: addresses[0] ?? "" });
    },
    get isLeaving() {
      return leaving !== undefined;
    },
    left,
  };
}
