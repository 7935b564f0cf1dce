/**
 * Reads and writes the summary rows of a store (rows.ts). One write needs its key's summary four times, and once more for each further
 * member. So the last summary stays decoded, and is written when another key or the end of the batch follows.
 */
import type { EntryKey } from "../data/layout.ts";
import { DamagedRecordError } from "../rows/damaged.ts";
import type { Overlay } from "../rows/overlay.ts";
import { decodeSummary, encodeSummary, SUMMARY, type Summary } from "./rows.ts";

export class Summaries {
  readonly #overlay: Overlay;
  #key: EntryKey | undefined;
  #summary: Summary | undefined;
  #isChanged = false;

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  /** The result is shared, and must not be modified. Throws `damaged`. */
  get(key: EntryKey): Summary | undefined {
    if (key === this.#key) return this.#summary;
    this.flush();
    const row = this.#overlay.get(SUMMARY + key);
    this.#summary = row && decodeSummary(row);
    this.#key = key;
    return this.#summary;
  }

  tryGet(key: EntryKey): Summary | "damaged" | undefined {
    try {
      return this.get(key);
    } catch (error) {
      if (error instanceof DamagedRecordError) return "damaged";
      throw error;
    }
  }

  set(key: EntryKey, summary: Summary): void {
    if (key !== this.#key) this.flush();
    this.#key = key;
    this.#summary = summary.writers.size === 0 && !summary.isClearing ? undefined : summary;
    this.#isChanged = true;
  }

  /** Call this before the rows are taken or changed directly. */
  flush(): void {
    if (this.#isChanged) this.#overlay.set(SUMMARY + this.#key!, this.#summary && encodeSummary(this.#summary));
    this.#key = undefined;
    this.#isChanged = false;
  }
}
