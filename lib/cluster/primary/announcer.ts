/**
 * Builds this node's heartbeats. They overtake the write batches, so that a slow disk does not look like a dead node. Invariant: a
 * heartbeat that overtakes shows only a vote, a list, a summary and a point that are durable.
 */
import type { VoterRecord } from "../../core/interface/voters.ts";
import type { Now } from "../../core/ports.ts";
import { isNearlyFull } from "../../core/rows/disk-space.ts";
import { known } from "../../core/history/invariant.ts";
import type { Claim, ElectionState } from "../../core/wire/heartbeat.ts";
import type { Heartbeat, Summary } from "../../core/wire/message.ts";
import type { Point } from "../../core/wire/point.ts";
import type { CopyReport, VoterState } from "../../core/wire/voter-state.ts";
import type { ElectionDeps } from "./election-rules.ts";
import type { Election } from "./election.ts";
import type { ElectionPeer } from "./peer.ts";
import type { TimestampFence } from "./voters/conversion.ts";
import type { Room } from "./voters/room.ts";

/** A new record is durable after this many syncs at most: of the batch in flight, of the file and its folder, and of the next batch. */
const SYNCS_PER_RECORD = 5;

interface Parts extends Pick<ElectionDeps, "self" | "options" | "copy"> {
  readonly election: Election;
  readonly room: Room | undefined;
  readonly fence: TimestampFence;
  readonly beatMs: number;
  /** A large write is partly applied. */
  readonly isWriting: () => boolean;
}

/** Identifies what the node must have saved before it says so. */
interface Saved {
  readonly claim: Claim;
  /** See `Voters.revision`. */
  readonly revision: number | undefined;
}

/** What a heartbeat has said about this node that must be durable first. */
interface Stored extends Saved {
  readonly summary: Summary;
  readonly voter: News["voter"];
  readonly leaseMs: number | undefined;
}

/** What a heartbeat says about the copy. */
interface Standing {
  readonly point: Point | undefined;
  readonly doubt: CopyReport["doubt"];
}

/** The content of a heartbeat. Peers get one at once when it changes. */
export interface News {
  readonly state: Omit<ElectionState, "number">;
  readonly voter: Omit<VoterState, "clockMs"> | undefined;
  readonly copy: Omit<CopyReport, "doubt" | "writes"> | undefined;
}

export class Announcer {
  readonly #parts: Parts;
  /** This node's state when it built its last heartbeat. It is durable once the batch of that time is. */
  #latest: Stored | undefined;
  #durable: Stored | undefined;
  #durableStanding: Standing = { point: undefined, doubt: undefined };
  /** The batch that the storage is writing. */
  #writing: { readonly sinceMs: number; readonly stored: Stored | undefined; readonly standing: Standing } | undefined;
  /** What the last record of the voters was made from. */
  #recorded: Saved;
  /** Since when the claim or the list has differed from the durable one. */
  #unsavedMs: number | undefined;
  #number = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#recorded = this.#toSave;
  }

  get durablePoint(): Point | undefined {
    return this.#durableStanding.point;
  }

  get hasSpace(): boolean {
    return !isNearlyFull(this.#parts.copy.store.reader) && this.#parts.room?.lacksSpace !== true;
  }

  /** See `CopyReport`. */
  get writes(): number {
    const { count, gone } = this.#parts.copy.store.tally;
    return count + gone;
  }

  /** A disk that has taken the failover time for one batch counts as hung. */
  mayOvertake(nowMs: number): boolean {
    return (this.#isCurrent(this.#durable) || this.isSaving(nowMs)) && this.writingMs(nowMs) < this.#parts.options.failoverMs;
  }

  /** Whether a new record takes so long that the heartbeats go on with the old one. The peers would otherwise give up on this node. */
  isSaving(nowMs: number): boolean {
    const { election, beatMs, options } = this.#parts;
    if (election.voters === undefined || this.#durable === undefined || this.#isCurrent(this.#durable)) return false;
    const unsavedMs = nowMs - (this.#unsavedMs ?? nowMs);
    return unsavedMs >= beatMs && unsavedMs < SYNCS_PER_RECORD * options.failoverMs;
  }

  writingMs(nowMs: number): number {
    return nowMs - (this.#writing?.sinceMs ?? nowMs);
  }

  afterDecision(nowMs: number): void {
    if (!this.#isCurrent(this.#durable)) this.#unsavedMs ??= nowMs;
  }

  /** The record that must be durable before the batch that ends now, if it has changed. */
  takeVoterRecord(): VoterRecord | undefined {
    const { election } = this.#parts;
    if (this.#isCurrent(this.#recorded)) return undefined;
    this.#recorded = this.#toSave;
    return election.voters?.record(election.claim);
  }

  onBatchEnded(nowMs: number): void {
    this.#writing = { sinceMs: nowMs, stored: this.#latest, standing: this.#standing };
  }

  /** The batch that ended last is durable. */
  onDurable(): void {
    this.#durable = this.#writing?.stored;
    this.#durableStanding = this.#writing?.standing ?? this.#durableStanding;
    if (this.#isCurrent(this.#durable)) this.#unsavedMs = undefined;
    this.#writing = undefined;
  }

  news(peers: readonly ElectionPeer[], nowMs: number): News {
    const { election, room, copy } = this.#parts;
    const state = election.state(peers, nowMs);
    if (room === undefined) return { state, voter: undefined, copy: undefined };
    const { announced: history, isRestored } = copy.store.lineage;
    const isSaving = this.isSaving(nowMs);
    const report = { history, isRestored, needsRoom: room.needsRoom, released: election.admissions?.released ?? [], isSaving };
    return isSaving ? this.#asDurable(state, report) : { state, voter: this.#voterState, copy: report };
  }

  heartbeat(kind: Heartbeat["kind"], exchange: number, { state, voter, copy }: News, now: Now): Heartbeat {
    const { election, fence, isWriting } = this.#parts;
    const stored = { summary: this.#parts.copy.store.summary(), leaseMs: election.voters?.leaseMs };
    this.#latest = { ...this.#toSave, ...stored, voter: copy?.isSaving === true ? this.#voterState : voter };
    const overtakes = this.mayOvertake(now.monotonicMs);
    // An equal summary counts as a copy.
    const { summary } = overtakes ? this.#knownDurable : this.#latest;
    // The middle of a write is no point.
    const { point, doubt } = overtakes || isWriting() ? this.#durableStanding : this.#standing;
    const heartbeat = { kind, exchange, state: { ...state, number: ++this.#number }, summary };
    if (voter === undefined) return heartbeat;
    const hasOneHistory = voter.list?.hasOneHistory === true;
    const report = copy && { ...copy, doubt, writes: this.writes };
    return { ...heartbeat, extras: { voter: { ...voter, clockMs: fence.clockMs(now) }, hasOneHistory, point, copy: report } };
  }

  /** The news without what is not synced yet. A node with a new vote promises nothing, and neither does one with a longer lease. */
  #asDurable(state: News["state"], copy: NonNullable<News["copy"]>): News {
    const { claim, voter, leaseMs: durableLeaseMs = 0 } = this.#knownDurable;
    const { counts = false, leaseMs = 0 } = this.#parts.election.voters ?? {};
    const hasSameVote = state.claim === claim && (state.role !== "follower" || leaseMs <= durableLeaseMs);
    return {
      state: hasSameVote ? state : { ...state, claim, role: "searching", report: undefined },
      voter: voter && { ...voter, counts: voter.counts && counts },
      copy: { ...copy, released: [] },
    };
  }

  get #voterState(): News["voter"] {
    const { voters, admissions } = this.#parts.election;
    if (voters === undefined) return undefined;
    const { wanted, list, counts, losses } = voters;
    return { name: this.#parts.self.name, wanted, list, counts, losses, hasSpace: this.hasSpace, admissions: admissions?.granted ?? [] };
  }

  get #standing(): Standing {
    const { history } = this.#parts.copy.store;
    return { point: history?.point, doubt: history?.doubt };
  }

  get #knownDurable(): Stored {
    return known(this.#durable, "a heartbeat overtakes only with a durable state");
  }

  get #toSave(): Saved {
    const { claim, voters } = this.#parts.election;
    return { claim, revision: voters?.revision };
  }

  #isCurrent(saved: Saved | undefined): boolean {
    const { claim, voters } = this.#parts.election;
    return saved?.claim === claim && saved.revision === voters?.revision;
  }
}
