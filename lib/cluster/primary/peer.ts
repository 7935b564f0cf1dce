/** A member as the heartbeats show it. All times are monotonic. */
import type { NamedNode, PrimaryOptions } from "../../core/interface/primary.ts";
import type { Extras } from "../../core/wire/extras.ts";
import { sameClaim, type Claim, type ElectionState } from "../../core/wire/heartbeat.ts";
import { sameSummary, type Heartbeat, type Summary } from "../../core/wire/message.ts";
import type { Point } from "../../core/wire/point.ts";
import type { CopyReport, VoterState } from "../../core/wire/voter-state.ts";
import type { Peer } from "../membership/peer.ts";
import { Lag } from "./voters/lag.ts";

/** A heartbeat that has not been answered yet. */
export interface SentHeartbeat {
  readonly exchange: number;
  readonly sentMs: number;
  /** The position up to which the peer held this node's changes at that time. */
  readonly held: number;
}

/** Slow nodes are given this many times as long as silent ones. */
export const SLOW_FACTOR = 3;

/** A peer that answers, so that its state is known. */
export type Reached = ElectionPeer & { readonly state: ElectionState };

/** One that has also shown that it runs with voters. */
export type Voting = Reached & { readonly voter: VoterState };

export function isVoting(peer: ElectionPeer): peer is Voting {
  return peer.state !== undefined && peer.voter !== undefined;
}

export class ElectionPeer {
  readonly member: Peer;
  readonly lag = new Lag();
  /** From its pings. Undefined if it runs without a primary, or has not answered. */
  options: PrimaryOptions | undefined;
  /** The process whose ping has shown `options`. */
  optionsFrom: string | undefined;
  state: ElectionState | undefined;
  /** From the same message as `state`. Undefined if it runs without voters. */
  voter: VoterState | undefined;
  /** Also from that message. Only with one history. */
  point: Point | undefined;
  /** Also from that message. */
  copy: CopyReport | undefined;
  /** Its address refuses connections, so its process has ended. */
  isRefusing = false;
  /** When this node last sent it a heartbeat or a ping. */
  askedMs = -Infinity;
  readonly #failoverMs: number;
  /** When the last answered heartbeat was sent. An answer may be delayed, so its arrival proves nothing. */
  #answeredMs = -Infinity;
  /** When its last answer arrived, however late. */
  #heardMs = -Infinity;
  /** When an answer last arrived within the failover time. */
  #timelyMs = -Infinity;
  /** Its silence counts from this time. */
  #sinceMs: number;
  /** The process that last answered a ping. */
  #pinged = "";
  #unanswered: SentHeartbeat[] = [];
  /** Its data, when it reported its state. */
  #summary: Summary | undefined;

  constructor(member: Peer, failoverMs: number, sinceMs: number) {
    this.member = member;
    this.#failoverMs = failoverMs;
    this.#sinceMs = sinceMs;
  }

  get named(): NamedNode {
    return { name: this.member.name, address: this.member.address };
  }

  /** It is up, and runs without a primary. */
  get isOutside(): boolean {
    return this.member.isUp && this.options === undefined;
  }

  /** Its current process has shown its settings. Before that, `options` and `voter` are missing, or those of an earlier process. */
  get hasShownSettings(): boolean {
    const { isUp, instance } = this.member;
    return isUp && this.optionsFrom === instance && (this.options === undefined || this.state?.instance === instance);
  }

  /** Changes whenever it may have lost data: with each start, and with each disk damage that a voter finds. */
  get dataId(): string {
    return `${this.state?.instance}${this.voter?.losses}`;
  }

  /** See `Lineage.announced`. */
  get history(): string | undefined {
    return historyIn(this);
  }

  get lastSent(): SentHeartbeat | undefined {
    return this.#unanswered.at(-1);
  }

  isReached(nowMs: number): this is Reached {
    return !this.isRefusing && !this.isOutside && nowMs - this.#answeredMs < this.#failoverMs;
  }

  /** It is alive, but may be too slow to count as reached. */
  isHeard(nowMs: number): boolean {
    return !this.isRefusing && !this.isOutside && nowMs - this.#heardMs < this.#failoverMs;
  }

  isSilent(nowMs: number): boolean {
    return this.isRefusing || this.isOutside || nowMs - Math.max(this.#heardMs, this.#sinceMs) >= this.#failoverMs;
  }

  /** The others go on without it. A peer that is neither reached nor absent is awaited. */
  isAbsent(nowMs: number): boolean {
    return this.isSilent(nowMs) || nowMs - Math.max(this.#timelyMs, this.#sinceMs) >= SLOW_FACTOR * this.#failoverMs;
  }

  hasAnsweredAfter(ms: number): boolean {
    return this.#answeredMs > ms;
  }

  /** Whether its process seems to run, and to act on this claim. */
  holds(claim: Claim): boolean {
    return !this.isRefusing && !this.isOutside && this.state?.instance === claim.instance && !this.hasResigned(claim);
  }

  /** Whether the process that made the claim has itself said that it is over. */
  hasResigned(claim: Claim): boolean {
    const { state } = this;
    return state?.instance === claim.instance && !(sameClaim(state.claim, claim) && isClaimant(state));
  }

  isEqualTo(own: Summary): boolean {
    return this.#summary !== undefined && this.state?.instance === this.member.instance && sameSummary(this.#summary, own);
  }

  ask(sent: SentHeartbeat): void {
    this.askedMs = sent.sentMs;
    this.#unanswered = [...this.#unanswered.filter(({ sentMs }) => sent.sentMs - sentMs < SLOW_FACTOR * this.#failoverMs), sent];
  }

  /** Returns the heartbeat that it answers, unless that is too old. Only an answer shows which process runs at the member's address. */
  onAnswer(answer: Heartbeat, nowMs: number): SentHeartbeat | undefined {
    const at = this.#unanswered.findIndex((sent) => sent.exchange === answer.exchange);
    const sent = this.#unanswered.splice(0, at + 1).at(-1);
    if (sent === undefined) return undefined;
    this.#answeredMs = sent.sentMs;
    this.#heardMs = nowMs;
    if (nowMs - sent.sentMs < this.#failoverMs) this.#timelyMs = nowMs;
    this.isRefusing = false;
    if (answer.state.instance !== this.state?.instance) this.state = undefined;
    this.update(answer);
    return sent;
  }

  update({ state, summary, extras }: Heartbeat): void {
    if (state.number < (this.state?.number ?? 0)) return;
    this.state = state;
    this.voter = extras?.voter;
    this.point = extras?.point;
    this.copy = extras?.copy;
    this.#summary = summary;
  }

  /** A new process, or one that seemed gone, gets the whole failover time to answer its first heartbeat. */
  onPong(nowMs: number): void {
    const { instance } = this.member;
    const isNew = instance !== this.#pinged;
    this.#pinged = instance;
    if (this.isRefusing || (isNew && instance !== this.state?.instance)) this.restartTimers(nowMs);
  }

  /** Forgets the answers and the silence so far. */
  restartTimers(nowMs: number): void {
    this.isRefusing = false;
    this.askedMs = -Infinity;
    this.#answeredMs = this.#heardMs = -Infinity;
    this.#sinceMs = this.#pinged === "" ? Math.max(this.#sinceMs, nowMs) : nowMs;
    this.#unanswered = [];
  }
}

export function historyIn({ copy, point }: Pick<Extras, "copy" | "point">): string | undefined {
  return copy?.history ?? point?.history;
}

export function isAnyAwaited(peers: readonly ElectionPeer[], nowMs: number): boolean {
  return peers.some((peer) => !peer.isAbsent(nowMs) && !peer.isReached(nowMs));
}

export function isClaimant({ role }: ElectionState): boolean {
  return role === "candidate" || role === "primary";
}
