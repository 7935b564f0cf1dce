/** Answers a repair request in one call. A node takes several steps, and serves clients in between. */
import { EntriesAnswer, type AnswerOptions } from "../../lib/cluster/repair/answer.ts";
import type { LargeDots } from "../../lib/cluster/repair/answer-page.ts";
import type { Sketches } from "../../lib/cluster/repair/sketches.ts";
import type { Store } from "../../lib/core/store/store.ts";
import type { RepairAnswer, RepairRequest } from "../../lib/core/wire/message.ts";

/** The answer can include a sketch only if `sketches` is given. */
export function answerRequest(
  store: Store,
  request: RepairRequest,
  sketches?: Sketches,
  options?: AnswerOptions,
  large?: LargeDots,
): RepairAnswer {
  const builder = new EntriesAnswer(store, request, sketches, options, true, large);
  for (;;) {
    const answer = builder.step();
    if (answer !== undefined) return answer;
  }
}
