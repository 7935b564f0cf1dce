/** The adapter that a storage engine provides to the contract tests, and their helpers. */
import type { ExecutionContext } from "ava";
import { ConcordError, type ErrorCode } from "../../lib/core/errors.ts";
import type { Storage, StorageChange, StorageKey } from "../../lib/core/ports.ts";
import type { FullDiskReport } from "./full-disk.ts";

export interface StorageEngine {
  readonly name: string;
  /** Opens an empty storage. Its files are removed when the test ends. */
  open(t: ExecutionContext): Promise<OpenedStorage>;
  /** Fills a small disk using `fill`, and states the error expected from that kind of disk. */
  fillDisk(t: ExecutionContext): Promise<{ readonly report: FullDiskReport; readonly code: ErrorCode }>;
  /** Declares the test of `fillDisk`, if that needs something of the machine. */
  readonly testFullDisk?: (title: string, run: (t: ExecutionContext) => Promise<void>) => void;
  /** The number of model-check runs. A disk engine needs a low number, because each step waits for the disk. */
  readonly modelRuns: number;
}

export interface OpenedStorage {
  readonly storage: Storage;
  /** Corrupts a stored record without the engine's knowledge. The result replaces `storage`. */
  tamper(key: StorageKey, change: (record: Buffer) => Buffer): Promise<Storage>;
  /** Closes and reopens the storage. Absent for engines that do not persist. */
  readonly reopen?: () => Promise<Storage>;
}

export type Row = readonly [StorageKey, string];

export const bytes = (text: string): Buffer => Buffer.from(text, "latin1");
export const put = (key: StorageKey, value: string): StorageChange => ({ key, value: bytes(value) });
export const remove = (key: StorageKey): StorageChange => ({ key, value: undefined });
export const text = (value: Uint8Array | undefined): string | undefined =>
  value === undefined ? undefined : Buffer.from(value).toString("latin1");
export const rowsOf = (storage: Storage, from: StorageKey, to: StorageKey, limit = 1_000): Row[] =>
  storage.range(from, to, limit).rows.map(({ key, value }) => [key, text(value) ?? ""]);

export function codeOf(action: () => unknown): ErrorCode | undefined {
  try {
    action();
  } catch (error) {
    if (error instanceof ConcordError) return error.code;
    throw error;
  }
  return undefined;
}

export const rejection = async (promise: Promise<unknown>): Promise<{ readonly code?: string; readonly message: string }> =>
  promise.then(
    () => ({ message: "it did not reject" }),
    (error: unknown) => error as ConcordError,
  );
