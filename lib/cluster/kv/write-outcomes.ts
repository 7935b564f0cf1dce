/**
 * The node's loop rejects a write with the reason why it gave up. Clients need the outcome instead, because `stopping`, `overloaded`,
 * `disk-full` and `storage-failed` promise them that nothing was written.
 */
import { ConcordError } from "../../core/errors.ts";
import { toKeyOperation, type LocalKv } from "../../core/interface/operation.ts";
import type { Node } from "../node/node.ts";

export function withWriteOutcomes<T extends LocalKv>(kv: T, node: Pick<Node, "stopped">): T {
  const rejectWithOutcome = (error: unknown): never => {
    throw error instanceof ConcordError ? outcomeOf(error, node.stopped) : error;
  };
  // A node that has already stopped refuses a write before it begins.
  const apply: LocalKv["apply"] = (operations, options) =>
    node.stopped === undefined ? kv.apply(operations, options).catch(rejectWithOutcome) : kv.apply(operations, options);
  return { ...kv, apply, write: async (operations, options) => apply(operations.map(toKeyOperation), options) };
}

function outcomeOf(error: ConcordError, stopped: Error | undefined): ConcordError {
  const { code, message, tokens, stored } = error;
  if (code === "stopping" || code === "overloaded")
    return stored === 0 ? error : new ConcordError("too-few-copies", message, { cause: error, tokens, stored });
  // A failed sync may have stored the batch, and a write that waited for its copies is durable.
  const isFailure = message === stopped?.message;
  return isFailure ? new ConcordError("unknown-outcome", `the write may or may not be stored: ${message}`, { cause: error }) : error;
}
