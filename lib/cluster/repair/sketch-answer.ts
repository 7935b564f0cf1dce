/**
 * Responds to a repair request of version 0.8.0 or older that carries a sketch, with the entries that the initiator lacks and the dots that it should drop. If the
 * sketch is too small to decode, the response reports that, and the initiator sends a larger one.
 *
 * A large sketch is decoded in several steps, so that clients are served in between. The response describes the store as it was when
 * decoding began. If the store has changed since, the response sets `more`.
 */
import { Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import { indexAt, keyOfRow, type EntryKey } from "../../core/data/layout.ts";
import {
  sameSummary,
  type RepairAnswer,
  type RepairRequest,
  type SketchFound,
  type Summary,
  type WireEntry,
} from "../../core/wire/message.ts";
import { relativeTo, type RelativeContext } from "../../core/data/relative-context.ts";
import type { Steps } from "../../core/steps.ts";
import type { Store } from "../../core/store/store.ts";
import { areFragmented, STEP_BYTES, withinFrame, type AnswerOptions } from "./answer.ts";
import { dotsOfPairs, namesOf } from "./decoding.ts";
import { readSketch } from "./sketch.ts";
import type { Sketches } from "./sketches.ts";

/** The largest sketch sent with a request. It decodes 10,000 differences, which takes about 10 ms. */
export const REQUEST_CELLS_MAX = 12_288;

/** Entries read per response: about 10 ms over all steps. */
const ENTRIES_MAX = 1024;

/** Cells and entries per step, as multiples of `answerStepMax`. A cell costs less than a row, and an entry costs more. */
const CELLS_SHARE = 4;
const ENTRIES_SHARE = 0.5;

const NOTHING: Pick<SketchFound, "missing" | "drops"> = { missing: new Context(), drops: new Context() };

/** Throws `malformed` if the frame is not a valid sketch. */
export function* sketchAnswerSteps(
  store: Store,
  sketches: Sketches,
  request: RepairRequest,
  frame: Uint8Array,
  options: Pick<AnswerOptions, "answerStepMax" | "stepRangesMax">,
): Steps<RepairAnswer> {
  const { answerStepMax: stepMax } = options;
  const theirs = readSketch(frame, { key: sketches.key, cellsMax: REQUEST_CELLS_MAX });
  // A small sketch is handled without yielding. A write during a pause would cost the initiator another request.
  const isSlow = theirs.cells > CELLS_SHARE * stepMax && areFragmented(store.context, request.seen, options);
  if (isSlow) yield;
  // Context, summary and sketch must form one consistent snapshot.
  const seen = store.context.clone();
  const summary = store.summary();
  const ours = sketches.isReady ? sketches.take(theirs.cells) : undefined;
  if (isSlow) yield;
  const base = baseResponse(request, withinFrame(relativeTo(request.seen, seen)), summary);
  if (ours === undefined) return { ...base, ...found({ ...NOTHING, result: "not-ready" }) };
  if (isSlow) yield;
  const peeling = ours.subtract(theirs).decoding({ dotsMax: theirs.cells });
  let peeled = peeling.step(CELLS_SHARE * stepMax);
  for (; peeled === undefined; peeled = peeling.step(CELLS_SHARE * stepMax)) yield;
  if (!peeled.ok) return { ...base, ...found({ ...NOTHING, result: "undecodable" }) };
  const isLong = peeled.mine.length + peeled.theirs.length > 2 * stepMax;
  if (isLong) yield;
  const names = namesOf(seen);
  const drops = Context.of(dotsOfPairs(peeled.theirs, names).filter((dot) => seen.has(dot)));
  if (isLong) yield;
  const dots = dotsOfPairs(peeled.mine, names);
  const entries: WireEntry[] = [];
  const missing = yield* readEntries(store, dots, Math.min(request.bytesMax, STEP_BYTES), Math.max(1, ENTRIES_SHARE * stepMax), entries);
  const hasChanged = !sameSummary(base.summary, store.summary());
  return { ...base, ...found({ result: "decoded", missing, drops }, hasChanged), entries };
}

function baseResponse({ exchange }: RepairRequest, context: RelativeContext, summary: Summary) {
  return { kind: "repair-answer" as const, exchange, entries: [], covered: new Context(), namesDeletions: false, context, summary };
}

function found(sketch: SketchFound, hasChanged = false): { readonly more: boolean; readonly found: SketchFound } {
  return { more: sketch.result !== "decoded" || !sketch.missing.isEmpty || hasChanged, found: sketch };
}

/** Reads as many entries as fit, and returns the remaining dots. */
function* readEntries(store: Store, dots: readonly Dot[], bytesMax: number, stepMax: number, into: WireEntry[]): Steps<Context> {
  const keys = new Set<EntryKey>();
  let bytes = 0;
  let sent = 0;
  for (; sent < dots.length && bytes < bytesMax && keys.size < ENTRIES_MAX; sent++) {
    if (sent > 0 && sent % stepMax === 0) yield;
    const { incarnation, counter } = dots[sent]!;
    const row = store.reader.get(indexAt(incarnation, counter));
    if (row === undefined || keys.has(keyOfRow(row))) continue;
    const entry = store.wireEntry(keyOfRow(row), []);
    keys.add(entry.key);
    into.push(entry);
    bytes += entry.key.length + entry.record.length;
  }
  return Context.of(dots.slice(sent));
}
