/** The messages between the main thread and a Lua worker, and the size limit that both sides apply to them. */
import { ELEMENT_BYTES } from "../reply.ts";

/** A Redis reply. Strings are binary, one character for each byte (latin1). */
export type Value = null | number | string | { readonly ok: string } | { readonly err: string } | readonly Value[];

export type Words = readonly string[];

/** `compile` checks the syntax, and returns the code that `run` needs. The worker asks for a job's text only if it lacks it. */
export type Job = readonly [kind: "compile"] | readonly [kind: "run", sha1: string, keys: Words, args: Words];

/**
 * - `call`: the last of the commands waits for its reply.
 * - `text`: asks for the source to compile, or for the code to run.
 * - `done`: `value` is the job's result.
 * - `aborted`: `value` names the limit that was exceeded. The worker must not be used again.
 *
 * `commands` run first, in order. `usedMs` is the time that the worker has run since it received its last message.
 */
export type WorkerMessage = readonly [kind: "call" | "text" | "done" | "aborted", usedMs: number, commands: readonly Words[], value: Value];

/** Answers a call after an earlier command has failed. No command has this reply, because a status has no line break. */
export const FAILED_EARLIER = "\n";

/** The size limit of a message: twice the largest value that a node can store. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;

export function sizeOf(value: Value): number {
  if (typeof value === "string") return ELEMENT_BYTES + value.length;
  if (typeof value !== "object" || value === null) return ELEMENT_BYTES;
  if ("ok" in value) return sizeOf(value.ok);
  if ("err" in value) return sizeOf(value.err);
  return value.reduce<number>((sum, element) => sum + sizeOf(element), ELEMENT_BYTES);
}
