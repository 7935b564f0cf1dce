/** Runs the bodies of several transactions on one draft, as far as none of them can notice the others' company. */
import { ConcordError } from "../errors.ts";
import { PUSH_BYTES_MAX, PUSH_ENTRIES_MAX } from "../wire/push-limits.ts";
import type { Backend } from "./backend.ts";
import { JobFailure } from "./batcher.ts";
import type { Draft } from "./draft.ts";

/** Leaves room for the next body, which would have to run twice if it did not fit. */
const PUSH_SHARE_MAX = 0.5;

/** Bounds the time for which finished bodies wait for their commit, and the work that a conflict repeats. */
const SHARED_MS_MAX = 250;

/** Resolves with the results of the first bodies, when the draft should be committed. Rejects as the batcher expects (batcher.ts). */
export async function runOnOneDraft<T>(
  draft: Draft,
  bodies: readonly ((draft: Draft) => Promise<T>)[],
  hasSpace: Backend["hasSpace"],
): Promise<T[]> {
  const untilMs = draft.options.nowMs() + SHARED_MS_MAX;
  const results: T[] = [];
  for (const [at, body] of bodies.entries()) {
    draft.beginTransaction();
    try {
      results.push(await body(draft));
    } catch (error) {
      throw new JobFailure(at, error);
    }
    // A body may take a full draft for its own failure. And peers would show a part of a commit that exceeds a push.
    if (at > 0 && (draft.isFull || shareOfPush(draft) > 1)) throw new JobFailure(at);
    if (draft.isFull || shareOfPush(draft) > PUSH_SHARE_MAX || draft.options.nowMs() > untilMs) break;
  }
  // On a full disk, one body's removals must not pay for another's additions.
  if (results.length > 1 && draft.addedBytes > 0 && hasSpace?.(draft.addedBytes) === false)
    throw new ConcordError("disk-full", "the disk has no space for a shared commit");
  return results;
}

function shareOfPush({ changedEntries, addedBytes }: Draft): number {
  return Math.max(changedEntries / PUSH_ENTRIES_MAX, addedBytes / PUSH_BYTES_MAX);
}
