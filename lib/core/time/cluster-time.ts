/**
 * Cluster time: the time by which values expire. All nodes share it, whatever their machines' clocks show.
 *
 * It advances with the monotonic clock, so setting the system clock does not affect it. Time spent in suspend, and between two runs of the
 * process, is taken from the machine's uptime. Only after a reboot does a node have to guess from the system clock. It then corrects the
 * guess from its peers (time-votes.ts). Until then its floor limits what it removes (../store/floor.ts).
 *
 * Nodes that agree within a second converge by slewing, and cluster time slews towards the majority of system clocks. The rate is at most
 * 1%, which also bounds the error of a time to live. This file reads no clock itself; all readings are passed in.
 *
 * Every time is kept as a shift: what to add to the monotonic clock to get that time. A shift stays constant while time passes normally.
 */
import { PeerTimes, SLEW_SHARE } from "./peer-times.ts";
import type { BootReading, Now } from "../ports.ts";
import { SystemClock, type ClockJump } from "./system-clock.ts";
import { timeAtStart } from "./time-at-start.ts";
import { agreeing, AGREE_MS, judgeTime, medianOf, TRUST, type Trust, type Vote } from "./time-votes.ts";
import type { SavedTime, TimeReport } from "./time-report.ts";

/** How long the time stays a guess after a boot. The system clock may still be corrected, and peers may still be starting. */
export const GUESS_MS = 600_000;

/** The nodes of a new cluster start one after another. This delay stops the first node from deciding the time for all. */
const NEW_MS = 30_000;

/** The saved time is rewritten when it is off by this much, or is this old. */
const KEEP_ERROR_MS = 250;
const KEEP_EVERY_MS = 600_000;

/** Each tick closes at most one of this many parts of the distance to the target. */
const SLEW_PARTS = 10;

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

/** What this node takes the time to be without its peers. The vote compares the nodes' guesses when none of them is sure. */
interface Guess {
  shiftMs: number;
  /** Lower bound: the saved floor, or else the last saved time. */
  readonly leastShiftMs: number;
}

export class ClusterTime {
  // The time itself.
  #shiftMs: number;
  #trust: Trust;
  /** The uncertainty relative to the node that this time was adopted from. */
  #errorMs: number;
  /** Since when this time has run without a new guess, by the monotonic clock. */
  #bornMs: number;

  // Its sources.
  readonly #clock: SystemClock;
  readonly #readBoot: () => BootReading;
  readonly #guess: Guess;
  readonly #peers = new PeerTimes();
  #floorShiftMs: number | undefined;

  // The node's situation.
  readonly #startedMs: number;
  readonly #startedEmpty: boolean;
  /** Peers have sent values, whose expiry refers to the peers' time. */
  #hasPeerValues = false;
  /** Infinite until the first tick, so that no majority forms before then. */
  #clusterSize = Infinity;
  #tickedMs: number;

  // What callers have been told, or are yet to be told.
  #latestMs = 0;
  #steppedMs = 0;
  #isClockInMajority = false;
  #saved: { readonly shiftMs: number; readonly atMs: number; readonly trust: Trust } | undefined;

  constructor({ now, boot: readBoot, saved, stampMs, isEmpty }: ClusterTimeOptions) {
    const boot = readBoot();
    const start = timeAtStart(now.wallMs, boot, saved, stampMs);
    this.#shiftMs = start.ms - now.monotonicMs;
    this.#trust = start.trust;
    this.#errorMs = start.errorMs;
    this.#bornMs = now.monotonicMs - start.ageMs;
    this.#clock = new SystemClock(now, boot, readBoot);
    this.#readBoot = readBoot;
    this.#guess = { shiftMs: this.#shiftMs, leastShiftMs: (start.floorMs ?? saved?.told.ms ?? 0) - now.monotonicMs };
    this.#floorShiftMs = start.floorMs === undefined ? undefined : start.floorMs - now.monotonicMs;
    this.#startedMs = now.monotonicMs;
    this.#startedEmpty = isEmpty;
    this.#tickedMs = now.monotonicMs;
  }

  /** Converts a reading of the machine's clocks to cluster time. */
  read(now: Now): Now {
    const { monotonicMs } = now;
    const jump = this.#clock.onReading(now);
    if (jump !== undefined) this.#onJump(jump, monotonicMs);
    const ms = Math.floor(monotonicMs + this.#shiftMs);
    // Stand still instead of running backwards, unless the previous time was clearly wrong.
    if (ms > this.#latestMs || this.#latestMs - ms > 2 * AGREE_MS) this.#latestMs = ms;
    return { wallMs: this.#latestMs, monotonicMs };
  }

  /** The time report for peers. */
  report(monotonicMs: number): TimeReport {
    return {
      ms: monotonicMs + this.#shiftMs,
      clockMs: monotonicMs + this.#clock.shiftMs,
      guessMs: monotonicMs + this.#guess.shiftMs,
      errorMs: this.#errorMs,
      ageMs: monotonicMs - this.#bornMs,
      trust: this.#trust,
    };
  }

  /** Records a peer's time report. `instance`: the peer's process. `sentMs`: when the ping that it answers was sent. */
  onReport(peer: string, instance: string, told: TimeReport, sentMs: number, monotonicMs: number): void {
    if (this.#peers.record(peer, instance, told, sentMs, monotonicMs)) this.#vote(monotonicMs);
  }

  /** A new node takes the floor of a peer that is guessing too, so that it protects that peer's data. Call before `onReport`. */
  onPeerFloor(floorMs: number, monotonicMs: number): void {
    if (!this.isGuessed || this.#floorShiftMs !== undefined) return;
    this.#floorShiftMs = floorMs - monotonicMs;
    this.#saved = undefined;
    this.#guessAgain();
  }

  /** Call when values arrive from a peer, whose time may differ from this node's. */
  onPeerValues(): void {
    this.#hasPeerValues = true;
  }

  /** Call about once a second. `clusterSize` includes this node and nodes that are down. */
  onTick(clusterSize: number, monotonicMs: number): void {
    this.#clusterSize = clusterSize;
    this.#peers.forgetOld(monotonicMs);
    this.#vote(monotonicMs);
    this.#slew(monotonicMs);
    this.#tickedMs = monotonicMs;
  }

  /** Whether expired values may be removed. A guessed time may hide a value but must not destroy it. */
  mayRemove(monotonicMs: number): boolean {
    const hasOnlyNewValues = this.#startedEmpty && !this.#hasPeerValues;
    return hasOnlyNewValues || !this.isGuessed || monotonicMs - this.#startedMs >= GUESS_MS;
  }

  /** The real time is not earlier than this. Undefined if the time is no guess, or if none was ever confirmed. */
  floorMs(monotonicMs: number): number | undefined {
    return this.isGuessed && this.#floorShiftMs !== undefined ? Math.floor(monotonicMs + this.#floorShiftMs) : undefined;
  }

  get isConfirmedByPeer(): boolean {
    return !this.isGuessed && this.#peers.size > 0;
  }

  /** Whether the time is still based only on this machine's clock. */
  get isGuessed(): boolean {
    return this.#trust === TRUST.guessed;
  }

  /** Whether setting the system clock would change the time. Without a floor, a late change could remove live values. */
  followsClock(monotonicMs: number): boolean {
    const isJustStarted = !this.#startedEmpty && monotonicMs - this.#startedMs < GUESS_MS;
    return this.isGuessed && (this.#floorShiftMs !== undefined || isJustStarted);
  }

  /** Whether this machine's clock agrees with most clocks. If so, any offset is an error of cluster time, which slewing corrects. */
  get isClockInMajority(): boolean {
    return this.#isClockInMajority;
  }

  /** How far this machine's clock is ahead of cluster time. */
  get clockAheadMs(): number {
    return this.#clock.shiftMs - this.#shiftMs;
  }

  /** How far a peer's clock is ahead; undefined if the peer does not report its time. */
  peerClockAheadMs(peer: string): number | undefined {
    return this.#peers.clockAheadMs(peer, this.#shiftMs);
  }

  /** How far cluster time has jumped since the last call. */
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
    return { told: this.report(monotonicMs), boot: this.#readBoot(), floorMs: this.floorMs(monotonicMs) };
  }

  #onJump({ suspendedMs, wasSet }: ClockJump, monotonicMs: number): void {
    if (suspendedMs > 0) this.#addUncounted(suspendedMs);
    if (!wasSet) return;
    if (this.followsClock(monotonicMs)) this.#guessAgain();
    else if (this.#trust === TRUST.sure && this.#clusterSize > 1) this.#trust = TRUST.shaken;
  }

  /** Accounts for time that the monotonic clock did not count. */
  #addUncounted(ms: number): void {
    this.#shiftMs += ms;
    this.#guess.shiftMs += ms;
    if (this.#floorShiftMs !== undefined) this.#floorShiftMs += ms;
    this.#bornMs -= ms;
    this.#peers.pass(ms);
  }

  /** The node started before the system clock was corrected, as happens on machines without a clock battery. */
  #guessAgain(): void {
    const guess = this.#guess;
    const runsOnOwnGuess = this.#shiftMs === guess.shiftMs;
    guess.shiftMs = Math.max(this.#clock.shiftMs, guess.leastShiftMs);
    if (!runsOnOwnGuess && this.#floorShiftMs === undefined) return;
    this.#steppedMs += guess.shiftMs - this.#shiftMs;
    this.#shiftMs = guess.shiftMs;
  }

  #vote(monotonicMs: number): void {
    if (this.#peers.size > 0) this.#voteWithPeers(monotonicMs);
    else if (this.#clusterSize === 1) this.#voteAlone(monotonicMs);
  }

  /** A single node has nobody to correct its guess, so it accepts the guess after a while. */
  #voteAlone(monotonicMs: number): void {
    const waitMs = this.#startedEmpty ? NEW_MS : GUESS_MS;
    if (monotonicMs - this.#startedMs >= waitMs) this.#trust = TRUST.sure;
  }

  #voteWithPeers(monotonicMs: number): void {
    const nodes = Math.max(this.#clusterSize, 1 + this.#peers.size);
    const floorAheadMs = this.#floorShiftMs === undefined ? undefined : this.#floorShiftMs - this.#shiftMs;
    const verdict = judgeTime(this.#ownVote(monotonicMs), this.#peers.votes(this.#shiftMs, monotonicMs), nodes, floorAheadMs);
    // A trusted time that has won stays as it is: slewing corrects the rest.
    if (!verdict.isOurs || this.isGuessed) {
      this.#shiftMs += verdict.aheadMs;
      this.#errorMs = verdict.errorMs;
    }
    this.#trust = verdict.trust;
    const winnerBornMs = monotonicMs - verdict.ageMs;
    if (verdict.isOurs) {
      this.#bornMs = Math.min(this.#bornMs, winnerBornMs);
    } else {
      this.#bornMs = winnerBornMs;
      this.#steppedMs += verdict.aheadMs;
    }
    this.#refine(monotonicMs);
    this.#peers.noteAgreement(this.#shiftMs);
  }

  /** Replaces a time received over a slow link by a more precise report. */
  #refine(monotonicMs: number): void {
    for (const { aheadMs, errorMs, trust } of this.#peers.votes(this.#shiftMs, monotonicMs)) {
      const isMorePrecise = errorMs <= this.#errorMs / 2;
      const isSameTime = trust === this.#trust && Math.abs(aheadMs) <= errorMs + this.#errorMs;
      if (!isMorePrecise || !isSameTime) continue;
      this.#shiftMs += aheadMs;
      this.#errorMs = errorMs;
      return;
    }
  }

  #ownVote(monotonicMs: number): Vote {
    const guessAheadMs = this.#guess.shiftMs - this.#shiftMs;
    return { aheadMs: 0, guessAheadMs, errorMs: this.#errorMs, ageMs: monotonicMs - this.#bornMs, trust: this.#trust, hasAgreed: false };
  }

  /** Slews towards the majority of system clocks. Without a majority, slews towards the peers whose time agrees with this node's. */
  #slew(monotonicMs: number): void {
    if (this.isGuessed) return;
    const votes = this.#peers.votes(this.#shiftMs, monotonicMs);
    const ownClock = { aheadMs: this.clockAheadMs, errorMs: 0 };
    const peerClocks = votes.map(({ clockAheadMs, errorMs }) => ({ aheadMs: clockAheadMs, errorMs }));
    const agreeingClocks = agreeing([ownClock, ...peerClocks]);
    const isMajority = 2 * agreeingClocks.length > this.#clusterSize;
    this.#isClockInMajority = isMajority && agreeingClocks.includes(ownClock);

    const ownTime = { aheadMs: 0 };
    const nearTimes = votes.filter(({ aheadMs, trust }) => Math.abs(aheadMs) <= AGREE_MS && trust === TRUST.sure);
    const targetAheadMs = medianOf(isMajority ? agreeingClocks : [ownTime, ...nearTimes]);
    const mostMs = SLEW_SHARE * Math.max(0, monotonicMs - this.#tickedMs);
    this.#shiftMs += Math.max(-mostMs, Math.min(mostMs, targetAheadMs / SLEW_PARTS));
  }
}
