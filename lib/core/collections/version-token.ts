/**
 * A collection's version token: the dots of seen.ts, and two hashes if they do not describe the whole collection.
 *
 * A token has room for 64 writers, and each restart of a node makes a new one. So it names the latest, and ends with a hash of the whole
 * collection and one of the omitted dots. If either matches, a node can restore those dots from its own summary.
 *
 * Each hash takes the place of a dot's incarnation. Version 0.8.0 would wait for those dots, so beside it a long token is only cut.
 */
import { tagOf } from "../data/condition.ts";
import { Digest, DotHasher, type DigestKey } from "../data/digest.ts";
import { COUNTER_MAX, coverageBy, type Dot, type Incarnation } from "../data/dot.ts";
import { dotsOf } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { membersPrefix } from "../data/reserved-keys.ts";
import { decodeToken, encodeToken, TOKEN_DOTS_MAX, tooManyWriters } from "../data/token.ts";
import { ConcordError } from "../errors.ts";
import type { Store } from "../store/store.ts";
import { seenDots } from "./seen.ts";
import type { KeyState } from "./state.ts";

export interface CollectionVersion {
  readonly seen: readonly Dot[];
  readonly hashes?: { readonly whole: string; readonly omitted: string } | undefined;
}

const HASH_DOTS = 2;
const HASH_COUNTER = COUNTER_MAX;

/** Each has a last dot and a count. */
const NAMED_WRITERS_MAX = (TOKEN_DOTS_MAX - HASH_DOTS) / 2;

const CUT_TOKEN = "this version token cannot name all writers of the collection; upgrade all nodes and read it again, or use If-Match";

const WITHOUT_GAPS = { contiguous: () => COUNTER_MAX };

/** It is sealed for another key, so that it cannot be taken for the dots of the key's own values. */
export function collectionToken(store: Store, state: KeyState, seen: readonly Dot[]): string {
  const { digestKey } = store.options;
  const encode = (dots: readonly Dot[]): string => encodeToken(digestKey, membersPrefix(state.key), dots);
  if ((seen.length <= TOKEN_DOTS_MAX && coversMembers(seen, state)) || !store.peersReadTokenHashes()) return encode(seen);
  const writers = byWriter(seen);
  // The first may be the client's own write.
  const omitted = writers.splice(1, writers.length - NAMED_WRITERS_MAX);
  const hash = new WritersHash(digestKey);
  for (const dots of omitted) hash.add(dots);
  const hashes = [hashOfWhole(digestKey, state), hash.text].map((incarnation) => ({ incarnation, counter: HASH_COUNTER }));
  return encode([...writers.flat(), ...hashes]);
}

/** Throws `invalid` for any other token. */
export function readCollectionToken(digestKey: DigestKey, key: EntryKey, token: string): CollectionVersion {
  const dots = decodeToken(digestKey, membersPrefix(key), token);
  const [whole, omitted] = dots.slice(-HASH_DOTS);
  if (whole?.counter !== HASH_COUNTER || omitted?.counter !== HASH_COUNTER) return { seen: dots };
  return { seen: dots.slice(0, -HASH_DOTS), hashes: { whole: whole.incarnation, omitted: omitted.incarnation } };
}

/** All dots that the token stands for. Throws `condition-failed` if this node cannot tell, and the write depends on them. */
export function restoreSeen({ seen, hashes }: CollectionVersion, store: Store, state: KeyState, isDeletion: boolean): readonly Dot[] {
  const { digestKey } = store.options;
  const named = new Set(seen.map(({ incarnation }) => incarnation));
  const isCut = named.size === TOKEN_DOTS_MAX && !coversMembers(seen, state);
  if (isCut) throw new ConcordError("condition-failed", CUT_TOKEN);
  if (hashes === undefined) return seen;
  if (hashes.whole === hashOfWhole(digestKey, state)) return seenDots(state, WITHOUT_GAPS);
  const others = byWriter(seenDots(state, store.context).filter(({ incarnation }) => !named.has(incarnation)));
  if (isDeletion && others.length === 0) return seen;
  // Writers that are newer than the token come last.
  const hash = new WritersHash(digestKey);
  let count = 0;
  for (; hash.text !== hashes.omitted; count++) {
    if (count === others.length) throw tooManyWriters();
    hash.add(others[count]!);
  }
  return [...seen, ...others.slice(0, count).flat()];
}

export function coversMembers(seen: readonly Dot[], { summary }: KeyState): boolean {
  const covers = coverageBy(seen);
  return [...(summary?.writers ?? [])].every(([incarnation, { highest }]) => covers({ incarnation, counter: highest }));
}

/** Unlike the key's tag, it includes hidden members. */
function hashOfWhole(digestKey: DigestKey, { key, own, summary }: KeyState): string {
  return Buffer.from(tagOf(digestKey, key + (summary?.sum ?? ""), dotsOf(own)), "base64url").toString("latin1");
}

function byWriter(dots: readonly Dot[]): Dot[][] {
  const writers = new Map<Incarnation, Dot[]>();
  for (const dot of dots) writers.set(dot.incarnation, [...(writers.get(dot.incarnation) ?? []), dot]);
  return [...writers.values()];
}

/** Independent of the writers' order, which differs between nodes. */
class WritersHash {
  readonly #sum = new Digest();
  readonly #hasher: DotHasher;

  constructor(digestKey: DigestKey) {
    this.#hasher = new DotHasher(digestKey);
  }

  get text(): string {
    return this.#sum.toHash().slice(0, 8);
  }

  add(dots: readonly Dot[]): void {
    for (const { incarnation, counter } of dots) {
      this.#hasher.hash(incarnation, counter);
      this.#sum.addDot(this.#hasher);
    }
  }
}
