/**
 * The changed keys that still have to be published to external stores, in the order of their changes.
 *
 * While the broker is down, they are saved to a file in the data folder about once a second, so that they survive a restart. If there are
 * too many, only the overflow is recorded, and all keys are published.
 */
import { appendFileSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

const PENDING_FILE = "concord-mqtt-waiting";

/** About 10 MB. */
const KEYS_MAX = 100_000;

const FILE_MODE = 0o600;

/** Marks an overflow in the file. No real key is empty. */
const ALL = "";

export class PendingKeys {
  readonly #path: string | undefined;
  /** The time at which each key became pending. */
  readonly #keys = new Map<string, number>();
  readonly #unsaved = new Set<string>();
  /** The keys in the file. Some may no longer be pending. */
  readonly #saved = new Set<string>();
  /** The queue overflowed, so every stored key must be published. */
  needsAll = false;

  /** Without a `folder`, the keys are only kept in memory. */
  constructor(folder: string | undefined, nowMs: number) {
    this.#path = folder === undefined ? undefined : join(folder, PENDING_FILE);
    for (const key of readKeys(this.#path)) {
      this.#saved.add(key);
      if (key === ALL) this.needsAll = true;
      else this.#keys.set(key, nowMs);
    }
  }

  get size(): number {
    return this.#keys.size;
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  /** If `isStandby` is true, another node publishes, so the oldest key may be dropped on overflow. */
  add(key: string, nowMs: number, isStandby: boolean): void {
    this.#keys.delete(key);
    this.#keys.set(key, nowMs);
    if (!this.needsAll && !this.#saved.has(key)) this.#unsaved.add(key);
    if (this.#keys.size <= KEYS_MAX) return;
    if (isStandby) return this.delete(this.#keys.keys().next().value!);
    this.#keys.clear();
    this.#unsaved.clear();
    this.#unsaved.add(ALL);
    this.needsAll = true;
  }

  delete(key: string): void {
    this.#keys.delete(key);
    this.#unsaved.delete(key);
  }

  /** Removes and returns the oldest keys that `mayTake` allows. */
  take(keysMax: number, mayTake: (key: string) => boolean): string[] {
    const taken: string[] = [];
    for (const key of this.#keys.keys()) {
      if (taken.length >= keysMax) break;
      if (mayTake(key)) taken.push(key);
    }
    for (const key of taken) this.delete(key);
    return taken;
  }

  /** Drops the keys that became pending at or before `untilMs`. */
  expire(untilMs: number): void {
    for (const [key, sinceMs] of this.#keys) {
      if (sinceMs > untilMs) return;
      this.delete(key);
    }
  }

  /** Call while the broker is down, and at shutdown. Throws if the file cannot be written. */
  save(): void {
    if (this.#path === undefined || this.#unsaved.size === 0) return;
    const lines = [...this.#unsaved].map((key) => `${JSON.stringify(key)}\n`);
    appendFileSync(this.#path, lines.join(""), { mode: FILE_MODE });
    for (const key of this.#unsaved) this.#saved.add(key);
    this.#unsaved.clear();
  }

  /** Removes the file; call when nothing is pending. Throws if that fails. */
  removeFile(): void {
    if (this.#saved.size === 0 || this.#path === undefined) return;
    rmSync(this.#path, { force: true });
    this.#saved.clear();
  }
}

function readKeys(path: string | undefined): string[] {
  let text = "";
  try {
    text = path === undefined ? "" : readFileSync(path, "utf8");
  } catch {
    // Usually the file does not exist.
  }
  return text.split("\n").flatMap((line) => {
    try {
      const key: unknown = JSON.parse(line);
      return typeof key === "string" ? [key] : [];
    } catch {
      // A crash may have truncated the last line.
      return [];
    }
  });
}
