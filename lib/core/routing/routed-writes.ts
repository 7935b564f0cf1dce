/** Sends the operations of a write to the sources of their keys. A write is repeated only after an answer that it was not applied. */
import { ConcordError, type ErrorCode } from "../errors.ts";
import type { KvReceipt } from "../interface/kv.ts";
import type { KeyOperation } from "../interface/operation.ts";
import type { RemoteWriteOptions, Source } from "../interface/remote.ts";
import type { Requester } from "../interface/requester.ts";
import { KeyQueue } from "../key-queue.ts";
import { BulkWrite, withStored } from "./bulk-write.ts";
import type { Sources } from "./sources.ts";
import { followMoves, gather, spread, throwIfFailed, type Parts } from "./spread.ts";

export interface RoutedWriteOptions extends RemoteWriteOptions {
  readonly client: Requester;
  /** The operations do not depend on each other: they may mix agreed keys with others, and exceed what a source accepts in one call. */
  readonly isLoose?: boolean | undefined;
}

type Operations = readonly KeyOperation[];

/** A write with a condition is atomic as a whole. Any other is atomic within each source. */
export function writeRouted(sources: Sources, operations: Operations, options: RoutedWriteOptions): Promise<KvReceipt> {
  const isAtomic = operations.length <= 1 || operations.some(({ condition }) => condition !== undefined);
  return isAtomic ? writeAtomically(sources, operations, options) : writeSplit(sources, operations, options);
}

function writeAtomically(sources: Sources, operations: Operations, options: RemoteWriteOptions): Promise<KvReceipt> {
  const keys = operations.map(({ key }) => key);
  return followMoves(async () => sources.ofAll(keys).write(operations, options));
}

async function writeSplit(sources: Sources, operations: Operations, options: RoutedWriteOptions): Promise<KvReceipt> {
  const { isLoose = false, withValues = false } = options;
  const bulk = new BulkWrite();
  const sent = await spread(sources, operations, { isLoose, bytesOf }, (source, some) =>
    bulk.add(some.length, options.copies, (copies) => source.write(some, { ...options, copies })),
  );
  throwIfFailed(sent, "write");
  if (bulk.shortfall !== undefined)
    throw sent.done.length === 1 ? bulk.shortfall : withStored(bulk.shortfall, bulk.stored, `all ${bulk.stored} operations are stored`);
  // Only a shortfall leaves a part without its receipt.
  const parts = sent as Parts<KvReceipt>;
  if (parts.done.length === 1) return parts.done[0]!.result;
  return {
    changed: gather(parts, ({ changed }) => changed),
    tokens: gather(parts, ({ tokens }) => tokens),
    tags: gather(parts, ({ tags }) => tags),
    collections: gather(parts, ({ collections = [] }) => collections),
    values: withValues ? gather(parts, ({ values = [] }) => values) : undefined,
    copies: bulk.copies,
  };
}

function bytesOf(operation: KeyOperation): number {
  return Buffer.byteLength(operation.key) + (operation.kind === "put" ? operation.value.length : 0);
}

/** For each operation: its error, or undefined if it was stored. */
export type Rejections = (ConcordError | undefined)[];

/** A single operation has caused the error, so the others of its call can still be stored. */
const OF_ONE_OPERATION: ReadonlySet<ErrorCode> = new Set(["invalid", "malformed", "too-large", "condition-failed"]);

/** Well below what a node's inbox holds. */
const SINGLE_WRITES_MAX = 1_024;

/** Stores or rejects each operation separately. They are sent together while that succeeds, because that takes half the time. */
export async function writeEach(sources: Sources, operations: Operations, options: RemoteWriteOptions): Promise<Rejections> {
  const send = async (source: Source, some: Operations): Promise<Rejections> =>
    hasDistinctKeys(some) && (await tryTogether(source, some, options)) ? some.map(() => undefined) : writeSingly(sources, some, options);
  const parts = await spread(sources, operations, { isLoose: true, bytesOf }, send);
  const rejections = gather(parts, (some) => some);
  for (const { positions, error } of parts.failed) for (const at of positions) rejections[at] = asRejection(error);
  return rejections;
}

function hasDistinctKeys(operations: Operations): boolean {
  return new Set(operations.map(({ key }) => key)).size === operations.length;
}

/** Resolves with false if one of the operations is rejected. */
async function tryTogether(source: Source, operations: Operations, options: RemoteWriteOptions): Promise<boolean> {
  try {
    await source.write(operations, options);
    return true;
  } catch (error) {
    if (error instanceof ConcordError && OF_ONE_OPERATION.has(error.code)) return false;
    throw error;
  }
}

async function writeSingly(sources: Sources, operations: Operations, options: RemoteWriteOptions): Promise<Rejections> {
  const queue = new KeyQueue();
  const write = (operation: KeyOperation): Promise<ConcordError | undefined> =>
    queue.run([operation.key], () => writeAtomically(sources, [operation], options).then(() => undefined, asRejection));
  const rejections: Rejections = [];
  for (let at = 0; at < operations.length; at += SINGLE_WRITES_MAX)
    rejections.push(...(await Promise.all(operations.slice(at, at + SINGLE_WRITES_MAX).map(write))));
  return rejections;
}

/** Rethrows an unexpected error. */
function asRejection(error: unknown): ConcordError {
  if (error instanceof ConcordError) return error;
  throw error;
}
