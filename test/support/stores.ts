/** Stores on memory storage, with helpers to write, dump their state, and check their consistency. */
import { decodeSiblings } from "../../lib/core/data/codec.ts";
import type { LocalWrite } from "../../lib/core/store/change.ts";
import { DEFAULT_DIGEST_KEY, Digest, dotHash, storeHash } from "../../lib/core/data/digest.ts";
import { dotKey, dotOfKey, formatDot, formatIncarnation, type Dot } from "../../lib/core/data/dot.ts";
import { prefixEnd, CONTEXT, dotAtEnd, ENTRY, EXPIRY, INDEX, SEVERAL } from "../../lib/core/data/layout.ts";
import type { Random, StorageReader } from "../../lib/core/ports.ts";
import type { StoreOptions, Store } from "../../lib/core/store/store.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import { readPastDamage } from "../../lib/core/rows/walk.ts";
import { createMemoryStorage, type MemoryStorage } from "../../lib/storage/memory/memory.ts";
import { createRandom } from "./deterministic.ts";
import { isTerm, withoutTerms } from "../../lib/core/data/lives.ts";

export interface TestStore {
  readonly store: Store;
  readonly storage: MemoryStorage;
  /** Makes pending changes durable, as a node does after a write batch. Resolves with the written storage keys. */
  readonly persist: () => Promise<string[]>;
  /** Simulates a restart: unpersisted changes and in-memory state are lost. */
  readonly reopen: () => Promise<TestStore>;
  readonly rebuilt: string | undefined;
  readonly healed: string | undefined;
}

export interface TestStoreOptions extends Partial<Omit<StoreOptions, "name">> {
  readonly storage?: MemoryStorage;
}

export async function openTestStore(name: string, options: TestStoreOptions = {}): Promise<TestStore> {
  const storage = options.storage ?? createMemoryStorage();
  const random: Random = options.random ?? createRandom([...name].reduce((sum, letter) => 31 * sum + letter.charCodeAt(0), 7));
  const { digestKey = DEFAULT_DIGEST_KEY, recentDeletionsMax = 1000, storedDeletionsMax, policies, history } = options;
  const { store, rebuilt, healed } = await openStore(storage, {
    name,
    digestKey,
    random,
    recentDeletionsMax,
    storedDeletionsMax,
    policies,
    history,
  });
  return {
    store,
    storage,
    rebuilt,
    healed,
    async persist() {
      const batch = [...store.takeChanges()];
      await storage.write(batch);
      store.markDurable();
      return batch.map(({ key }) => key);
    },
    reopen: () => openTestStore(name, { ...options, storage, random }),
  };
}

/** Copies all readable rows, skipping damaged ones. */
export async function copyOf(storage: MemoryStorage): Promise<MemoryStorage> {
  const copy = createMemoryStorage();
  await copy.write([...rowsOf(storage, "")].map(([key, value]) => ({ key, value })));
  return copy;
}

/** Flips one bit of a stored record. */
export function damage({ records }: MemoryStorage, key: string, bit = 0): void {
  const record = records.get(key);
  if (record === undefined) throw new Error(`there is no record ${JSON.stringify(key)} to damage`);
  const at = (bit >> 3) % record.length;
  records.set(key, record.slice(0, at) + String.fromCharCode(record.charCodeAt(at) ^ (1 << (bit & 7))) + record.slice(at + 1));
}

/** The input of a put: JSON text, by default without expiry. */
export function json(text: string, more: Partial<LocalWrite> = {}): LocalWrite {
  return { contentType: "", value: Buffer.from(text), expiresAtMs: 0, ...more };
}

export function textsOf(store: Store, key: string): string[] {
  return store.read(key).map(({ value }) => Buffer.from(value).toString());
}

/** A store's entries and context in a comparable form. Converged stores give equal results. */
export function stateOf(store: Store): { readonly entries: Record<string, string>; readonly context: Record<string, readonly number[]> } {
  const entries: Record<string, string> = {};
  for (const [row, record] of rowsOf(store.reader, ENTRY)) entries[row.slice(ENTRY.length)] = Buffer.from(record).toString("hex");
  const context: Record<string, readonly number[]> = {};
  for (const name of [...store.context.incarnations()].sort()) context[formatIncarnation(name)] = [...store.context.rangesOf(name)];
  return { entries, context };
}

export function liveDots(store: Store): string[] {
  return [...rowsOf(store.reader, ENTRY)].flatMap(([, record]) => decodeSiblings(record).map(({ dot }) => formatDot(dot))).sort();
}

/** Recomputes all derived state from the entries and returns the inconsistencies. */
export function inconsistencies(store: Store): string[] {
  const found: string[] = [];
  const [root, dotRoot] = [new Digest(), new Digest()];
  const live = new Map<string, string>();
  const expiring = new Set<string>();
  let keys = 0;
  for (const [row, record] of rowsOf(store.reader, ENTRY)) {
    keys++;
    for (const sibling of decodeSiblings(record)) {
      const { dot, digest, expiresAtMs, isOrphan } = sibling;
      const name = dotKey(dot.incarnation, dot.counter);
      if (live.has(name)) found.push(`${formatDot(dot)} is live twice`);
      if (!store.context.has(dot)) found.push(`${formatDot(dot)} is live and unseen`);
      live.set(name, row.slice(ENTRY.length));
      root.add(digest);
      dotRoot.add(dotHash(store.options.digestKey, dot.incarnation, dot.counter));
      if (isTerm(sibling) ? isOrphan === true : expiresAtMs > 0) expiring.add(name);
    }
  }
  if (!root.equals(store.root)) found.push("the root is not the sum of the contents");
  if (!dotRoot.equals(store.dotRoot)) found.push("the dotRoot is not the sum of the dots");
  if (store.count !== live.size) found.push(`count ${store.count} of ${live.size}`);
  const unaccounted = store.tally.unaccounted(store.context);
  if (unaccounted !== 0) found.push(`${unaccounted} dots are neither live nor gone`);
  if (store.keyCount !== keys) found.push(`keyCount ${store.keyCount} of ${keys}`);
  const several = [...rowsOf(store.reader, ENTRY)]
    .filter(([, record]) => withoutTerms(decodeSiblings(record)).length > 1)
    .map(([row]) => row.slice(ENTRY.length));
  const listed = [...rowsOf(store.reader, SEVERAL)].map(([row]) => row.slice(SEVERAL.length));
  if (several.join("\n") !== listed.join("\n"))
    found.push(`the keys with several siblings are ${several.join()}, but the index lists ${listed.join()}`);
  const distinct = new Set(
    [...rowsOf(store.reader, ENTRY)].flatMap(([, record]) => withoutTerms(decodeSiblings(record)).map(({ digest }) => digest)),
  );
  const distinctRoot = new Digest();
  for (const digest of distinct) distinctRoot.add(digest);
  if (storeHash(store.root, store.count, store.duplicates.total) !== storeHash(distinctRoot, distinct.size))
    found.push("the hash is not that of the distinct contents");
  found.push(...indexContradictions(store, live), ...expiryContradictions(store, expiring));
  return found;
}

function indexContradictions(store: Store, live: ReadonlyMap<string, string>): string[] {
  const index = new Map([...rowsOf(store.reader, INDEX)].map(([row, key]) => [dotAtEnd(row), Buffer.from(key).toString("latin1")]));
  const wrong = [...live].filter(([dot, key]) => index.get(dot) !== key).map(([dot]) => `${shown(dot)} is live and not in the index`);
  return [...wrong, ...[...index.keys()].filter((dot) => !live.has(dot)).map((dot) => `${shown(dot)} is in the index and not live`)];
}

function expiryContradictions(store: Store, expiring: ReadonlySet<string>): string[] {
  const rows = new Set([...rowsOf(store.reader, EXPIRY)].map(([row]) => dotAtEnd(row)));
  const missing = [...expiring].filter((dot) => !rows.has(dot)).map((dot) => `${shown(dot)} is never swept`);
  return [...missing, ...[...rows].filter((dot) => !expiring.has(dot)).map((dot) => `${shown(dot)} has an expiry row but does not expire`)];
}

function shown(dot: string): string {
  return formatDot(dotOfKey(dot));
}

/** The readable rows with this prefix, in order. */
export function* rowsOf(reader: StorageReader, prefix: string): Generator<[key: string, value: Uint8Array]> {
  const end = prefix === "" ? "\xff" : prefixEnd(prefix);
  for (let from: string | undefined = prefix; from !== undefined;) {
    const { rows, next } = readPastDamage(reader, from, end, 1000);
    for (const { key, value } of rows) yield [key, value];
    from = next;
  }
}

/** How many rows of each kind the storage holds. */
export function rowCounts(reader: StorageReader): {
  entries: number;
  index: number;
  expiry: number;
  context: number;
  several: number;
  all: number;
} {
  const count = (prefix: string): number => [...rowsOf(reader, prefix)].length;
  return {
    entries: count(ENTRY),
    index: count(INDEX),
    expiry: count(EXPIRY),
    context: count(CONTEXT),
    several: count(SEVERAL),
    all: count(""),
  };
}

export function dots(incarnation: string, ...counters: number[]): Dot[] {
  return counters.map((counter) => ({ incarnation, counter }));
}
