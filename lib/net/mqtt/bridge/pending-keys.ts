/**
 * The keys whose changes other stores have still to hear of, in the order in which they changed.
 *
 * While the broker is away they are written to a file of the data folder about once a second, so that a restart forgets none. With more keys than there is room
 * for, only that is remembered, and everything is published.
 */
import { appendFileSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

export const WAITING_FILE = "concord-mqtt-waiting";

/** Some 10 MB. */
const KEYS_MAX = 100_000;

const FILE_MODE = 0o600;

/** Stands in the file for all keys; no key is empty. */
const ALL = "";

export class WaitingKeys {
  readonly #path: string | undefined;
  /** Since when each has waited. */
  readonly #keys = new Map<string, number>();
  readonly #unsaved = new Set<string>();
  /** They stand in the file, and perhaps wait no longer. */
  readonly #saved = new Set<string>();
  /** There were too many: all that is stored is to be published. */
  needsAll = false;

  /** `folder`: undefined keeps them in memory. */
  constructor(folder: string | undefined, nowMs: number) {
    this.#path = folder === undefined ? undefined : join(folder, WAITING_FILE);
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

  /** `othersWait`: another node publishes, so that the oldest may be dropped when there are too many. */
  add(key: string, nowMs: number, othersWait: boolean): void {
    this.#keys.delete(key);
    this.#keys.set(key, nowMs);
    if (!this.needsAll && !this.#saved.has(key)) this.#unsaved.add(key);
    if (this.#keys.size <= KEYS_MAX) return;
    if (othersWait) return this.delete(this.#keys.keys().next().value!);
    this.#keys.clear();
    this.#unsaved.clear();
    this.#unsaved.add(ALL);
    this.needsAll = true;
  }

  delete(key: string): void {
    this.#keys.delete(key);
    this.#unsaved.delete(key);
  }

  /** Takes out the oldest ones that may be taken now. */
  take(keysMax: number, mayTake: (key: string) => boolean): string[] {
    const taken: string[] = [];
    for (const key of this.#keys.keys()) {
      if (taken.length >= keysMax) break;
      if (mayTake(key)) taken.push(key);
    }
    for (const key of taken) this.delete(key);
    return taken;
  }

  /** Drops those that have waited since before then. */
  expire(untilMs: number): void {
    for (const [key, sinceMs] of this.#keys) {
      if (sinceMs > untilMs) return;
      this.delete(key);
    }
  }

  /** The broker is away, or this node stops. Throws when the file cannot be written. */
  save(): void {
    if (this.#path === undefined || this.#unsaved.size === 0) return;
    const lines = [...this.#unsaved].map((key) => `${JSON.stringify(key)}\n`);
    appendFileSync(this.#path, lines.join(""), { mode: FILE_MODE });
    for (const key of this.#unsaved) this.#saved.add(key);
    this.#unsaved.clear();
  }

  /** Nothing waits any more. Throws when the file cannot be removed. */
  forget(): void {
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
    // The usual case.
  }
  return text.split("\n").flatMap((line) => {
    try {
      const key: unknown = JSON.parse(line);
      return typeof key === "string" ? [key] : [];
    } catch {
      // The last line may have been cut short.
      return [];
    }
  });
}
