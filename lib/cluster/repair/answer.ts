/**
 * The usual answer to a peer that repairs itself: one page of the entries that it has not seen.
 *
 * The peer says with each question which writes it has seen so far. So this side remembers nothing between two pages, and after a crash or
 * a lost message the peer simply asks again, here or elsewhere. Entries go out in the order in which they were written, each with all
 * current values of its key. If a key changes after its page was sent, the change is a new write and comes with a later page.
 *
 * A deleted key has no entry that could be sent. Recent deletions are remembered and named. If the peer may have missed older ones, the
 * last page also carries a sketch (sketch.ts), a small table from which the peer can work out what it has to delete.
 */
import { Context } from "../../core/data/context.ts";
import type { Incarnation } from "../../core/data/dot.ts";
import { sameSummary, type RepairAnswer, type RepairRequest, type Summary } from "../../core/wire/message.ts";
import { boundRelativeTo, relativeTo, type RelativeContext } from "../../core/data/relative-context.ts";
import type { Store } from "../../core/store/store.ts";
import { Page, LargeDots } from "./answer-page.ts";
import { dotsShownBy, sketchPays, type LadderOptions } from "./strategy.ts";
import type { Sketches } from "./sketches.ts";

/** Bytes of entries in one answer: what a page says beside them is a hundred bytes, and little is lost when an answer is. */
export const ANSWER_BYTES = 1024 * 1024;

/**
 * How much is looked at for one page at the most, so that a page also ends if there is little to send. To merge so many entries takes the asker some
 * eight milliseconds.
 */
const ANSWER_WORK_MAX = 6144;

/** Bytes of entries that one step reads. */
export const STEP_BYTES = 256 * 1024;

/** Gaps in the context that goes with a page. Only with the last page it has to be complete. */
const BOUND_EXCEPTIONS = 64;

/** If the asker's context has more gaps than this, its new writes are not counted, which would take a copy. */
const SEEN_EXCEPTIONS_MAX = 65_536;

export interface AnswerOptions extends LadderOptions {
  /** How many rows one step looks at. */
  readonly answerStepMax: number;
  /** How many ranges of contexts one step compares. */
  readonly stepRangesMax: number;
}

/** A whole answer in one step. Without `sketches` and `options` it has no sketch. */
export function answerRequest(store: Store, request: RepairRequest, sketches?: Sketches, options?: AnswerOptions): RepairAnswer {
  const answering = new EntriesAnswer(store, request, sketches, options);
  for (;;) {
    const answer = answering.step();
    if (answer !== undefined) return answer;
  }
}

/**
 * Prepares an answer in several steps, with clients served in between. Clients may write meanwhile. Therefore the answer says what this node had seen
 * when it began: an entry that was read early knows nothing of later writes. And if anything has changed since, the answer is not the last one.
 */
export class EntriesAnswer {
  readonly #store: Store;
  readonly #request: RepairRequest;
  readonly #sketches: Sketches | undefined;
  readonly #options: AnswerOptions | undefined;
  #page: Page;
  /** Begins the page again, with large entries, if there are no small ones. */
  readonly #pageOfAny: () => Page;
  readonly #missing: Context;
  readonly #due: Context;
  #rest: Rest[];
  /**
   * The first step only compares the contexts. Not if the rest fits into one step: on a node that is written to all the time no page would ever be
   * the last.
   */
  #comparesAlone: boolean;
  /** What this node had seen and held at the first step, if there were several. */
  #began: { readonly context: RelativeContext; readonly summary: Summary } | undefined;

  /** `inSteps`: the answer may take several steps; otherwise it is small enough for one. `large`: entries that are known to be large. */
  constructor(store: Store, request: RepairRequest, sketches?: Sketches, options?: AnswerOptions, inSteps = true, large = new LargeDots()) {
    this.#store = store;
    this.#request = request;
    this.#sketches = sketches;
    this.#options = options;
    const step = { bytes: STEP_BYTES, work: options?.answerStepMax ?? ANSWER_WORK_MAX };
    const bytesMax = Math.min(request.bytesMax, inSteps ? ANSWER_BYTES : step.bytes);
    const all = { bytes: bytesMax, work: inSteps ? ANSWER_WORK_MAX : step.work };
    this.#page = new Page(store, all, step, large);
    this.#pageOfAny = () => new Page(store, all, step, undefined);
    this.#missing = store.context.minus(request.seen);
    this.#due = request.wanted ?? (request.bytesMax === 0 ? NOTHING : this.#missing);
    this.#rest = restOf(this.#due);
    const isSlow = inSteps && options !== undefined && areFullOfGaps(store.context, request.seen, options);
    this.#comparesAlone = isSlow && this.#due.dotCount() > step.work;
  }

  /** Does the next step. Returns undefined if there is more to do. */
  step(workMax?: number): RepairAnswer | undefined {
    this.#gather(workMax);
    if (this.#hasPage && this.#page.entries.length === 0 && this.#page.leavesOut) {
      this.#page = this.#pageOfAny();
      this.#rest = restOf(this.#due);
      this.#gather(workMax);
    }
    if (this.#hasPage) return this.#answer();
    this.#began ??= { context: this.#bound(), summary: this.#store.summary() };
    return undefined;
  }

  #gather(workMax: number | undefined): void {
    this.#page.beginStep(workMax);
    while (this.#rest.length > 0 && !this.#page.pauses && !this.#comparesAlone) {
      const { incarnation, ranges } = this.#rest.pop()!;
      const left = this.#page.coverAll(incarnation, ranges);
      if (left.length > 0) this.#rest.push({ incarnation, ranges: left });
    }
    this.#comparesAlone = false;
  }

  get #hasPage(): boolean {
    return this.#rest.length === 0 || this.#page.isFull;
  }

  #answer(): RepairAnswer {
    this.#page.end();
    const { exchange, seen, wanted } = this.#request;
    const summary = this.#store.summary();
    // Who asks for certain writes will ask for the others afterwards.
    const more =
      wanted !== undefined ||
      this.#rest.length > 0 ||
      this.#page.leavesOut ||
      (this.#began !== undefined && !sameSummary(this.#began.summary, summary));
    const namesDeletions = this.#store.recentDeletions.namesAll(this.#missing);
    const { entries, covered } = this.#page;
    const said = { kind: "repair-answer" as const, exchange, entries, more, namesDeletions };
    if (more) return { ...said, covered, context: this.#began?.context ?? this.#bound() };
    const cells = sketchFor(this.#store, this.#request, namesDeletions, this.#sketches, this.#options);
    return { ...said, covered: NOTHING, context: relativeTo(seen, this.#store.context, this.#missing), summary, ...cells };
  }

  #bound(): RelativeContext {
    return boundRelativeTo(this.#request.seen, this.#store.context, BOUND_EXCEPTIONS, this.#missing);
  }
}

/** Whether comparing these two takes so long that it is done in a step of its own. */
export function areFullOfGaps(some: Context, others: Context, { stepRangesMax }: Pick<AnswerOptions, "stepRangesMax">): boolean {
  return some.exceptionCount + others.exceptionCount > stepRangesMax;
}

/** The writes of one writer that are still to be looked at. */
interface Rest {
  readonly incarnation: Incarnation;
  readonly ranges: readonly number[];
}

/** In reverse order, so that the next one can be taken from the end. */
function restOf(due: Context): Rest[] {
  return [...due.incarnations()]
    .sort()
    .reverse()
    .map((incarnation) => ({ incarnation, ranges: due.rangesOf(incarnation) }));
}

/** The sketch that goes with the last page: of the size that was asked for, or a small one if the asker may have missed deletions. */
function sketchFor(
  store: Store,
  request: RepairRequest,
  namesDeletions: boolean,
  sketches: Sketches | undefined,
  options: LadderOptions | undefined,
): { readonly sketch?: Uint8Array } {
  if (sketches?.isReady !== true) return {};
  if (request.cells > 0) return { sketch: sketches.take(request.cells).encode() };
  if (
    namesDeletions ||
    request.seen.exceptionCount > SEEN_EXCEPTIONS_MAX ||
    options === undefined ||
    !sketchPays(options.firstCells, store.count, options)
  )
    return {};
  // Writes that only the asker holds differ too, and take room in the sketch.
  const unheard = request.seen.minus(store.context).dotCount();
  const shown = dotsShownBy(options.firstCells);
  if (unheard > shown || request.count - store.count - unheard > shown) return {};
  return { sketch: sketches.take(options.firstCells).encode() };
}

const NOTHING = new Context();
