/** What a backup holds, as far as its pieces show without a restore. */
import { keyCountOffsetIn, TOTALS } from "../../core/collections/rows.ts";
import { ByteReader } from "../../core/data/bytes.ts";
import { HISTORY, META, POINT, RESTORED } from "../../core/data/layout.ts";
import { prefixBytesOf } from "../../core/partitions/partition-rows.ts";
import { decodeMeta } from "../../core/rows/store-records.ts";
import { readPoint } from "../../core/wire/point.ts";
import { oldMeta } from "../migrations/removed-count.ts";
import { LostKeys, type About, type Piece } from "./backup-format.ts";

export interface BackupReport extends About {
  /** In all databases, with the agreed keys, and with those that have expired since. */
  readonly keys: number;
  /** A follower was catching up. A restore takes it back to its point, so the number of keys may differ. */
  readonly isTorn: boolean;
  readonly lostKeys: number;
}

const KEPT_ROWS: ReadonlySet<string> = new Set([META, TOTALS, HISTORY, POINT, RESTORED]);

/** See lib/agree/keys/backup.ts. */
const AGREED_KEY = "k";

/** A voter refuses such a backup, unless it has lost its record. */
const NO_POINT = "its voter had not caught up with a primary, so it may hold parts of different states";

export class Contents {
  #about: About | undefined;
  #agreedKeys = 0;
  readonly #lost = new LostKeys();
  /** With their partition's prefix. */
  readonly #rows = new Map<string, Uint8Array>();

  add({ about, rows, agreed = [] }: Piece): void {
    this.#about ??= about;
    this.#agreedKeys += agreed.filter(({ key }) => key.startsWith(AGREED_KEY)).length;
    this.#lost.add(rows);
    for (const { key, value } of rows) {
      if (!KEPT_ROWS.has(key.slice(prefixBytesOf(key)))) continue;
      if (value === undefined) this.#rows.delete(key);
      else this.#rows.set(key, Uint8Array.from(value));
    }
  }

  /** Call this after the last piece. */
  report(): BackupReport {
    let keys = this.#agreedKeys;
    for (const [key, value] of this.#rows) {
      const row = key.slice(prefixBytesOf(key));
      if (row === META) keys += (oldMeta(value) ?? decodeMeta(value)).keyCount;
      if (row === TOTALS) keys += keyCountOffsetIn(value);
    }
    const point = this.#rows.get(POINT);
    const isMixture = point === undefined && this.#rows.has(HISTORY) && !this.#rows.has(RESTORED);
    const isTorn = point !== undefined && leadsBack(point);
    return { ...this.#about!, ...(isMixture && { warning: NO_POINT }), keys, isTorn, lostKeys: this.#lost.count };
  }
}

/** The row of a torn copy has the way back after its point (core/history/history.ts). */
function leadsBack(row: Uint8Array): boolean {
  const reader = new ByteReader(row);
  readPoint(reader);
  return reader.left > 0;
}
