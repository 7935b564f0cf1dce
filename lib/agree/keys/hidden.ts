/** Finds ordinary keys under agreed prefixes. A node that runs without `--agree`, or joins late, can bring them; no client sees them. */
import { binaryPrefix, DATABASES, databasePrefix, splitDatabase } from "../../core/data/reserved-keys.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { Prefixes } from "./prefixes.ts";

const NAMED_MAX = 5;
/** A search reads each database of each partition, which is too much for every request. */
const SEARCH_EVERY_MS = 2_000;
const PAGE_KEYS = 256;

interface PeerState {
  readonly name: string;
  readonly isUp: boolean;
  /** Undefined if the peer runs without `--agree`. */
  readonly prefixes: unknown;
}

/** The first `limit` keys of the node's own store, in any database, that have the prefix and that `accepts` returns true for. */
export function storedUnder(kv: Kv, prefix: string, accepts: (key: string) => boolean, limit: number): string[] {
  const found: string[] = [];
  for (const stored of storedPrefixes(prefix)) {
    for (const key of keysUnder(kv, stored, limit)) {
      if (accepts(key)) found.push(key);
      if (found.length === limit) return found;
    }
  }
  return found;
}

/** The forms that a prefix has in the store: one for text keys and one for binary keys, in each database. */
function storedPrefixes(prefix: string): string[] {
  const forms = prefix === "" ? [""] : [prefix, binaryPrefix(prefix)];
  const databases = Array.from({ length: DATABASES }, (_, database) => databasePrefix(database));
  return databases.flatMap((database) => forms.map((form) => database + form));
}

/** Includes damaged keys. The first page is small, because it usually ends the search. */
function* keysUnder(kv: Kv, prefix: string, firstPageKeys: number): Generator<string> {
  let page = kv.list({ prefix, limit: firstPageKeys });
  for (;;) {
    for (const { key } of page.entries) yield key;
    yield* page.waiting ?? [];
    if (page.cursor === undefined) return;
    page = kv.list({ prefix, limit: PAGE_KEYS, after: page.cursor });
  }
}

export class HiddenKeys {
  readonly #kv: Kv;
  readonly #prefixes: Prefixes;
  #lastSearch: { readonly keys: readonly string[]; readonly atMs: number } | undefined;

  constructor(kv: Kv, prefixes: Prefixes) {
    this.#kv = kv;
    this.#prefixes = prefixes;
  }

  /** A few of the hidden keys under each active prefix. Empty if there are none. */
  examples(): readonly string[] {
    const last = this.#lastSearch;
    if (last !== undefined && performance.now() - last.atMs < SEARCH_EVERY_MS) return last.keys;
    const keys = this.#prefixes.active.flatMap((prefix) => storedUnder(this.#kv, prefix, () => true, NAMED_MAX));
    this.#lastSearch = { keys, atMs: performance.now() };
    return keys;
  }

  /** Warnings for the operator: peers that can write hidden keys, and keys that are hidden already. */
  problems(peers: readonly PeerState[]): string[] {
    const { active } = this.#prefixes;
    const outsiders = peers.filter((peer) => peer.isUp && peer.prefixes === undefined);
    const hidden = this.examples();
    const problems: string[] = [];
    if (active.length > 0 && outsiders.length > 0) problems.push(outsidersWarning(outsiders, active));
    if (hidden.length > 0) problems.push(hiddenKeysWarning(hidden));
    return problems;
  }
}

function outsidersWarning(outsiders: readonly PeerState[], prefixes: readonly string[]): string {
  const names = outsiders.map(({ name }) => name).join(", ");
  const quoted = prefixes.map((prefix) => JSON.stringify(prefix)).join(", ");
  return (
    `Without --agree, ${names} can grant a lock that is held, and writes there under ${quoted} are hidden here. ` +
    "Start each such node with --agree"
  );
}

function hiddenKeysWarning(keys: readonly string[]): string {
  return (
    `Ordinary keys under an agreed prefix are hidden, such as ${keys.map(nameOf).join(", ")}. ` +
    "Export and delete them on a node that runs without --agree, and import them here. " +
    "If there is none, concord del KEY on this node removes a hidden key, and also the agreed key of that name"
  );
}

function nameOf(stored: string): string {
  const { database, key } = splitDatabase(stored);
  return JSON.stringify(key) + (database === 0 ? "" : ` in database ${database}`);
}
