/**
 * Looks up the names of the keys that differ, for a comparison of two nodes. A sketch only yields dots. This node's dots are resolved in
 * its own index, and the peer's dots by requesting their entries.
 */
import { siblingsIn } from "../../core/data/codec.ts";
import { Context } from "../../core/data/context.ts";
import { dotKey, type Dot } from "../../core/data/dot.ts";
import { indexAt, keyFromBytes, keyOfRow, type EntryKey } from "../../core/data/layout.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import type { DifferingKeys } from "../../core/interface/status.ts";
import type { WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";
import type { Decoded } from "./decoding.ts";

/** Limit on the names in each of the four lists. */
const NAMES_MAX = 100;

/** The peer sends whole entries, so a few large values reduce the number of names that fit. */
export const NAMES_BYTES_MAX = 256 * 1024;

export class DifferenceNames {
  readonly #ours: { readonly removes: readonly string[]; readonly peerReceives: readonly string[] };
  readonly #missing: readonly Dot[];
  readonly #superseded: readonly Dot[];

  constructor(store: Store, { drops, news, missing, onlyTheirs }: Decoded) {
    const namesOf = (dots: Iterable<Dot>): string[] =>
      keyNames(first(dots), ({ incarnation, counter }) => {
        const row = store.reader.get(indexAt(incarnation, counter));
        return row === undefined ? undefined : keyOfRow(row);
      });
    this.#ours = { removes: namesOf(drops.dots()), peerReceives: namesOf(news.dots()) };
    this.#missing = first(missing.dots());
    this.#superseded = first(onlyTheirs.dots());
  }

  /** The dots whose keys only the peer knows, or undefined if there are none. */
  get wanted(): Context | undefined {
    const dots = [...this.#missing, ...this.#superseded];
    return dots.length === 0 ? undefined : Context.of(dots);
  }

  /** Returns all four lists of names, completed from the `entries` that the peer sent. Throws `malformed` if a record cannot be decoded. */
  with(entries: readonly WireEntry[]): DifferingKeys {
    const keys = new Map<string, EntryKey>();
    for (const { key, record } of entries) for (const { dot } of siblingsIn(record)) keys.set(dotKey(dot.incarnation, dot.counter), key);
    const namesOf = (dots: readonly Dot[]): string[] => keyNames(dots, (dot) => keys.get(dotKey(dot.incarnation, dot.counter)));
    return {
      here: { receives: namesOf(this.#missing), removes: this.#ours.removes },
      peer: { receives: this.#ours.peerReceives, removes: namesOf(this.#superseded) },
    };
  }
}

/** Removes duplicates, because a key may hold several values or members. */
function keyNames(dots: readonly Dot[], keyOf: (dot: Dot) => EntryKey | undefined): string[] {
  const keys = new Set(
    dots
      .map(keyOf)
      .filter((key) => key !== undefined)
      .map(ownerOf),
  );
  return [...keys].sort().map((key) => keyFromBytes(key));
}

function first(dots: Iterable<Dot>): Dot[] {
  const selected: Dot[] = [];
  for (const dot of dots) {
    if (selected.length >= NAMES_MAX) break;
    selected.push(dot);
  }
  return selected;
}
