/**
 * GET /v1/cluster: the status of all nodes, for a page or a program that can only reach this one.
 *
 * This node requests GET /status from each peer with its peer credentials (cluster key and certificate). A peer that does not respond in
 * time is described from this node's member list.
 */
import { ConcordError } from "../../core/errors.ts";
import type { ClusterReport, ReportedNode } from "../../core/interface/cluster-report.ts";
import type { NodeReport } from "../../core/interface/node-report.ts";
import type { MemberView } from "../../core/interface/status.ts";
import type { Clock } from "../../core/ports.ts";
import type { Peer, Replica } from "../../cluster/replica/replica.ts";
import type { HttpTransport } from "../../net/transport/http.ts";
import type { HttpLinks } from "../links/http-links.ts";
import type { FactsOf } from "./peer-facts.ts";

export interface ClusterDeps {
  readonly name: string;
  readonly address: string;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly pingEveryMs: number;
  readonly links: Pick<HttpLinks, "request" | "sideOf">;
  readonly factsOf: FactsOf;
  /** This node's own GET /status. */
  readonly status: (withHistory: boolean) => NodeReport;
  /** The number of keys that a client must resolve. */
  readonly conflicts: () => Promise<number | undefined>;
  /** How long to wait for the peers. Kept short, because a user is waiting for the page. */
  readonly deadlineMs?: number;
}

const DEADLINE_MS = 2_000;

type StatusResult = { readonly status: NodeReport } | { readonly why: string; readonly isLate?: true };

const STATES: Readonly<Record<Peer["status"], ReportedNode["state"]>> = { alive: "up", suspect: "slow", dead: "down", unknown: "unknown" };

/** Concurrent callers share the same requests to the peers. */
export function createCluster(deps: ClusterDeps): (withHistory: boolean) => Promise<ClusterReport> {
  const { name, address, replica, clock, links, status, pingEveryMs, deadlineMs = DEADLINE_MS } = deps;
  const inFlight = new Map<string, Promise<StatusResult>>();

  const statusOf = (member: Peer, withHistory: boolean): Promise<StatusResult> => {
    if (!member.isUp) return Promise.resolve({ why: deps.factsOf(member).why ?? "it has not answered yet" });
    if (links.sideOf(member.address) === "peer") return Promise.resolve({ why: "it reaches this node, and this node cannot reach it" });
    const path = withHistory ? "/status?history=true" : "/status";
    const url = `${member.route}${path}`;
    const known = inFlight.get(url);
    if (known !== undefined) return known;
    // Send one request at a time, so that a hung peer does not use up the connections that replication needs.
    const result = requestStatus(links.request, member.route, path).finally(() => inFlight.delete(url));
    inFlight.set(url, result);
    return result;
  };

  return async (withHistory) => {
    const peers = replica.membership.peers();
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<StatusResult>(
      (resolve) => (timer = setTimeout(() => resolve({ why: "no answer in time", isLate: true }), deadlineMs)),
    );
    const [conflicts, ...results] = await Promise.all([
      Promise.race([deps.conflicts(), late.then(() => undefined)]),
      ...peers.map((member) => Promise.race([statusOf(member, withHistory), late])),
    ]);
    clearTimeout(timer);
    const now = clock.now();
    const here: ReportedNode = { name, address, state: "up", asked: true, status: status(withHistory) };
    const others = peers.map((member, at): ReportedNode => {
      const { currentAddress: peer, roundTripMs } = member;
      const state = STATES[member.status];
      const polls = links.sideOf(member.address) === "peer" || (!member.isUp && member.isSpoke);
      const isSpoke = polls && !member.listed && replica.members.hasRelays;
      const ownLagMs = member.lagMs(now.monotonicMs);
      // Under load, only the node that lacks old writes knows it. To the others, all that it has written has arrived.
      const lagMs = ownLagMs && Math.max(ownLagMs, lagReportedIn(results[at]!, name));
      return {
        name: member.name,
        address: peer,
        state,
        ...deps.factsOf(member),
        roundTripMs,
        lagMs,
        ...(isSpoke && { isSpoke }),
        ...results[at],
      };
    });
    const remote = replica.members.relays.remote.map(({ id: _id, hasJoined: _hasJoined, why, ...member }): ReportedNode => {
      const state = member.via === undefined ? "down" : "up";
      return { ...member, ...(why !== undefined && { why }), state, isSpoke: true, isRemote: true };
    });
    return {
      nowMs: Math.round(now.wallMs),
      pingEveryMs,
      nodes: [here, ...others, ...remote],
      ...(conflicts !== undefined && { conflicts }),
    };
  };
}

/** The lag that a peer reports for the node with this name. */
function lagReportedIn(result: StatusResult, name: string): number {
  const peers = "status" in result ? result.status.peers : [];
  const listed: readonly (MemberView | null)[] = Array.isArray(peers) ? peers : [];
  return Number(listed.find((peer) => peer?.name === name)?.lagMs) || 0;
}

const NO_STATUS = "its response is not a status";
const WHY_CHARS_MAX = 200;

async function requestStatus(request: HttpTransport["request"], to: string, path: string): Promise<StatusResult> {
  try {
    const { status, body } = await request(to, { method: "GET", path });
    const parsed: unknown = JSON.parse(Buffer.from(body).toString("utf8"));
    if (typeof parsed !== "object" || parsed === null) return { why: NO_STATUS };
    if (status === 200 && "peers" in parsed) return { status: parsed as NodeReport };
    return { why: "error" in parsed ? `it answered ${status}: ${String(parsed.error).slice(0, WHY_CHARS_MAX)}` : NO_STATUS };
  } catch (error) {
    return { why: error instanceof ConcordError ? error.message : "its answer cannot be read" };
  }
}
