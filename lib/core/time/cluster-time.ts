/**
 * Cluster time: the time by which values expire. All nodes share it, whatever their machines' clocks show.
 *
 * It advances with the monotonic clock, so setting the system clock does not affect it. Time spent in suspend, and between two runs of the
 * process, is taken from the machine's uptime. Only after a reboot does a node have to guess from the system clock. It then corrects the
 * guess from its peers (time-votes.ts).
 *
 * Nodes that agree within a second converge by slewing, and cluster time slews towards the majority of system clocks. The rate is at most
 * 1%, which also bounds the error of a time to live. This file reads no clock itself; all readings are passed in.
 */
import { PeerTimes, SLEW_SHARE } from "./peer-times.ts";
import type { BootReading, Now } from "../ports.ts";
import { timeAtStart } from "./time-at-start.ts";
import { agreeing, AGREE_MS, judgeTime, medianOf, TRUST, type Trust, type Vote } from "./time-votes.ts";
import type { SavedTime, TimeReport } from "./time-report.ts";

/** If the system clock moves by more than this against the monotonic clock, it was set or the machine was suspended. */
const STEP_MS = 500;

/** How long the time stays a guess after a boot. The system clock may still be corrected, and peers may still be starting. */
export const GUESS_MS = 600_000;

/** The nodes of a new cluster start one after another. This delay stops the first node from deciding the time for all. */
const NEW_MS = 30_000;

/** The saved time is rewritten when it is off by this much, or is this old. */
const KEEP_ERROR_MS = 250;
const KEEP_EVERY_MS = 600_000;

export interface ClusterTimeOptions {
  /** The machine's own clocks. */
  readonly now: Now;
  readonly boot: () => BootReading;
  readonly saved: SavedTime | undefined;
  /** The latest durable timestamp, or 0. Without `saved`, it is a lower bound for the time. */
  readonly stampMs: number;
  /** The store is empty, so a wrong guess cannot remove anything. */
  readonly isEmpty: boolean;
}

export class ClusterTime {
  readonly #readBoot: () => BootReading;
  readonly #isEmpty: boolean;
  /** Peers have sent values, whose expiry refers to the peers' time. */
  #hasPeerValues = false;
  readonly #startedMs: number;
  readonly #peers = new PeerTimes();
  #boot: BootReading;
  /** Offsets from the monotonic clock: of cluster time, of the system clock, and of this node's initial guess. */
  #shiftMs: number;
  #clockShiftMs: number;
  #guessShiftMs: number;
  /** Lower bound: the time cannot be earlier than the last saved time. */
  readonly #leastShiftMs: number;
  /** Since when this time has run without a new guess, by the monotonic clock. */
  #bornMs: number;
  #trust: Trust;
  /** The uncertainty relative to the node that this time was adopted from. */
  #errorMs: number;
  /** The cluster size. Infinite until the first tick, so that no majority forms before then. */
  #known = Infinity;
  #latestMs = 0;
  #steppedMs = 0;
  #isInMajority = false;
  #tickedMs: number;
  #saved: { readonly shiftMs: number; readonly atMs: number; readonly trust: Trust } | undefined;

  constructor({ now, boot, saved, stampMs, isEmpty }: ClusterTimeOptions) {
    this.#readBoot = boot;
    this.#isEmpty = isEmpty;
    this.#boot = boot();
    this.#startedMs = this.#tickedMs = now.monotonicMs;
    this.#clockShiftMs = now.wallMs - now.monotonicMs;
    const start = timeAtStart(now.wallMs, this.#boot, saved, stampMs);
    this.#shiftMs = this.#guessShiftMs = start.ms - now.monotonicMs;
    this.#leastShiftMs = (saved?.told.ms ?? 0) - now.monotonicMs;
    this.#bornMs = now.monotonicMs - start.ageMs;
    this.#trust = start.trust;
    this.#errorMs = start.errorMs;
  }

  /** Converts a reading of the machine's clocks to cluster time. */
  read({ wallMs, monotonicMs }: Now): Now {
    const clockShiftMs = wallMs - monotonicMs;
    if (Math.abs(clockShiftMs - this.#clockShiftMs) > STEP_MS) this.#onStep(clockShiftMs - this.#clockShiftMs, monotonicMs, wallMs);
    this.#clockShiftMs = clockShiftMs;
    const ms = Math.floor(monotonicMs + this.#shiftMs);
    // Stand still instead of running backwards, unless the previous time was clearly wrong.
    if (ms > this.#latestMs || this.#latestMs - ms > 2 * AGREE_MS) this.#latestMs = ms;
    return { wallMs: this.#latestMs, monotonicMs };
  }

  /** The time report for peers. */
  report(monotonicMs: number): TimeReport {
    return {
      ms: monotonicMs + this.#shiftMs,
      clockMs: monotonicMs + this.#clockShiftMs,
      guessMs: monotonicMs + this.#guessShiftMs,
      errorMs: this.#errorMs,
      ageMs: monotonicMs - this.#bornMs,
      trust: this.#trust,
    };
  }

  /** Records a peer's time report. `instance`: the peer's process. `sentMs`: when the ping that it answers was sent. */
  onReport(peer: string, instance: string, told: TimeReport, sentMs: number, monotonicMs: number): void {
    if (this.#peers.record(peer, instance, told, sentMs, monotonicMs)) this.#vote(monotonicMs);
  }

  /** Call when values arrive from a peer, whose time may differ from this node's. */
  onPeerValues(): void {
    this.#hasPeerValues = true;
  }

  /** Call about once a second. `known`: the cluster size, including this node and nodes that are down. */
  onTick(known: number, monotonicMs: number): void {
    this.#known = known;
    this.#peers.forgetOld(monotonicMs);
    this.#vote(monotonicMs);
    this.#slew(monotonicMs);
    this.#tickedMs = monotonicMs;
  }

  /** Whether expired values may be removed. A guessed time may hide a value but must not destroy it. */
  mayRemove(monotonicMs: number): boolean {
    return (this.#isEmpty && !this.#hasPeerValues) || this.#trust !== TRUST.guessed || monotonicMs - this.#startedMs >= GUESS_MS;
  }

  /** Whether the time is still based only on this machine's clock. */
  get isGuessed(): boolean {
    return this.#trust === TRUST.guessed;
  }

  /** Whether this machine's clock agrees with most clocks. If so, any offset is an error of cluster time, which slewing corrects. */
  get isClockInMajority(): boolean {
    return this.#isInMajority;
  }

  /** How far this machine's clock is ahead of cluster time. */
  get clockAheadMs(): number {
    return this.#clockShiftMs - this.#shiftMs;
  }

  /** How far a peer's clock is ahead; undefined if the peer does not report its time. */
  peerClockAheadMs(peer: string): number | undefined {
    return this.#peers.clockAheadMs(peer, this.#shiftMs);
  }

  /** How far cluster time has jumped to match the peers since the last call. */
  takeStep(): number {
    const steppedMs = this.#steppedMs;
    this.#steppedMs = 0;
    return steppedMs;
  }

  /** The state to save for the next start; undefined if the saved state is still accurate. */
  takeTimeToSave(monotonicMs: number): SavedTime | undefined {
    const saved = this.#saved;
    const isFresh = saved !== undefined && monotonicMs - saved.atMs < KEEP_EVERY_MS && saved.trust === this.#trust;
    if (isFresh && Math.abs(saved.shiftMs - this.#shiftMs) < KEEP_ERROR_MS) return undefined;
    this.#saved = { shiftMs: this.#shiftMs, atMs: monotonicMs, trust: this.#trust };
    return { told: this.report(monotonicMs), boot: this.#readBoot() };
  }

  /** Handles a jump of the system clock against the monotonic clock. */
  #onStep(byMs: number, monotonicMs: number, wallMs: number): void {
    const boot = this.#readBoot();
    const sleptMs = boot.uptimeMs - this.#boot.uptimeMs - (boot.countedMs - this.#boot.countedMs);
    this.#boot = boot;
    if (sleptMs > STEP_MS / 2) this.#pass(sleptMs);
    if (Math.abs(byMs - Math.max(0, sleptMs)) <= STEP_MS) return;
    if (this.#trust === TRUST.guessed && !this.#isEmpty && monotonicMs - this.#startedMs < GUESS_MS) {
      // The node started before the system clock was corrected, as happens on machines without a clock battery.
      const isOwn = this.#shiftMs === this.#guessShiftMs;
      this.#guessShiftMs = Math.max(wallMs - monotonicMs, this.#leastShiftMs);
      if (isOwn) this.#shiftMs = this.#guessShiftMs;
    } else if (this.#trust === TRUST.sure && this.#known > 1) {
      this.#trust = TRUST.shaken;
    }
  }

  /** Accounts for time that the monotonic clock did not count. */
  #pass(ms: number): void {
    this.#shiftMs += ms;
    this.#guessShiftMs += ms;
    this.#bornMs -= ms;
    this.#peers.pass(ms);
  }

  #vote(monotonicMs: number): void {
    const isAlone = this.#known === 1 && this.#peers.size === 0;
    if (isAlone && monotonicMs - this.#startedMs >= (this.#isEmpty ? NEW_MS : GUESS_MS)) this.#trust = TRUST.sure;
    if (this.#peers.size === 0) return;
    const verdict = judgeTime(
      this.#ownVote(monotonicMs),
      this.#peers.votes(this.#shiftMs, monotonicMs),
      Math.max(this.#known, 1 + this.#peers.size),
    );
    const wasSure = this.#trust !== TRUST.guessed;
    this.#trust = verdict.trust;
    this.#bornMs = Math.min(verdict.isOurs ? this.#bornMs : Infinity, monotonicMs - verdict.ageMs);
    if (!verdict.isOurs || !wasSure) {
      this.#shiftMs += verdict.aheadMs;
      this.#errorMs = verdict.errorMs;
    }
    this.#refine(monotonicMs);
    this.#peers.noteAgreement(this.#shiftMs);
    if (!verdict.isOurs) this.#steppedMs += verdict.aheadMs;
  }

  /** Replaces a time received over a slow link by a more precise report. */
  #refine(monotonicMs: number): void {
    for (const { aheadMs, errorMs, trust } of this.#peers.votes(this.#shiftMs, monotonicMs)) {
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

  /** Slews towards the majority of system clocks. Without a majority, slews towards the peers whose time agrees with this node's. */
  #slew(monotonicMs: number): void {
    if (this.#trust === TRUST.guessed) return;
    const votes = this.#peers.votes(this.#shiftMs, monotonicMs);
    const own = { aheadMs: this.clockAheadMs, errorMs: 0 };
    const shared = agreeing([own, ...votes.map(({ clockAheadMs, errorMs }) => ({ aheadMs: clockAheadMs, errorMs }))]);
    const isMajority = 2 * shared.length > this.#known;
    this.#isInMajority = isMajority && shared.includes(own);
    const near = votes.filter(({ aheadMs, trust }) => Math.abs(aheadMs) <= AGREE_MS && trust === TRUST.sure);
    const towards = isMajority ? shared : [{ aheadMs: 0 }, ...near];
    const mostMs = SLEW_SHARE * Math.max(0, monotonicMs - this.#tickedMs);
    const wantedMs = medianOf(towards) / 10;
    this.#shiftMs += Math.max(-mostMs, Math.min(mostMs, wantedMs));
  }
}
