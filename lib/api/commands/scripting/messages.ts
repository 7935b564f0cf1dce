/** The messages between the main thread and a Lua worker, and the size limit that both sides apply to them. */
import type { MessagePort } from "node:worker_threads";
import { ELEMENT_BYTES } from "../reply.ts";

/** A Redis reply. Strings are binary, one character for each byte (latin1): they are much cheaper to send between threads than Buffers. */
export type Value = null | number | string | { readonly ok: string } | { readonly err: string } | readonly Value[];

/** Checks the syntax, and returns the code that `run` takes. */
export interface CompileJob {
  readonly kind: "compile";
  readonly source: string;
}

export interface RunJob {
  readonly kind: "run";
  readonly code: string;
  readonly keys: readonly string[];
  readonly args: readonly string[];
}

export type Job = CompileJob | RunJob;

export type WorkerMessage =
  | { readonly kind: "ready" }
  | { readonly kind: "call"; readonly words: readonly string[] }
  | { readonly kind: "done"; readonly value: Value }
  /** A limit was exceeded. The worker must not be used again. */
  | { readonly kind: "aborted"; readonly reason: string };

/** `usedMs` is the time that the worker has run since it received its last message. */
export type TimedMessage = WorkerMessage & { readonly usedMs: number };

/** `signal` is 1 while the worker has work. After each message it blocks until the main thread has put its answer into `port` and set it. */
export interface WorkerData {
  readonly port: MessagePort;
  readonly signal: Int32Array;
}

/** The size limit of a message: twice the largest value that a node can store. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;

export function sizeOf(value: Value): number {
  if (typeof value === "string") return ELEMENT_BYTES + value.length;
  if (typeof value !== "object" || value === null) return ELEMENT_BYTES;
  if ("ok" in value) return sizeOf(value.ok);
  if ("err" in value) return sizeOf(value.err);
  return value.reduce<number>((sum, element) => sum + sizeOf(element), ELEMENT_BYTES);
}
