/**
 * The ports through which a node reaches the outside world: clock, randomness, storage, log and transport (lib/core/wire/transport.ts). All
 * of them are injected.
 *
 * The simulator injects its own, derived from one seed, so that a run is exactly reproducible. Core code must therefore not use Date,
 * Math.random, timers or sockets directly; a test enforces this. (Hash tables pick their own seeds, but no result depends on them.)
 */
/** One reading of the clock. */
export interface Now {
  /**
   * Milliseconds since 1970, for timestamps and expiry. This is cluster time (lib/core/time/cluster-time.ts), because a machine's own clock
   * may be wrong or may jump.
   */
  readonly wallMs: number;
  /** Milliseconds since an arbitrary start; never runs backwards. For timeouts and intervals. */
  readonly monotonicMs: number;
}

export interface Clock {
  now(): Now;
}

/** Clocks that count from the machine's boot, and so continue across process restarts. */
export interface BootReading {
  /** Changes with each boot; undefined if the operating system does not provide it. */
  readonly id: string | undefined;
  /** Includes the time that the machine was suspended. */
  readonly uptimeMs: number;
  /** The system-wide monotonic clock, which excludes that time. */
  readonly countedMs: number;
}

/** Randomness: incarnations and jitter. Not for secrets. */
export interface Random {
  /** An unsigned 32-bit integer, uniform. */
  uint32(): number;
}

/**
 * A storage key: a string of 1 to 1,900 characters, each representing one byte (char codes 0–255), so `<` compares bytewise. It is a string
 * because a Map cannot be keyed by bytes. Bytewise order makes all engines sort alike.
 */
export type StorageKey = string;

/** One change in a batch. An undefined `value` removes the key. The caller must not modify the value afterwards. */
export interface StorageChange {
  readonly key: StorageKey;
  readonly value: Uint8Array | undefined;
}

/** The changes of one batch: an array, or any iterable with a length, such as a RowPack. */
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
  /** The durable value, or undefined. It stays valid and must not be modified. Throws `damaged` if its checksum does not match. */
  get(key: StorageKey): Uint8Array | undefined;
  /** Up to `limit` keys k with `from <= k < to`, in order. Throws `damaged` as `get` does. */
  range(from: StorageKey, to: StorageKey, limit: number): StoragePage;
}

/**
 * An ordered map of byte strings. Reads are synchronous and see only durable batches. A batch is atomic, also across a crash. `write`
 * resolves when the batch is durable. It rejects with `disk-full` or `storage-failed`, and the engine then rejects all further writes.
 * Whether the failed batch was stored is known only after reopening.
 */
export interface Storage extends StorageReader {
  /** Like `range`, in reverse order. Optional: only reverse listings need it. */
  rangeBack?(from: StorageKey, to: StorageKey, limit: number): StoragePage;
  /**
   * Counts about `limit` keys from the start of the range, without reading values, and returns where to continue. An engine omits this if
   * it is no faster than `range`. An engine that knows a count without passing the keys may go far beyond `limit`, but not beyond `max`.
   */
  count?(from: StorageKey, to: StorageKey, limit: number, max?: number): StorageCount;
  write(batch: StorageBatch): Promise<void>;
  /** Waits for pending writes, then releases the folder. Idempotent. */
  close(): Promise<void>;
}

export type LogLevel = "debug" | "info" | "warn" | "error";

/** `line` is for people. `fields` are for machines and must not contain secrets. */
export interface Log {
  write(level: LogLevel, line: string, fields?: Readonly<Record<string, string | number | boolean>>): void;
}
