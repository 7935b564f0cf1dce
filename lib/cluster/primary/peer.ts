/** A member as the heartbeats show it. All times are monotonic. */
import type { NamedNode, PrimaryOptions } from "../../core/interface/primary.ts";
import { sameClaim, type Claim, type Standing } from "../../core/wire/heartbeat.ts";
import { sameSummary, type Summary } from "../../core/wire/message.ts";
import type { ClusterMember } from "../membership/member.ts";

/** A heartbeat that has not been answered yet. */
export interface Question {
  readonly exchange: number;
  readonly sentMs: number;
  /** The position up to which the peer held this node's changes at that time. */
  readonly held: number;
}

/** Slow nodes are given this many times as long as silent ones. */
export const SLOW_FACTOR = 3;

/** A peer that answers, so that its standing is known. */
export type Reached = Peer & { readonly standing: Standing };

export class Peer {
  readonly member: ClusterMember;
  /** From its pings. Undefined if it runs without a primary, or has not answered. */
  options: PrimaryOptions | undefined;
  standing: Standing | undefined;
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
  #questions: Question[] = [];
  /** Its data, when it reported its standing. */
  #summary: Summary | undefined;

  constructor(member: ClusterMember, failoverMs: number, sinceMs: number) {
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

  get lastQuestion(): Question | undefined {
    return this.#questions.at(-1);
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

  /** Whether its process may still act on this claim. */
  holds(claim: Claim): boolean {
    const { standing } = this;
    if (standing === undefined || this.isRefusing || this.isOutside) return false;
    return standing.instance === claim.instance && sameClaim(standing.claim, claim) && isClaimant(standing);
  }

  isEqualTo(own: Summary): boolean {
    return this.#summary !== undefined && this.standing?.instance === this.member.instance && sameSummary(this.#summary, own);
  }

  ask(question: Question): void {
    this.askedMs = question.sentMs;
    this.#questions = [...this.#questions.filter(({ sentMs }) => question.sentMs - sentMs < SLOW_FACTOR * this.#failoverMs), question];
  }

  /** Returns the question, or undefined if it is too old. Only an answer shows which process runs at the member's address. */
  onAnswer(exchange: number, standing: Standing, summary: Summary, nowMs: number): Question | undefined {
    const at = this.#questions.findIndex((question) => question.exchange === exchange);
    const question = this.#questions.splice(0, at + 1).at(-1);
    if (question === undefined) return undefined;
    this.#answeredMs = question.sentMs;
    this.#heardMs = nowMs;
    if (nowMs - question.sentMs < this.#failoverMs) this.#timelyMs = nowMs;
    this.isRefusing = false;
    if (standing.instance !== this.standing?.instance) this.standing = undefined;
    this.update(standing, summary);
    return question;
  }

  update(standing: Standing, summary: Summary): void {
    if (standing.number < (this.standing?.number ?? 0)) return;
    this.standing = standing;
    this.#summary = summary;
  }

  /** A new process, or one that seemed gone, gets the whole failover time to answer its first heartbeat. */
  onPong(nowMs: number): void {
    const { instance } = this.member;
    const isNew = instance !== this.#pinged;
    this.#pinged = instance;
    if (this.isRefusing || (isNew && instance !== this.standing?.instance)) this.restartTimers(nowMs);
  }

  /** Forgets the answers and the silence so far. */
  restartTimers(nowMs: number): void {
    this.isRefusing = false;
    this.askedMs = -Infinity;
    this.#answeredMs = this.#heardMs = -Infinity;
    this.#sinceMs = this.#pinged === "" ? Math.max(this.#sinceMs, nowMs) : nowMs;
    this.#questions = [];
  }
}

export function isClaimant({ role }: Standing): boolean {
  return role === "candidate" || role === "primary";
}
