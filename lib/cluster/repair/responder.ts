/**
 * Answers the questions that peers ask to repair themselves. A long answer is prepared in several short steps, so that clients are served
 * in between.
 */
import { ConcordError } from "../../core/errors.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { contextBytes } from "../../core/data/relative-context.ts";
import type { Store } from "../../core/store/store.ts";
import { EntriesAnswer, areFullOfGaps, type AnswerOptions } from "./answer.ts";
import { LargeDots } from "./answer-page.ts";
import { sketchAnswerSteps } from "./sketch-answer.ts";
import type { Sketches } from "./sketches.ts";

/** About five thousand gaps: such a context comes from a store that was rebuilt from its entries. */
const HEAVY_CONTEXT_BYTES = 16 * 1024;

/**
 * An answer now would tell a context full of gaps, which the asker's own replaces as soon as this node has repaired from it. The asker has
 * seen all that is here; it will ask again, and be told the same in a hundred bytes. One that sends a sketch has such a context itself, and
 * is answered: else two of them would wait for each other.
 */
export function isBetterAnsweredLater({ context }: Store, { seen, sketch }: RepairRequest): boolean {
  return sketch === undefined && contextBytes(context) > HEAVY_CONTEXT_BYTES && seen.covers(context) && !context.covers(seen);
}

/** So many answers may be prepared in several steps at the same time. Further ones are small enough for one step. */
const IN_STEPS_MAX = 4;

/** The first step is short, and each further one twice as long, because code runs slowly the first time. */
const FIRST_STEP_MAX = 64;

/** Does one step of about so many rows. */
type AnswerStep = (stepMax: number) => RepairAnswer | undefined;

export class RepairAnswers {
  readonly #store: Store;
  readonly #sketches: Sketches;
  readonly #options: AnswerOptions;
  readonly #large = new LargeDots();
  /** Answers that are being prepared. */
  readonly #begun = new Map<RepairRequest, AnswerStep>();
  /** How many rows the next step looks at. */
  #stepMax: number;

  constructor(store: Store, sketches: Sketches, options: AnswerOptions) {
    this.#store = store;
    this.#sketches = sketches;
    this.#options = options;
    this.#stepMax = Math.min(FIRST_STEP_MAX, options.answerStepMax);
  }

  hasBegun(request: RepairRequest): boolean {
    return this.#begun.has(request);
  }

  /** This node has lost writes to a damaged disk. Answers that are being prepared would claim to know them, and begin again. */
  abandon(): void {
    this.#begun.clear();
  }

  /** Does the next step of this answer. Returns undefined if there is more to do, or an error that says why there is no answer. */
  step(request: RepairRequest): RepairAnswer | ConcordError | undefined {
    const begun = this.#begun.get(request);
    this.#begun.delete(request);
    const stepMax = this.#stepMax;
    this.#stepMax = Math.min(2 * stepMax, this.#options.answerStepMax);
    try {
      const inSteps = this.#begun.size < IN_STEPS_MAX;
      if (begun === undefined && inSteps && areFullOfGaps(this.#store.context, request.seen, this.#options))
        return void this.#begun.set(request, this.#beginLater(request));
      const step = begun ?? this.#begin(request, inSteps);
      for (;;) {
        const answer = step(stepMax);
        if (answer !== undefined) return answer;
        if (inSteps) return void this.#begun.set(request, step);
      }
    } catch (error) {
      if (error instanceof ConcordError) return error;
      throw error;
    }
  }

  /** Begins in a step of its own, since looking at the question has taken some milliseconds already. */
  #beginLater(request: RepairRequest): AnswerStep {
    let step: AnswerStep | undefined;
    return (stepMax) => (step ??= this.#begin(request, true))(stepMax);
  }

  #begin(request: RepairRequest, inSteps: boolean): AnswerStep {
    if (request.sketch === undefined) {
      const answering = new EntriesAnswer(this.#store, request, this.#sketches, this.#options, inSteps, this.#large);
      return (stepMax) => answering.step(stepMax);
    }
    const steps = sketchAnswerSteps(this.#store, this.#sketches, request, request.sketch, this.#options);
    return () => steps.next().value;
  }
}
