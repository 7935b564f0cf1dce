/** `restore --overwrite` rolls back deadlines too. An import takes a key with any TTL as equal, so that repeating it writes nothing. */
import { ttlsOf, type Ttls } from "../../lib/client/formats/ageing.ts";
import type { ImportRecord } from "../../lib/client/formats/records.ts";
import type { Client } from "../../lib/client/sdk/client.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";
import type { Member } from "../../lib/client/sdk/member-types.ts";
import type { Entry } from "../../lib/client/sdk/types.ts";
import { splitDatabase } from "../../lib/core/data/reserved-keys.ts";

/** A restored deadline is late by the time that its write took. */
const TOLERANCE_MS = 5_000;

/** Reads travel in batches, but bring their values. */
const READ_CHARS_MAX = 1024 * 1024;

/** What one request can change. */
const FIELDS_MAX = 1_000;

type Store = Client["store"];

export class Deadlines {
  readonly #store: Store;
  readonly #dryRun: boolean;
  /** `notedMs`: when the TTLs were current, by `performance.now()`. */
  readonly #wanted = new WeakMap<ImportRecord, Ttls & { readonly notedMs: number }>();

  constructor({ store }: Client, dryRun: boolean) {
    this.#store = store;
    this.#dryRun = dryRun;
  }

  /** Call while the record's TTL is current. */
  note(record: ImportRecord): void {
    const ttls = ttlsOf(record);
    if (ttls !== undefined) this.#wanted.set(record, { ...ttls, notedMs: performance.now() });
  }

  /** For a record whose key has the same value. Resolves with whether a deadline differed. */
  async restore(record: ImportRecord): Promise<boolean> {
    const wanted = this.#wanted.get(record);
    if (wanted === undefined) return false;
    const { database, key } = splitDatabase(record.key);
    const store: Store = database === 0 ? this.#store : this.#store.database(database);
    const { ttlMs, fieldTtlsMs, notedMs } = wanted;
    const hasOtherFields = fieldTtlsMs.size > 0 && (await this.#restoreFields(store, key, fieldTtlsMs, notedMs));
    if (ttlMs === undefined) return hasOtherFields;
    const found = await (record.fields.length > READ_CHARS_MAX ? withoutValue(store, key) : store.read(key));
    return (await this.#restoreKey(store, key, found, leftUntil(notedMs + ttlMs))) || hasOtherFields;
  }

  async #restoreFields(store: Store, key: string, ttlsMs: Ttls["fieldTtlsMs"], notedMs: number): Promise<boolean> {
    const differing: Member[] = [];
    for await (const { name = "", value, expiresInMs } of store.members(key)) {
      if (!ttlsMs.has(name) || expiresInMs === undefined) continue;
      const ttlMs = leftUntil(notedMs + ttlsMs.get(name)!);
      if (Math.abs(expiresInMs - ttlMs) > TOLERANCE_MS) differing.push({ name, value, expiresInMs: ttlMs });
    }
    for (let at = 0; at < differing.length && !this.#dryRun; at += FIELDS_MAX)
      await store.changeMembers(key, { type: "hash", set: differing.slice(at, at + FIELDS_MAX) });
    return differing.length > 0;
  }

  async #restoreKey(
    store: Store,
    key: string,
    found: Pick<Entry<unknown>, "expiresInMs" | "etag"> | undefined,
    ttlMs: number,
  ): Promise<boolean> {
    if (found?.expiresInMs === undefined || Math.abs(found.expiresInMs - ttlMs) <= TOLERANCE_MS) return false;
    if (this.#dryRun) return true;
    return store.touch(key, ttlMs, found.etag === undefined ? {} : { ifMatch: found.etag }).catch((error: unknown) => {
      // A client has written the key since.
      if (error instanceof ClientError && error.code === "condition-failed") return false;
      throw error;
    });
  }
}

function leftUntil(deadlineMs: number): number {
  return Math.max(1, Math.round(deadlineMs - performance.now()));
}

async function withoutValue(store: Store, key: string): Promise<Entry<unknown> | undefined> {
  for await (const entry of store.list({ prefix: key, limit: 1, values: false })) if (entry.key === key) return entry;
  return undefined;
}
