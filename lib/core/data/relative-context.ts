/**
 * Delta encoding of a context (context.ts) in a repair response: only its difference from the `seen` context of the request is sent.
 *
 * After an hour apart, two nodes differ in one or two ranges, however large their contexts are. The whole context is sent only if it is
 * shorter than the difference.
 */
import { Context } from "./context.ts";

export interface RelativeContext {
  /** The base of `gained` and `lacked`: the initiator's `seen`, or the empty context. */
  readonly from: "seen" | "nothing";
  /** Dots of the context that are not in `from`. */
  readonly gained: Context;
  /** Dots of `from` that are not in the context. */
  readonly lacked: Context;
}

/**
 * The limit on exceptions in either part, about 200 kB. A context that differs more is sent whole. The receiver holds both parts and the
 * reconstructed context, so without this limit a 4 MB frame could take 100 MB of memory.
 */
export const RELATIVE_EXCEPTIONS_MAX = 65_536;

/**
 * Returns a copy, because a step's outputs are sent only after later steps of the same batch. `known`: `context` minus `seen`, if already
 * computed. It becomes part of the result and must not be modified afterwards.
 */
export function relativeTo(seen: Context, context: Context, known?: Context): RelativeContext {
  if (seen.isEmpty) return wholeContext(context);
  const gained = known ?? context.minus(seen, RELATIVE_EXCEPTIONS_MAX);
  const lacked = seen.minus(context, RELATIVE_EXCEPTIONS_MAX);
  const isSmaller = contextBytes(gained) + contextBytes(lacked) < contextBytes(context);
  return isSmaller && fits(gained) && fits(lacked) ? { from: "seen", gained, lacked } : wholeContext(context);
}

/**
 * Encodes a lower bound of the context, with at most `exceptionsMax` exceptions among the new dots. `gained` is like `known` in
 * `relativeTo`.
 */
export function boundRelativeTo(seen: Context, context: Context, exceptionsMax: number, gained: Context): RelativeContext {
  const lacked = seen.minus(context, RELATIVE_EXCEPTIONS_MAX);
  if (!fits(lacked)) return wholeContext(context.lowerBound(exceptionsMax));
  return { from: "seen", gained: gained.lowerBound(exceptionsMax), lacked };
}

function fits({ exceptionCount }: Context): boolean {
  return exceptionCount <= RELATIVE_EXCEPTIONS_MAX;
}

export function wholeContext(context: Context): RelativeContext {
  return { from: "nothing", gained: context.clone(), lacked: new Context() };
}

/** Reconstructs the context from the `seen` of the request. */
export function absoluteOf({ from, gained, lacked }: RelativeContext, seen: Context): Context {
  if (from === "nothing") return gained;
  const context = seen.minus(lacked);
  context.join(gained);
  return context;
}

/** The approximate encoded size. */
export function contextBytes(context: Context): number {
  return INCARNATION_BYTES * context.incarnationCount + RANGE_BYTES * context.rangeCount;
}

/** Eight bytes, and the number of ranges. */
const INCARNATION_BYTES = 9;

/** A gap and a length, both usually small. */
const RANGE_BYTES = 3;
