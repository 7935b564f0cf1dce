/**
 * Everything that a node may use of the world outside: a clock, chance, a storage, a log, and the way to its peers (wire/transport.ts).
 * They are handed in, and there is no other way out.
 *
 * The simulator hands in its own, made from one number, so that a run can be repeated exactly. That works only if nothing uses Date,
 * Math.random, a timer or a socket directly; test/tidy.test.ts refuses those names. (A hash table draws its own seed, on which no result depends.)
 */
/** One reading of the clock. */
export interface Now {
  /**
   * Milliseconds since 1970, for stamps and expiry. A machine's own clock may be wrong, and may be set; what a node gets is the time that all nodes
   * share (cluster-time.ts).
   */
  readonly wallMs: number;
  /** Milliseconds since some start; never runs backwards. For timeouts and intervals. */
  readonly monotonicMs: number;
}

export interface Clock {
  now(): Now;
}

/** What a machine knows of the time since it was started; a process that starts again meanwhile finds the same count. */
export interface BootReading {
  /** Another after each start of the machine; undefined where the system does not tell. */
  readonly id: string | undefined;
  /** With the time that the machine has slept. */
  readonly uptimeMs: number;
  /** Without it: the monotonic clock of the whole machine. */
  readonly countedMs: number;
}

/** Randomness: incarnations and jitter. Not for secrets. */
export interface Random {
  /** An unsigned 32-bit integer, uniform. */
  uint32(): number;
}

/**
 * A storage key: one character a byte (char codes 0–255), 1 to 1,900 of them, compared byte by byte, which for such strings is
 * what `<` does. A string because a Map cannot be keyed by bytes; bytes because every engine then has the same order.
 */
export type StorageKey = string;

/** One change in a batch: `value` undefined removes the key. Whoever hands a value over does not modify it afterwards. */
export interface StorageChange {
  readonly key: StorageKey;
  readonly value: Uint8Array | undefined;
}

/** The changes of one batch: a list, or what is told one by one as a list is (row-pack.ts). */
export interface StorageBatch extends Iterable<StorageChange> {
  readonly length: number;
}

export interface StoragePage {
  /** In key order. The values may be views of the engine's memory: valid until the next await, not to be modified. */
  readonly rows: readonly { readonly key: StorageKey; readonly value: Uint8Array }[];
  /** True when the range holds more keys after the last row. */
  readonly more: boolean;
}

export interface StorageCount {
  readonly count: number;
  readonly next: StorageKey | undefined;
}

export interface StorageReader {
  /** The durable value, or undefined; not to be modified, valid for as long as it is held. Throws ConcordError `damaged` when its checksum does not match. */
  get(key: StorageKey): Uint8Array | undefined;
  /** Keys k with `from <= k < to`, in order, `limit` of them at most. Throws `damaged` as `get` does. */
  range(from: StorageKey, to: StorageKey, limit: number): StoragePage;
}

/**
 * An ordered map of byte strings. Reads are synchronous and see only durable batches. A batch is atomic: after a crash all of it is
 * there or none. `write` resolves when the batch is durable; until it does, reads do not show it. It rejects with ConcordError
 * `disk-full` or `storage-failed`, and from then on the engine refuses every write: what the batch left behind is decided by the next open.
 */
export interface Storage extends StorageReader {
  /** As `range`, from the end: the last of the keys first. Undefined where nobody lists backwards. */
  rangeBack?(from: StorageKey, to: StorageKey, limit: number): StoragePage;
  /**
   * How many keys a first part of the range holds, some `limit` of them, and where the next part begins. It does not look at values. Undefined where that is no
   * quicker than `range`.
   */
  count?(from: StorageKey, to: StorageKey, limit: number): StorageCount;
  write(batch: StorageBatch): Promise<void>;
  /** Waits for writes under way, then releases the folder. Idempotent. */
  close(): Promise<void>;
}

export type LogLevel = "debug" | "info" | "warn" | "error";

/** One line for a person. Fields are for machines and carry no secrets. */
export interface Log {
  write(level: LogLevel, line: string, fields?: Readonly<Record<string, string | number | boolean>>): void;
}
