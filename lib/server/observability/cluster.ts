/**
 * GET /v1/cluster: the status of every node through one, for a page or a program that can reach only this one.
 *
 * The peers are asked for their own GET /status, in the way in which nodes talk to each other: signed with the cluster key, with this node's
 * certificate. Whoever does not answer in time is told by what this node knows of it.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Clock } from "../../core/ports.ts";
import type { Member, Replica } from "../../cluster/replica/replica.ts";
import type { HttpTransport } from "../../net/transport/http.ts";
import type { Links } from "../links.ts";

export interface ClusterDeps {
  readonly name: string;
  readonly address: string;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly links: Pick<Links, "request" | "sideOf">;
  /** As GET /status answers here. */
  readonly status: (withHistory: boolean) => object;
  /** How long the peers have to answer: whoever looks at a page waits no longer. */
  readonly deadlineMs?: number;
}

const DEADLINE_MS = 2_000;

type Asked = { readonly status: object } | { readonly why: string };

const STATES: Readonly<Record<Member["status"], string>> = { alive: "up", suspect: "slow", dead: "down", unknown: "unknown" };

/** Everybody who asks at the same time gets the answers of the same round. */
export function createCluster(deps: ClusterDeps): (withHistory: boolean) => Promise<object> {
  const { name, address, replica, clock, links, status, deadlineMs = DEADLINE_MS } = deps;
  const underWay = new Map<string, Promise<Asked>>();

  const ask = (member: Member, withHistory: boolean): Promise<Asked> => {
    if (!member.isUp) return Promise.resolve({ why: member.whyDown ?? "it has not answered yet" });
    if (links.sideOf(member.address) === "peer") return Promise.resolve({ why: "it reaches this node, and this node cannot reach it" });
    const path = withHistory ? "/status?history=true" : "/status";
    const asked = `${member.route}${path}`;
    const known = underWay.get(asked);
    if (known !== undefined) return known;
    // One that hangs is not asked again before it is given up, so that what the two have to say to each other finds a connection.
    const answer = askForStatus(links.request, member.route, path).finally(() => underWay.delete(asked));
    underWay.set(asked, answer);
    return answer;
  };

  return async (withHistory) => {
    const members = replica.membership.members();
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<Asked>((resolve) => (timer = setTimeout(() => resolve({ why: "no answer in time" }), deadlineMs)));
    const answers = await Promise.all(members.map((member) => Promise.race([ask(member, withHistory), late])));
    clearTimeout(timer);
    const now = clock.now();
    const here = { name, address, state: "up", asked: true, status: status(withHistory) };
    const others = members.map((member, at) => {
      const { currentAddress: peer, sinceMs, roundTripMs } = member;
      const state = STATES[member.status];
      return { name: member.name, address: peer, state, sinceMs, roundTripMs, lagMs: member.lagMs(now.monotonicMs), ...answers[at] };
    });
    return { nowMs: Math.round(now.wallMs), nodes: [here, ...others] };
  };
}

const NO_STATUS = "what it answered is no status";
const WHY_CHARS_MAX = 200;

async function askForStatus(request: HttpTransport["request"], to: string, path: string): Promise<Asked> {
  try {
    const { status, body } = await request(to, { method: "GET", path });
    const told: unknown = JSON.parse(Buffer.from(body).toString("utf8"));
    if (typeof told !== "object" || told === null) return { why: NO_STATUS };
    if (status === 200 && "peers" in told) return { status: told };
    // A node of an older version knows no peers at this route, and wants what it wants of clients.
    return { why: "error" in told ? `it answered ${status}: ${String(told.error).slice(0, WHY_CHARS_MAX)}` : NO_STATUS };
  } catch (error) {
    return { why: error instanceof ConcordError ? error.message : "its answer cannot be read" };
  }
}
