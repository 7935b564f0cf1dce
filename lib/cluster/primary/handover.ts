/** A transfer of the role, from the request until the successor serves. */
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import { NOBODY } from "../../core/wire/heartbeat.ts";
import type { ElectionPeer } from "./peer.ts";
import { PRIORITY } from "./ranking.ts";

export class Handover {
  readonly to: ElectionPeer | "best-follower";
  /** The requests that wait for the result. */
  readonly tickets: number[] = [];
  /** The process for which this node has resigned. */
  successor = NOBODY;
  readonly #limitMs: number;
  #deadlineMs: number;
  /** A voter that has just returned abstains for a moment, so a named one gets until this time to accept. */
  readonly #declinesFromMs: number;

  /** The successor has one failover time to catch up, and one to wait for a silent peer. */
  constructor(to: ElectionPeer | "best-follower", failoverMs: number, nowMs: number) {
    this.to = to;
    this.#limitMs = 2 * failoverMs;
    this.#deadlineMs = nowMs + this.#limitMs;
    const isNamedVoter = to !== "best-follower" && to.voter !== undefined;
    this.#declinesFromMs = isNamedVoter ? nowMs + failoverMs : nowMs;
  }

  /** The wait for this node's own clients is not the successor's time. */
  postpone(nowMs: number): void {
    this.#deadlineMs = nowMs + this.#limitMs;
  }

  /** Returns the replies once the handover has ended. `primary`: the node that serves now, if this node knows one. */
  review(primary: ElectionPeer | "self" | undefined, peers: readonly ElectionPeer[], nowMs: number): Output[] | undefined {
    const { to } = this;
    if (primary !== undefined && primary !== "self") {
      if (this.isMeantFor(primary)) return this.tickets.map((ticket) => answer(ticket));
      return this.#fail(`${primary.member.name} has taken the role instead`);
    }
    const candidates = to === "best-follower" ? peers : [to];
    if (candidates.every((peer) => peer.isAbsent(nowMs) || this.#declines(peer, nowMs)))
      return this.#fail(`${to === "best-follower" ? "every other member" : to.member.name} is down or stopping`);
    if (primary === "self" && this.successor !== NOBODY) return this.#fail("the successor did not take it");
    if (nowMs >= this.#deadlineMs) return this.#fail("the successor did not catch up in time");
    return undefined;
  }

  isMeantFor(peer: ElectionPeer): boolean {
    return this.to === "best-follower" || this.to === peer;
  }

  #declines(peer: ElectionPeer, nowMs: number): boolean {
    return peer.isReached(nowMs) && peer.state.priority === PRIORITY.never && nowMs >= this.#declinesFromMs;
  }

  #fail(why: string): Output[] {
    const error = new ConcordError("unavailable", `the role was not handed over: ${why}`);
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
