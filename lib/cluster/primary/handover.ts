/** A transfer of the role, from the request until the successor serves. */
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import { NOBODY } from "../../core/wire/heartbeat.ts";
import type { ElectionPeer } from "./peer.ts";
import { PRIORITY } from "./ranking.ts";

export class Handover {
  /** Undefined for the best follower. */
  readonly to: ElectionPeer | undefined;
  /** The requests that wait for the result. */
  readonly tickets: number[] = [];
  /** The process for which this node has resigned. */
  successor = NOBODY;
  readonly #limitMs: number;
  #deadlineMs: number;
  /** A voter that has just returned abstains for a moment, so a named one gets until this time to accept. */
  readonly #declinesFromMs: number;

  /** The successor has one failover time to catch up, and one to wait for a silent peer. */
  constructor(to: ElectionPeer | undefined, failoverMs: number, nowMs: number) {
    this.to = to;
    this.#limitMs = 2 * failoverMs;
    this.#deadlineMs = nowMs + this.#limitMs;
    this.#declinesFromMs = nowMs + (to?.voter === undefined ? 0 : failoverMs);
  }

  /** The wait for this node's own clients is not the successor's time. */
  postpone(nowMs: number): void {
    this.#deadlineMs = nowMs + this.#limitMs;
  }

  /** Returns the replies once the handover has ended. `primary`: the node that serves now, if this node knows one. */
  review(primary: ElectionPeer | "self" | undefined, peers: readonly ElectionPeer[], nowMs: number): Output[] | undefined {
    const { to } = this;
    const isAble = (peer: ElectionPeer): boolean =>
      !peer.isAbsent(nowMs) && !(peer.isReached(nowMs) && peer.state.priority === PRIORITY.never && nowMs >= this.#declinesFromMs);
    if (primary !== undefined && primary !== "self")
      return this.#end(to === undefined || to === primary ? undefined : `${primary.member.name} has taken the role instead`);
    if (!(to === undefined ? peers : [to]).some(isAble)) return this.#end(`${to?.member.name ?? "every other member"} is down or stopping`);
    if (primary === "self" && this.successor !== NOBODY) return this.#end("the successor did not take it");
    return nowMs >= this.#deadlineMs ? this.#end("the successor did not catch up in time") : undefined;
  }

  #end(why: string | undefined): Output[] {
    const error = why === undefined ? undefined : new ConcordError("unavailable", `the role was not handed over: ${why}`);
    return this.tickets.map((ticket) => answer(ticket, error));
  }
}

export function answer(ticket: number, error?: ConcordError): Output {
  return {
    type: "answer-client",
    ticket,
    result: error === undefined ? { ok: true, dots: [], copies: 1 } : { ok: false, error, copies: 0 },
  };
}
