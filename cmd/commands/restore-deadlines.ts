/** `restore --overwrite` rolls back deadlines too. An import takes a key with any TTL as equal, so that repeating it writes nothing. */
import { ttlMsOf } from "../../lib/client/formats/ageing.ts";
import type { ImportRecord } from "../../lib/client/formats/records.ts";
import type { Client } from "../../lib/client/sdk/client.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";
import type { Entry } from "../../lib/client/sdk/types.ts";
import { splitDatabase } from "../../lib/core/data/reserved-keys.ts";

/** A restored deadline is late by the time that its write took. */
const TOLERANCE_MS = 5_000;

/** Reads travel in batches, but bring their values. */
const READ_CHARS_MAX = 1024 * 1024;

type Store = Client["store"];

export class Deadlines {
  readonly #store: Store;
  readonly #dryRun: boolean;
  /** By `performance.now()`. */
  readonly #wanted = new WeakMap<ImportRecord, number>();

  constructor({ store }: Client, dryRun: boolean) {
    this.#store = store;
    this.#dryRun = dryRun;
  }

  /** Call while the record's TTL is current. */
  note(record: ImportRecord): void {
    const ttlMs = ttlMsOf(record);
    if (ttlMs !== undefined) this.#wanted.set(record, performance.now() + ttlMs);
  }

  /** For a record whose key has the same value. Resolves with whether its deadline differed. */
  async restore(record: ImportRecord): Promise<boolean> {
    const deadlineMs = this.#wanted.get(record);
    if (deadlineMs === undefined) return false;
    const { database, key } = splitDatabase(record.key);
    const store: Store = database === 0 ? this.#store : this.#store.database(database);
    const found = await (record.fields.length > READ_CHARS_MAX ? withoutValue(store, key) : store.read(key));
    const ttlMs = Math.max(1, Math.round(deadlineMs - performance.now()));
    if (found?.expiresInMs === undefined || Math.abs(found.expiresInMs - ttlMs) <= TOLERANCE_MS) return false;
    if (this.#dryRun) return true;
    return store.touch(key, ttlMs, found.etag === undefined ? {} : { ifMatch: found.etag }).catch((error: unknown) => {
      // A client has written the key since.
      if (error instanceof ClientError && error.code === "condition-failed") return false;
      throw error;
    });
  }
}

async function withoutValue(store: Store, key: string): Promise<Entry<unknown> | undefined> {
  for await (const entry of store.list({ prefix: key, limit: 1, values: false })) if (entry.key === key) return entry;
  return undefined;
}
