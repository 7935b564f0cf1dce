/**
 * The time by which values expire: one for all nodes, whatever their machines' clocks show.
 *
 * It runs by the monotonic clock, which nobody can set. What that one misses while the machine sleeps, the machine's uptime tells. So a clock that
 * is set, forwards or back, changes nothing here. A process that starts again on a machine that went on running knows by the uptime how much time has
 * passed. Only a machine that was off has to guess, by its own clock, and learns better from its peers: time-votes.ts says whose time counts.
 *
 * Nodes that agree to a second come together slowly, and so does the time of all with what most of their clocks show: by a hundredth at most, so
 * that a value's time to live is never off by more than that. All of it is arithmetic on what is handed in; nothing here reads a clock.
 */
import { HeardTimes, SLEW_SHARE } from "./peer-times.ts";
import type { BootReading, Now } from "../ports.ts";
import { timeAtStart } from "./time-at-start.ts";
import { agreeing, AGREE_MS, judgeTime, middleOf, TRUST, type Trust, type Vote } from "./time-votes.ts";
import type { KeptTime, ToldTime } from "./time-report.ts";

/** A clock that moved by more than this against the monotonic one was set, or the machine has slept. */
const STEP_MS = 500;

/** A machine that has started may have its clock set right in its first minutes; and its peers may be starting too. */
export const GUESS_MS = 600_000;

/** The nodes of a new cluster are started one after the other, and none of them is to decide for all what time it is. */
const NEW_MS = 30_000;

/** What is kept for the next start is written anew when it is off by this much, or this old. */
const [KEEP_ERROR_MS, KEEP_EVERY_MS] = [250, 600_000];

export interface ClusterTimeOptions {
  /** The machine's own clocks. */
  readonly now: Now;
  readonly boot: () => BootReading;
  readonly kept: KeptTime | undefined;
  /** The latest stamp that is durable here, 0 for none; without `kept`, time is not before it. */
  readonly stampMs: number;
  /** Nothing is stored yet that a wrong guess could remove. */
  readonly isEmpty: boolean;
}

export class ClusterTime {
  readonly #readBoot: () => BootReading;
  readonly #isEmpty: boolean;
  /** Others have sent values that live by their time. */
  #hasTaken = false;
  readonly #startedMs: number;
  readonly #heard = new HeardTimes();
  #boot: BootReading;
  /** This time, less the monotonic clock; and the same of the machine's clock and of the guess. */
  #shiftMs: number;
  #clockShiftMs: number;
  #guessShiftMs: number;
  /** Before what was known at the last stop it cannot be. */
  readonly #leastShiftMs: number;
  /** When this time began to run without a guess, by the monotonic clock. */
  #bornMs: number;
  #trust: Trust;
  /** By how much it may differ from that of the node it was taken from. */
  #errorMs: number;
  /** How many nodes there are; until the first tick nobody can be missing from them. */
  #known = Infinity;
  #latestMs = 0;
  #steppedMs = 0;
  #isWithMost = false;
  #tickedMs: number;
  #kept: { readonly shiftMs: number; readonly atMs: number; readonly trust: Trust } | undefined;

  constructor({ now, boot, kept, stampMs, isEmpty }: ClusterTimeOptions) {
    this.#readBoot = boot;
    this.#isEmpty = isEmpty;
    this.#boot = boot();
    this.#startedMs = this.#tickedMs = now.monotonicMs;
    this.#clockShiftMs = now.wallMs - now.monotonicMs;
    const start = timeAtStart(now.wallMs, this.#boot, kept, stampMs);
    this.#shiftMs = this.#guessShiftMs = start.ms - now.monotonicMs;
    this.#leastShiftMs = (kept?.told.ms ?? 0) - now.monotonicMs;
    this.#bornMs = now.monotonicMs - start.ageMs;
    this.#trust = start.trust;
    this.#errorMs = start.errorMs;
  }

  /** The machine's reading with this time in place of what its clock shows. */
  read({ wallMs, monotonicMs }: Now): Now {
    const clockShiftMs = wallMs - monotonicMs;
    if (Math.abs(clockShiftMs - this.#clockShiftMs) > STEP_MS) this.#onStep(clockShiftMs - this.#clockShiftMs, monotonicMs, wallMs);
    this.#clockShiftMs = clockShiftMs;
    const ms = Math.floor(monotonicMs + this.#shiftMs);
    // It stands still rather than going back, but for a time that was plainly wrong.
    if (ms > this.#latestMs || this.#latestMs - ms > 2 * AGREE_MS) this.#latestMs = ms;
    return { wallMs: this.#latestMs, monotonicMs };
  }

  /** For the peers. */
  tell(monotonicMs: number): ToldTime {
    return {
      ms: monotonicMs + this.#shiftMs,
      clockMs: monotonicMs + this.#clockShiftMs,
      guessMs: monotonicMs + this.#guessShiftMs,
      errorMs: this.#errorMs,
      ageMs: monotonicMs - this.#bornMs,
      trust: this.#trust,
    };
  }

  /** A node has said what time it is. `instance`: the life of it that speaks. `sentMs`: when the ping left that this answers. */
  hear(peer: string, instance: string, told: ToldTime, sentMs: number, monotonicMs: number): void {
    if (this.#heard.hear(peer, instance, told, sentMs, monotonicMs)) this.#judge(monotonicMs);
  }

  /** Values have come from another node, which may have them by another time. */
  take(): void {
    this.#hasTaken = true;
  }

  /** To be called about once a second. `known`: how many nodes there are, with this one and those that are away. */
  onTick(known: number, monotonicMs: number): void {
    this.#known = known;
    this.#heard.forgetOld(monotonicMs);
    this.#judge(monotonicMs);
    this.#slew(monotonicMs);
    this.#tickedMs = monotonicMs;
  }

  /** Whether what has expired may be removed. What is only guessed may hide a value, and not destroy it. */
  mayRemove(monotonicMs: number): boolean {
    return (this.#isEmpty && !this.#hasTaken) || this.#trust !== TRUST.guessed || monotonicMs - this.#startedMs >= GUESS_MS;
  }

  /** So far only this machine's clock has told what time it is. */
  get isGuessed(): boolean {
    return this.#trust === TRUST.guessed;
  }

  /** Most clocks show what this machine's shows: when that is not the time, it is the time that is off, and comes nearer. */
  get isClockOfMost(): boolean {
    return this.#isWithMost;
  }

  /** By how much this machine's clock is ahead. */
  get clockAheadMs(): number {
    return this.#clockShiftMs - this.#shiftMs;
  }

  /** The same of a peer's machine; undefined for one that does not tell. */
  peerClockAheadMs(peer: string): number | undefined {
    return this.#heard.clockAheadMs(peer, this.#shiftMs);
  }

  /** By how much this time was set since the last look, because that of the others counts. */
  takeStep(): number {
    const steppedMs = this.#steppedMs;
    this.#steppedMs = 0;
    return steppedMs;
  }

  /** What is to be stored for the next start; undefined when that is what is stored already. */
  takeKept(monotonicMs: number): KeptTime | undefined {
    const kept = this.#kept;
    const isFresh = kept !== undefined && monotonicMs - kept.atMs < KEEP_EVERY_MS && kept.trust === this.#trust;
    if (isFresh && Math.abs(kept.shiftMs - this.#shiftMs) < KEEP_ERROR_MS) return undefined;
    this.#kept = { shiftMs: this.#shiftMs, atMs: monotonicMs, trust: this.#trust };
    return { told: this.tell(monotonicMs), boot: this.#readBoot() };
  }

  /** The machine's clock has moved against the monotonic one. */
  #onStep(byMs: number, monotonicMs: number, wallMs: number): void {
    const boot = this.#readBoot();
    const sleptMs = boot.uptimeMs - this.#boot.uptimeMs - (boot.countedMs - this.#boot.countedMs);
    this.#boot = boot;
    if (sleptMs > STEP_MS / 2) this.#pass(sleptMs);
    if (Math.abs(byMs - Math.max(0, sleptMs)) <= STEP_MS) return;
    if (this.#trust === TRUST.guessed && !this.#isEmpty && monotonicMs - this.#startedMs < GUESS_MS) {
      // Started before its clock was set right, as machines do that have no battery for it.
      const isOwn = this.#shiftMs === this.#guessShiftMs;
      this.#guessShiftMs = Math.max(wallMs - monotonicMs, this.#leastShiftMs);
      if (isOwn) this.#shiftMs = this.#guessShiftMs;
    } else if (this.#trust === TRUST.sure && this.#known > 1) {
      this.#trust = TRUST.shaken;
    }
  }

  /** Time has passed that the monotonic clock did not count. */
  #pass(ms: number): void {
    this.#shiftMs += ms;
    this.#guessShiftMs += ms;
    this.#bornMs -= ms;
    this.#heard.pass(ms);
  }

  #judge(monotonicMs: number): void {
    const isAlone = this.#known === 1 && this.#heard.size === 0;
    if (isAlone && monotonicMs - this.#startedMs >= (this.#isEmpty ? NEW_MS : GUESS_MS)) this.#trust = TRUST.sure;
    if (this.#heard.size === 0) return;
    const verdict = judgeTime(
      this.#ownVote(monotonicMs),
      this.#heard.votes(this.#shiftMs, monotonicMs),
      Math.max(this.#known, 1 + this.#heard.size),
    );
    const wasSure = this.#trust !== TRUST.guessed;
    this.#trust = verdict.trust;
    this.#bornMs = Math.min(verdict.isOurs ? this.#bornMs : Infinity, monotonicMs - verdict.ageMs);
    if (!verdict.isOurs || !wasSure) {
      this.#shiftMs += verdict.aheadMs;
      this.#errorMs = verdict.errorMs;
    }
    this.#refine(monotonicMs);
    this.#heard.noteAgreement(this.#shiftMs);
    if (!verdict.isOurs) this.#steppedMs += verdict.aheadMs;
  }

  /** What came over a slow link is said better later. */
  #refine(monotonicMs: number): void {
    for (const { aheadMs, errorMs, trust } of this.#heard.votes(this.#shiftMs, monotonicMs)) {
      if (trust !== this.#trust || errorMs > this.#errorMs / 2 || Math.abs(aheadMs) > errorMs + this.#errorMs) continue;
      this.#shiftMs += aheadMs;
      this.#errorMs = errorMs;
      return;
    }
  }

  #ownVote(monotonicMs: number): Vote {
    const guessAheadMs = this.#guessShiftMs - this.#shiftMs;
    return { aheadMs: 0, guessAheadMs, errorMs: this.#errorMs, ageMs: monotonicMs - this.#bornMs, trust: this.#trust, hasAgreed: false };
  }

  /** A little nearer to what most of the clocks show; when they do not agree, to the time of the peers that agree with ours. */
  #slew(monotonicMs: number): void {
    if (this.#trust === TRUST.guessed) return;
    const votes = this.#heard.votes(this.#shiftMs, monotonicMs);
    const own = { aheadMs: this.clockAheadMs, errorMs: 0 };
    const shared = agreeing([own, ...votes.map(({ clockAheadMs, errorMs }) => ({ aheadMs: clockAheadMs, errorMs }))]);
    const isMost = 2 * shared.length > this.#known;
    this.#isWithMost = isMost && shared.includes(own);
    const near = votes.filter(({ aheadMs, trust }) => Math.abs(aheadMs) <= AGREE_MS && trust === TRUST.sure);
    const towards = isMost ? shared : [{ aheadMs: 0 }, ...near];
    const mostMs = SLEW_SHARE * Math.max(0, monotonicMs - this.#tickedMs);
    const wantedMs = middleOf(towards) / 10;
    this.#shiftMs += Math.max(-mostMs, Math.min(mostMs, wantedMs));
  }
}
