/** Helpers for both adapters: multi-key operations, and shortening of keys that exceed a node's limit. */
import type { Calls, DeleteManyOptions, ManyCalls, PutEntry } from "../sdk/types.ts";

/** The multi-key methods are optional, because an application may pass its own implementation. */
export type AdaptedClient = Calls<Record<string, unknown>> & Partial<ManyCalls>;

/** Returns the values in the order of the keys. */
export async function readValues(store: AdaptedClient, keys: readonly string[]): Promise<unknown[]> {
  return store.getMany === undefined ? Promise.all(keys.map((key) => store.get(key))) : store.getMany(keys);
}

export async function writeValues(store: AdaptedClient, entries: readonly PutEntry[]): Promise<void> {
  if (store.putMany !== undefined) {
    await store.putMany(entries);
    return;
  }
  await Promise.all(
    entries.map(({ key, value, ttlMs, contentType }) =>
      store.put(key, value, { ttlMs, ...(contentType === undefined ? {} : { contentType }) }),
    ),
  );
}

/** A node's limit per batch. */
const KEYS_MAX = 1_000;

/** Returns how many of the keys existed. */
export async function removeKeys(store: AdaptedClient, keys: readonly string[], options?: DeleteManyOptions): Promise<number> {
  if (store.deleteMany !== undefined) return store.deleteMany(keys, options);
  let removed = 0;
  for (let from = 0; from < keys.length; from += KEYS_MAX) {
    const operations = keys.slice(from, from + KEYS_MAX).map((key) => ({ op: "delete", key }) as const);
    removed += (await store.batch(operations)).filter(({ changed }) => changed).length;
  }
  return removed;
}

/** Not atomic: keys written during the call may survive. */
export async function removeAll(store: AdaptedClient, prefix: string): Promise<void> {
  const options = { scope: `clear prefix=${prefix}` };
  let keys: string[] = [];
  for await (const { key } of store.list({ prefix, values: false })) {
    keys.push(key);
    if (keys.length < KEYS_MAX) continue;
    await removeKeys(store, keys, options);
    keys = [];
  }
  await removeKeys(store, keys, options);
}

/** A node's limit for the length of a key. */
const BYTES_MAX = 1_024;

/** At up to four bytes per character, this leaves space for the hash. */
const HEAD_CHARS = 200;

/** Calls `use` with the stored names of the keys. */
export type Naming = <T>(keys: readonly string[], use: (names: readonly string[]) => Promise<T>) => Promise<T>;

/** Hashing a long key is asynchronous. Later calls wait for it, so that all reach the client in their order. */
export function createNaming(): Naming {
  let last: Promise<unknown> | undefined;
  return (keys, use) => {
    if (last === undefined && keys.every(fits)) return use(keys);
    const named = Promise.all([Promise.all(keys.map(nameOf)), last]);
    const result = named.then(([names]) => use(names));
    const forget = (): void => {
      if (last === started) last = undefined;
    };
    const started = named.then(forget, forget);
    last = started;
    return result;
  };
}

function fits(key: string): boolean {
  // One UTF-16 code unit takes at most three bytes in UTF-8.
  return key.length * 3 <= BYTES_MAX || new TextEncoder().encode(key).length <= BYTES_MAX;
}

/**
 * Returns the stored name for a key. Keyv and unstorage allow keys of any length, so a long key is shortened to its beginning plus a hash.
 * Keeping the beginning preserves prefixes and namespaces. Listings return the shortened name, which maps to the same value.
 */
async function nameOf(key: string): Promise<string> {
  if (fits(key)) return key;
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(key)));
  const text = Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return `${[...key.slice(0, 2 * HEAD_CHARS)].slice(0, HEAD_CHARS).join("")}…sha256-${text}`;
}
