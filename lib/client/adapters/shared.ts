/** What both adapters need: many keys at once, and names that a node takes. */
import type { Calls, ManyCalls, PutEntry } from "../sdk/types.ts";

/** What `connect` returns has the calls for many keys; a program's own store may lack them. */
export type Store = Calls<Record<string, unknown>> & Partial<ManyCalls>;

/** In the order of the keys. */
export async function readValues(store: Store, keys: readonly string[]): Promise<unknown[]> {
  return store.getMany === undefined ? Promise.all(keys.map((key) => store.get(key))) : store.getMany(keys);
}

export async function writeValues(store: Store, entries: readonly PutEntry[]): Promise<void> {
  if (store.putMany !== undefined) return void (await store.putMany(entries));
  await Promise.all(
    entries.map(({ key, value, ttlMs, contentType }) =>
      store.put(key, value, { ttlMs, ...(contentType === undefined ? {} : { contentType }) }),
    ),
  );
}

/** As many as one batch takes. */
const KEYS_MAX = 1_000;

/** Returns how many of the keys were there. */
export async function removeKeys(store: Store, keys: readonly string[]): Promise<number> {
  let removed = 0;
  for (let from = 0; from < keys.length; from += KEYS_MAX) {
    const operations = keys.slice(from, from + KEYS_MAX).map((key) => ({ op: "delete", key }) as const);
    removed += (await store.batch(operations)).filter(({ changed }) => changed).length;
  }
  return removed;
}

/** Page by page, in batches: what is written meanwhile may stay. */
export async function removeAll(store: Store, prefix: string): Promise<void> {
  let keys: string[] = [];
  for await (const { key } of store.list({ prefix, values: false })) {
    keys.push(key);
    if (keys.length < KEYS_MAX) continue;
    await removeKeys(store, keys);
    keys = [];
  }
  await removeKeys(store, keys);
}

/** Of a name in bytes. */
const BYTES_MAX = 1_024;

/** Characters of four bytes at most. */
const HEAD_CHARS = 200;

/**
 * The name under which a key is stored. The adapters' libraries know no limit for keys. Of one that is longer than a node takes the beginning stays, so that prefixes
 * and namespaces are found, and a hash stands for the whole. Listed, it is that name, which leads to the same value.
 */
export async function nameOf(key: string): Promise<string> {
  // No character takes more than three bytes for each of its code units.
  if (key.length * 3 <= BYTES_MAX) return key;
  const bytes = new TextEncoder().encode(key);
  if (bytes.length <= BYTES_MAX) return key;
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  const text = Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return `${[...key.slice(0, 2 * HEAD_CHARS)].slice(0, HEAD_CHARS).join("")}…sha256-${text}`;
}
