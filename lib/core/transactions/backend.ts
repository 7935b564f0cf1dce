/** What transactions need from a store: a read, and a write on condition that the keys are unchanged. */
import { ConcordError } from "../errors.ts";
import type { KvValue } from "../interface/kv.ts";
import type { KeyOperation, LocalKv } from "../interface/operation.ts";
import type { MaybePromise, RemoteWriteOptions } from "../interface/remote.ts";
import type { Reserve } from "../interface/reserve.ts";
import type { Draft, KeyAccess, Snapshot } from "./draft.ts";
import type { DraftOptions } from "./drafted-key.ts";
import { ReadSet } from "./read-set.ts";

export interface Conflict {
  /** The values that the commit found. The loser then needs no read, and so gets ahead of the winner's next transaction. */
  readonly current?: Snapshot | undefined;
}

export interface Backend extends DraftOptions {
  read(keys: readonly string[]): MaybePromise<Snapshot>;
  /** Stores the draft's writes atomically, unless a key that it read has changed. */
  commit(draft: Draft, reads?: ReadSet): Promise<Conflict | undefined>;
  /** For a store whose keys can change between two calls of `get`. */
  readonly openReadSet?: (pinned: ReadonlySet<string>) => ReadSet;
  /** Without it, a retry holds back no other writer. */
  readonly reserve?: Reserve | undefined;
  readonly hasSpace?: LocalKv["hasSpace"];
  /** Called when a transaction starts. The result says whether it gets another attempt after this many conflicts. */
  retryLimit(): (conflicts: number) => boolean;
}

/** On this node a third attempt is rare: the second has read other keys, met a sweep, or outlasted its reservation. */
const LOCAL_ATTEMPTS_MAX = 16;

/** Writers on other nodes cannot be held back, so a transaction may lose to them many times. */
const REMOTE_MS_MAX = 5_000;

/** A slow script may use up that time in one attempt. */
const REMOTE_ATTEMPTS_MIN = 3;

/** For keys that can be read at once: those of this node, or those in the draft of an enclosing transaction. */
export function localBackend(keys: KeyAccess, options: DraftOptions): Backend {
  const { nowMs, random, policyOf, pause, storesWholeValues, mayHideExpired } = options;
  const get = (key: string): KvValue | undefined => keys.get(key);
  return {
    nowMs,
    random,
    policyOf,
    pause,
    storesWholeValues,
    mayHideExpired,
    get,
    read: (names) => snapshotOf(names, names.map(get)),
    commit: (draft) => commitTo(keys, draft),
    retryLimit: () => (conflicts) => conflicts < LOCAL_ATTEMPTS_MAX,
  };
}

export function nodeBackend(kv: LocalKv, options: DraftOptions, reserve: Reserve | undefined): Backend {
  const keys: KeyAccess = { get: (key) => kv.get(key), write: kv.apply };
  return {
    ...localBackend(keys, options),
    commit: (draft, reads) => commitTo({ write: (operations) => kv.apply(operations, { precondition: reads?.areListingsCurrent }) }, draft),
    reserve,
    hasSpace: kv.hasSpace,
    mayHideExpired: kv.mayHideExpired,
    openReadSet: (pinned) => new ReadSet(kv, options.nowMs, pinned),
  };
}

export function remoteRetryLimit(monotonicMs: () => number): Backend["retryLimit"] {
  return () => {
    const untilMs = monotonicMs() + REMOTE_MS_MAX;
    return (conflicts) => conflicts < REMOTE_ATTEMPTS_MIN || monotonicMs() < untilMs;
  };
}

export function snapshotOf(keys: readonly string[], values: readonly (KvValue | undefined)[]): Snapshot {
  return new Map(keys.map((key, at) => [key, values[at]]));
}

interface Writer {
  write(operations: readonly KeyOperation[], options?: RemoteWriteOptions): Promise<unknown>;
}

/** Commits a draft as one write, which has a condition for every key that the draft has read. */
export async function commitTo(writer: Writer, draft: Draft): Promise<Conflict | undefined> {
  const operations = draft.conditionalWrites();
  let current: Snapshot | undefined;
  const onConflict = (values: readonly (KvValue | undefined)[]): void => {
    current = snapshotOf(
      operations.map(({ key }) => key),
      values,
    );
  };
  return (await wasWritten(writer, operations, { onConflict })) ? undefined : { current };
}

/** Resolves with false if a condition was not met. */
export async function wasWritten(writer: Writer, operations: readonly KeyOperation[], options?: RemoteWriteOptions): Promise<boolean> {
  try {
    await writer.write(operations, options);
    return true;
  } catch (error) {
    if (error instanceof ConcordError && error.code === "condition-failed") return false;
    throw error;
  }
}
