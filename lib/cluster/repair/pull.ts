/**
 * One repair: this node asks a peer for what it lacks, merges it, checks that nothing is missing, and finishes.
 *
 *   asking ──last answer──► checking ──both hold the same──► removing what the peer deleted ──► done
 *     ▲                          │
 *     └── for more, in a more ◄──┘ they still differ
 *         thorough way
 *
 * The check at the end compares short hashes of both stores (verification.ts). If they differ, the next way to repair is taken
 * (ladder.ts). There is one exception: the difference may consist of writes that the peer has not got from this node yet. Then the peer is
 * given time to repair itself first, but only a few times, since it may be waiting for this node in turn.
 *
 * A repair can be broken off at any point. What was merged stays, and the next repair goes on from there.
 */
import type { Context } from "../../core/data/context.ts";
import type { MergeOutcome } from "../../core/store/change.ts";
import type { Dot } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import { faultOf, type FaultReason } from "../../core/wire/fault.ts";
import { summaryOf, type RepairAnswer, type RepairRequest, type SketchFound, type WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";
import { areFullOfGaps } from "./answer.ts";
import { RequestPlanner } from "./next-request.ts";
import { Decoding } from "./decoding.ts";
import { mayRemove, Finish } from "./finish.ts";
import { differencesAtMost, type PeerHint, type RepairKind, type LadderOptions } from "./strategy.ts";
import { NamedByPeer, Verification, type SketchShows } from "./verification.ts";
import { PullCounts, type PullFigures } from "./pull-counts.ts";
import type { Sketches } from "./sketches.ts";

/**
 * How a repair ended. `joined`: this node holds everything that the peer held. `behind`: the peer lacks writes of this node, and must get them first
 * before it can be told whether something is missing here.
 */
export type PullResult = "joined" | "behind" | "differs" | "too-many-drops";

/** Bytes of entries that one step merges: some hundred microseconds of hashing. */
const STEP_BYTES_MAX = 128 * 1024;

/** A context with many gaps makes each merge slow. So the more gaps there are, the fewer entries one step merges. */
const GAPS_MOVED = 1_000_000;

/** Pages that may wait to be merged while the next one is asked for. */
const PAGES_AHEAD = 2;

/** If the peer lacks more writes than this, the check would take long, and the peer is given time to repair itself first. */
const WALK_PATIENTLY_MAX = 65_536;

/** If one entry has such a fault, the others are taken all the same. */
const GOES_ON: ReadonlySet<FaultReason> = new Set(["no-room", "dot"]);

/** A page that has come, and how many of its entries are merged. */
interface Page {
  readonly answer: RepairAnswer;
  /** All writes that the peer had seen. */
  readonly theirs: Context;
  readonly nowMs: number;
  merged: number;
}

export class Pull {
  /** Why one of the peer's entries was not taken although later ones were; undefined if all were taken. */
  refused: ConcordError | undefined;
  /** A person has decided that what the peer no longer holds is to be deleted here too, whatever speaks against it. */
  acceptsRemovals = false;
  readonly #store: Store;
  readonly #options: PullOptions;
  readonly #patient: boolean;
  readonly #sketches: Sketches | undefined;
  readonly #requests: RequestPlanner;
  readonly #counts = new PullCounts();
  /** Pages that are not completely merged yet, in the order in which they came. */
  #pages: Page[] = [];
  #named: NamedByPeer;
  /** The peer's last page, once it is merged. */
  #last: Page | undefined;
  /** The sketch that came with it, if it is to be decoded. */
  #cells: Uint8Array | undefined;
  #decoding: Decoding | undefined;
  /** What the sketch has shown. */
  #shown: SketchShows | undefined;
  #verification: Verification | undefined;
  #finish: Finish | undefined;
  /** How many entries the next step merges. */
  #stepEntries = 0;

  /**
   * `patient`: the peer may be given time to repair itself first (`behind`). Without `sketches` everything is asked for if the first attempt does not
   * suffice.
   */
  constructor(store: Store, kind: "delta" | "full", options: PullOptions, patient: boolean, sketches?: Sketches, hint: PeerHint = {}) {
    this.#store = store;
    this.#options = options;
    this.#patient = patient;
    this.#sketches = sketches;
    this.#requests = new RequestPlanner(store, options, sketches, hint);
    if (kind === "full" && this.#requests.kind !== "full") this.#requests.toFull("everything was asked for");
    this.#named = new NamedByPeer(store);
    if (store.context.isEmpty) sketches?.hold();
  }

  get counts(): PullFigures & { readonly kind: RepairKind; readonly why: string } {
    return { ...this.#counts, kind: this.#requests.kind, why: this.#requests.why };
  }

  /** The mark under which the peer's data was frozen when it sent the last page (handoff.ts). */
  get mark(): string | undefined {
    return this.#last?.answer.extras?.mark;
  }

  /** There is work that needs no message: call `advance`. */
  get isBusy(): boolean {
    return this.hasAll || this.#pages.length > 0 || this.#requests.waitsForTable;
  }

  /** The next page can be asked for. The peer prepares it while this node still merges the last one. */
  get isAsking(): boolean {
    if (this.hasAll || this.#requests.waitsForTable || this.#pages.length >= PAGES_AHEAD) return false;
    return this.#pages.every(({ answer }) => answer.found === undefined);
  }

  /** The last page is here, and the peer is not needed any more. */
  get hasAll(): boolean {
    return this.#last !== undefined || this.#pages.some(({ answer }) => !answer.more);
  }

  request(exchange: number): RepairRequest {
    const request = this.#requests.request(exchange);
    this.#counts.onRequest(request);
    return request;
  }

  /**
   * Takes a page and merges its first entries. What has changed is added to `merged`, even if this throws `malformed`. Afterwards the repair is over
   * (a result), or `isBusy`, or `isAsking`, or both.
   */
  onAnswer(answer: RepairAnswer, nowMs: number, merged: MergeOutcome[]): PullResult | undefined {
    this.#counts.onAnswer(answer);
    this.#pages.push({ answer, theirs: this.#requests.contextOf(answer), nowMs, merged: 0 });
    if (answer.more && answer.found === undefined) this.#requests.cover(answer);
    return this.#mergeSlice(this.#pages[0]!, merged);
  }

  #mergeSlice(page: Page, merged: MergeOutcome[]): PullResult | undefined {
    const { entries } = page.answer;
    const { stepEntriesMax, firstStepEntries } = this.#options;
    this.#stepEntries = Math.min(stepEntriesMax, this.#stepEntries + firstStepEntries);
    const stepEntries = Math.min(this.#stepEntries, Math.ceil(GAPS_MOVED / (1 + this.#store.context.exceptionCount)));
    const end = Math.min(entries.length, page.merged + stepEntries);
    for (let bytes = 0; page.merged < end && bytes < STEP_BYTES_MAX;) {
      const entry = entries[page.merged++]!;
      bytes += entry.key.length + entry.record.length;
      this.#merge(entry, page.theirs, page.nowMs, merged);
    }
    if (page.merged < entries.length) return undefined;
    this.#pages.shift();
    return this.#endPage(page);
  }

  /** A page is completely merged. */
  #endPage(page: Page): PullResult | undefined {
    const { answer, theirs } = page;
    if (answer.found !== undefined && !this.#takeFound(answer.found, theirs, summaryOf(answer).count))
      return this.#notReady(answer.found.result);
    if (answer.more) return undefined;
    // Since entries were refused, the check would fail. Those after them are here, at least.
    if (this.refused !== undefined) return "differs";
    this.#requests.end(answer);
    this.#last = page;
    // A sketch says more than the entries that came.
    if (this.#requests.kind === "sketch" && answer.sketch !== undefined) {
      this.#named.stop();
      this.#cells = answer.sketch;
      return undefined;
    }
    // With many gaps the beginning of the check takes a step of its own.
    return areFullOfGaps(this.#store.context, theirs, this.#options) ? undefined : this.#verify(page);
  }

  #verify({ answer, theirs }: Page): PullResult | undefined {
    const { kind } = this.#requests;
    this.#named.stop();
    this.#verification = new Verification(this.#store, theirs, summaryOf(answer), this.#named, kind === "full", this.#shown);
    if (kind !== "delta" || !this.#patient || this.#verification.dotsToWalk <= WALK_PATIENTLY_MAX) return undefined;
    // The peer lacks so much that it is repairing itself, or soon will. After that the check is quick.
    return "behind";
  }

  /** Does the next slice of the work. Returns a result when the repair is over. */
  advance(merged: MergeOutcome[]): PullResult | undefined {
    if (this.#pages.length > 0) return this.#mergeSlice(this.#pages[0]!, merged);
    if (this.#finish !== undefined) return this.#finish.step(this.#counts, merged) ? "joined" : undefined;
    if (this.#cells !== undefined || this.#requests.waitsForTable) return this.#decode();
    if (this.#verification === undefined) return this.#last && this.#verify(this.#last);
    const checked = this.#verification.step();
    if (checked === undefined) return undefined;
    this.#verification = undefined;
    if (!checked.verified) return this.#onDiffers(checked.peerBehind, checked.differences);
    if (!this.acceptsRemovals && !mayRemove(checked.drops, this.#last!, this.#store)) {
      this.#counts.kept = checked.drops.length;
      return "too-many-drops";
    }
    this.#counts.onVerified(checked);
    this.#beginFinish(checked.drops);
    return undefined;
  }

  #beginFinish(drops: readonly Dot[]): void {
    const verified = { drops, theirs: this.#last!.theirs, namesDeletions: this.#requests.namesDeletions };
    this.#finish = new Finish(this.#store, verified, this.#options.stepRangesMax);
  }

  /** The repair is broken off, or has ended. */
  stop(): void {
    this.#sketches?.release();
    this.#named.stop();
    this.#decoding?.stop();
    this.#verification?.stop();
  }

  /** One entry that is refused does not keep out the others. Only a malformed one ends the repair. */
  #merge(entry: WireEntry, theirs: Context, nowMs: number, merged: MergeOutcome[]): void {
    this.#counts.entriesIn++;
    try {
      const outcome = this.#named.merge(entry, theirs, nowMs);
      this.#counts.onMerged(outcome);
      merged.push(outcome);
    } catch (error) {
      if (!(error instanceof ConcordError) || !GOES_ON.has(faultOf(error))) throw error;
      this.refused ??= error;
    }
  }

  /** Returns true if the peer could read this node's sketch. */
  #takeFound({ result, missing, drops }: SketchFound, theirs: Context, theirCount: number): boolean {
    if (result === "decoded") {
      this.#shown = { drops };
      this.#requests.fetch(missing, theirs);
      return true;
    }
    if (result === "undecodable") this.#requests.onUndecoded(theirs, theirCount);
    else if (!this.#patient) this.#requests.toFull("the peer is still building its sketch");
    this.#beginAgain();
    return false;
  }

  #notReady(result: SketchFound["result"]): PullResult | undefined {
    return result === "not-ready" && this.#patient ? "behind" : undefined;
  }

  /** The next step of decoding the peer's sketch, or of building this node's own table first. */
  #decode(): PullResult | undefined {
    const sketches = this.#sketches!;
    if (!sketches.isReady) return void sketches.step();
    const page = this.#last!;
    this.#decoding ??= new Decoding(this.#store, sketches, this.#cells!, page.theirs);
    const decoded = this.#decoding.step();
    if (decoded === undefined) return undefined;
    this.#decoding = undefined;
    this.#cells = undefined;
    if (decoded === "undecodable")
      return this.#askOn(differencesAtMost(this.#store, { context: page.theirs, count: summaryOf(page.answer).count }));
    // What the peer holds and this node has not seen is asked for. After that the two are compared again.
    if (!decoded.missing.isEmpty) return this.#askOn(decoded.missing.dotCount(), decoded.missing);
    this.#shown = { drops: decoded.drops, onlyTheirs: decoded.superseded };
    return this.#verify(page);
  }

  #onDiffers(peerBehind: boolean, differences: number): PullResult | undefined {
    const { kind } = this.#requests;
    if (kind === "full") return "differs";
    const cells = this.#last?.answer.sketch;
    if (kind === "delta" && cells !== undefined && this.#sketches !== undefined) {
      this.#requests.toSketch();
      this.#cells = cells;
      return undefined;
    }
    // Either the peer has to repair itself first, or its sketch is not ready yet.
    if (this.#patient && (kind === "delta" ? peerBehind : cells === undefined)) return "behind";
    return this.#askOn(differences);
  }

  #askOn(differences: number, missing?: Context): undefined {
    const { answer, theirs } = this.#last!;
    this.#requests.onDiffers(differences, theirs, summaryOf(answer).count, missing);
    this.#beginAgain();
  }

  #beginAgain(): void {
    this.#last = undefined;
    this.#shown = undefined;
    this.#named.stop();
    this.#named = new NamedByPeer(this.#store);
  }
}

/** Limits of one repair. */
export interface PullOptions extends LadderOptions {
  /** About how many bytes of entries one page is to have. */
  readonly answerBytesMax: number;
  /** Entries that one step merges. */
  readonly stepEntriesMax: number;
  /** The first step merges so many, and each further one as many more. */
  readonly firstStepEntries: number;
  /** How many ranges of a context one step works through. */
  readonly stepRangesMax: number;
}
