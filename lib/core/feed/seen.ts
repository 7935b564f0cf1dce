/**
 * A store's durable context, as a checkpoint holds it: a base that rarely changes, and the dots beyond it. With thousands of writers, a page
 * thus costs only those that have written lately.
 */
import { ByteReader, ByteWriter } from "../data/bytes.ts";
import { readStoredContext, writeContext } from "../data/codec.ts";
import { Context } from "../data/context.ts";
import type { Incarnation } from "../data/dot.ts";

/** Two contexts as text. The dots of both were seen. */
export interface SeenText {
  readonly base: string;
  readonly beyond: string;
}

/** So many ranges beyond the base are always sent whole. */
const BEYOND_RANGES_MIN = 32;

export class Seen {
  readonly #all: Context;
  #base = new Context();
  #baseText = "";
  /** The writers that may differ from the base. */
  #changed: Set<Incarnation>;
  #latest: { readonly beyond: Context; readonly text: SeenText } | undefined;

  /** It takes the context over. */
  constructor(all: Context) {
    this.#all = all;
    this.#changed = new Set(all.incarnations());
  }

  get text(): SeenText {
    return this.#current().text;
  }

  update(writers: readonly Incarnation[], from: Context): void {
    this.#all.copyFrom(from, writers);
    for (const writer of writers) this.#changed.add(writer);
    this.#latest = undefined;
  }

  /** The dots that a reader lacks; or whether this copy lacks some or all of the reader's. Throws `malformed`. */
  newsFor(reader: SeenText): Context | "behind" | "foreign" {
    const { beyond, text } = this.#current();
    const hasSameBase = reader.base === text.base;
    const mine = hasSameBase ? beyond : this.#all;
    const theirs = contextOfText(reader.beyond);
    if (!hasSameBase) theirs.join(contextOfText(reader.base));
    if (mine.covers(theirs)) return mine.minus(theirs);
    return (hasSameBase && text.base !== "") || theirs.overlaps(mine) ? "behind" : "foreign";
  }

  #current(): { readonly beyond: Context; readonly text: SeenText } {
    if (this.#latest !== undefined) return this.#latest;
    const changed = this.#all.only(this.#changed);
    let beyond = changed.minus(this.#base);
    const hasShrunk = !changed.covers(this.#base.only(this.#changed));
    if (hasShrunk || beyond.rangeCount > BEYOND_RANGES_MIN + 2 * Math.sqrt(this.#base.rangeCount)) {
      this.#base = this.#all.clone();
      this.#baseText = textOfContext(this.#base);
      this.#changed = new Set();
      beyond = new Context();
    }
    return (this.#latest = { beyond, text: { base: this.#baseText, beyond: textOfContext(beyond) } });
  }
}

export function textOfContext(context: Context): string {
  if (context.isEmpty) return "";
  const writer = new ByteWriter();
  writeContext(writer, context);
  return writer.view().toString("base64url");
}

/** Throws `malformed`. */
export function contextOfText(text: string): Context {
  return text === "" ? new Context() : readStoredContext(new ByteReader(Buffer.from(text, "base64url")));
}
