/** Responds to repair requests from peers. A long response is built in short steps, so that clients are served in between. */
import { ConcordError } from "../../core/errors.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { contextBytes } from "../../core/data/relative-context.ts";
import type { Store } from "../../core/store/store.ts";
import { EntriesAnswer, areFragmented, type AnswerOptions } from "./answer.ts";
import { LargeDots } from "./answer-page.ts";
import { sketchAnswerSteps } from "./sketch-answer.ts";
import type { Sketches } from "./sketches.ts";

/** About 5,000 gaps. Such a context comes from a store that was rebuilt from its entries. */
const HEAVY_CONTEXT_BYTES = 16 * 1024;

/**
 * Whether to delay the response because this node's context is large and fragmented, and the initiator has seen all of it. Repairing from
 * the initiator first fills the gaps, so the response to its retry takes only about 100 bytes. A request with a sketch is never delayed:
 * its sender has a fragmented context too, and the two nodes would wait for each other.
 */
export function shouldDeferResponse({ context }: Store, { seen, sketch }: RepairRequest): boolean {
  return sketch === undefined && contextBytes(context) > HEAVY_CONTEXT_BYTES && seen.covers(context) && !context.covers(seen);
}

/** Limit on concurrent multi-step responses. Further responses are kept small enough for one step. */
const IN_STEPS_MAX = 4;

/** Rows in the first step. Steps start small and double, because code is slow before JIT warm-up. */
const FIRST_STEP_MAX = 64;

/** Runs one step of about `stepMax` rows. */
type AnswerStep = (stepMax: number) => RepairAnswer | undefined;

export class RepairAnswers {
  readonly #store: Store;
  readonly #sketches: Sketches;
  readonly #options: AnswerOptions;
  readonly #large = new LargeDots();
  /** Responses in progress. */
  readonly #inProgress = new Map<RepairRequest, AnswerStep>();
  /** Rows to examine in the next step. */
  #stepMax: number;

  constructor(store: Store, sketches: Sketches, options: AnswerOptions) {
    this.#store = store;
    this.#sketches = sketches;
    this.#options = options;
    this.#stepMax = Math.min(FIRST_STEP_MAX, options.answerStepMax);
  }

  hasBegun(request: RepairRequest): boolean {
    return this.#inProgress.has(request);
  }

  /** Restarts the responses in progress after this node has lost writes to disk damage. They would claim the lost dots as seen. */
  abandon(): void {
    this.#inProgress.clear();
  }

  /** Runs the next step of the response. Returns undefined if there is more to do, or an error if the request fails. */
  step(request: RepairRequest): RepairAnswer | ConcordError | undefined {
    const resumed = this.#inProgress.get(request);
    this.#inProgress.delete(request);
    const stepMax = this.#stepMax;
    this.#stepMax = Math.min(2 * stepMax, this.#options.answerStepMax);
    try {
      const inSteps = this.#inProgress.size < IN_STEPS_MAX;
      if (resumed === undefined && inSteps && areFragmented(this.#store.context, request.seen, this.#options)) {
        this.#inProgress.set(request, this.#beginLater(request));
        return undefined;
      }
      const step = resumed ?? this.#begin(request, inSteps);
      for (;;) {
        const answer = step(stepMax);
        if (answer !== undefined) return answer;
        if (inSteps) {
          this.#inProgress.set(request, step);
          return undefined;
        }
      }
    } catch (error) {
      if (error instanceof ConcordError) return error;
      throw error;
    }
  }

  /** Defers the setup to the next step, because validating the request has already taken a few milliseconds. */
  #beginLater(request: RepairRequest): AnswerStep {
    let step: AnswerStep | undefined;
    return (stepMax) => (step ??= this.#begin(request, true))(stepMax);
  }

  #begin(request: RepairRequest, inSteps: boolean): AnswerStep {
    if (request.sketch === undefined) {
      const builder = new EntriesAnswer(this.#store, request, this.#sketches, this.#options, inSteps, this.#large);
      return (stepMax) => builder.step(stepMax);
    }
    const steps = sketchAnswerSteps(this.#store, this.#sketches, request, request.sketch, this.#options);
    return () => steps.next().value ?? undefined;
  }
}
