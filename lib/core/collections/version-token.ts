/**
 * A collection's version token: the dots of seen.ts, and a suffix if they do not describe the whole collection.
 *
 * A token has room for 64 writers, and each restart of a node makes a new one. So it names the latest, and its suffix has two hashes: of the
 * whole collection, and of the omitted dots. If either matches, a node can restore those dots from its own summary.
 *
 * The suffix follows the padding of base64, where older releases stop reading.
 */
import { tagOf } from "../data/condition.ts";
import type { Context } from "../data/context.ts";
import { Digest, DotHasher, type DigestKey } from "../data/digest.ts";
import { COUNTER_MAX, coverageBy, type Dot, type Incarnation } from "../data/dot.ts";
import { dotsOf } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { membersPrefix } from "../data/reserved-keys.ts";
import { decodeToken, encodeToken, TOKEN_DOTS_MAX, tooManyWriters } from "../data/token.ts";
import { seenDots } from "./seen.ts";
import type { KeyState } from "./state.ts";

export interface CollectionVersion {
  readonly seen: readonly Dot[];
  readonly hashes?: { readonly whole: string; readonly omitted: string } | undefined;
}

/** Each has a last dot and a count. */
const NAMED_WRITERS_MAX = TOKEN_DOTS_MAX / 2;

const WITHOUT_GAPS = { contiguous: () => COUNTER_MAX };

/** It is sealed for another key, so that it cannot be taken for the dots of the key's own values. */
export function collectionToken(digestKey: DigestKey, state: KeyState, seen: readonly Dot[]): string {
  const encode = (dots: readonly Dot[]): string => encodeToken(digestKey, membersPrefix(state.key), dots);
  if (seen.length <= TOKEN_DOTS_MAX && coversMembers(seen, state)) return encode(seen);
  const writers = byWriter(seen);
  // The first may be the client's own write.
  const omitted = writers.splice(1, writers.length - NAMED_WRITERS_MAX);
  const hash = new WritersHash(digestKey);
  for (const dots of omitted) hash.add(dots);
  return `${encode(writers.flat())}=${hashOfWhole(digestKey, state)}.${hash.text}`;
}

/** Throws `invalid` for any other token. */
export function readCollectionToken(digestKey: DigestKey, key: EntryKey, token: string): CollectionVersion {
  const [dots = "", whole = "", omitted = ""] = token.split(/[=.]/);
  return { seen: decodeToken(digestKey, membersPrefix(key), dots), hashes: whole === "" ? undefined : { whole, omitted } };
}

interface Receiver {
  readonly digestKey: DigestKey;
  readonly state: KeyState;
  readonly context: Context;
}

/** All dots that the token stands for. Throws `condition-failed` if this node cannot tell, and the write depends on them. */
export function restoreSeen(
  { seen, hashes }: CollectionVersion,
  { digestKey, state, context }: Receiver,
  isDeletion: boolean,
): readonly Dot[] {
  if (hashes === undefined) return seen;
  if (hashes.whole === hashOfWhole(digestKey, state)) return seenDots(state, WITHOUT_GAPS);
  const named = new Set(seen.map(({ incarnation }) => incarnation));
  const others = byWriter(seenDots(state, context).filter(({ incarnation }) => !named.has(incarnation)));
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
  return tagOf(digestKey, key + (summary?.sum ?? ""), dotsOf(own));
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
    return Buffer.from(this.#sum.toHash(), "latin1").toString("base64url", 0, 8);
  }

  add(dots: readonly Dot[]): void {
    for (const { incarnation, counter } of dots) {
      this.#hasher.hash(incarnation, counter);
      this.#sum.addDot(this.#hasher);
    }
  }
}
