/**
 * An 8-byte hash of a context, which depends only on the set of dots. It is part of the protocol. A context that no frame can hold is hashed
 * by its chunks' checksums, because its encoding would take too long.
 */
import { checksumOf, type Chunk } from "./chunks/chunk.ts";
import { ByteWriter, RANGES_MAX, writeRanges } from "./codec.ts";
import type { Context } from "./context.ts";
import { shortHash, type DigestKey } from "./digest.ts";
import type { Incarnation } from "./dot.ts";

export function hashOfContext(digestKey: DigestKey, context: Context): string {
  return shortHash(digestKey, encode(context).bytes);
}

interface Encoded {
  readonly bytes: Uint8Array;
  readonly write: typeof writeRanges;
  /** In order. */
  readonly writers: readonly Incarnation[];
  /** Where the bytes of each writer end. */
  readonly ends: readonly number[];
}

/** With more changed writers, finding them costs more than a new encoding. */
const PATCHES_MAX = 64;

/** Follows a changing context. Voters need its hash for each batch, in which only one of thousands of writers changes. */
export class ContextHash {
  readonly #digestKey: DigestKey;
  readonly #context: Context;
  readonly #changed: Set<Incarnation>;
  #encoded: Encoded | undefined;
  #value = "";

  constructor(digestKey: DigestKey, context: Context) {
    this.#digestKey = digestKey;
    this.#context = context;
    this.#changed = context.trackChanges();
  }

  get value(): string {
    if (this.#encoded !== undefined && this.#changed.size === 0) return this.#value;
    if (this.#encoded === undefined || !this.#patch(this.#encoded)) this.#encoded = encode(this.#context);
    this.#changed.clear();
    return (this.#value = shortHash(this.#digestKey, this.#encoded.bytes));
  }

  /** Returns false unless each changed writer fits its old place exactly. */
  #patch({ bytes, write, writers, ends }: Encoded): boolean {
    if (this.#changed.size > PATCHES_MAX || write !== encodingOf(this.#context)) return false;
    for (const incarnation of this.#changed) {
      const at = writers.indexOf(incarnation);
      const chunks = this.#context.chunksOf(incarnation);
      if (at < 0 || chunks.length === 0) return false;
      const writer = new ByteWriter(32);
      write(writer, chunks);
      const start = (ends[at - 1] ?? 0) + incarnation.length;
      if (start + writer.length !== ends[at]) return false;
      bytes.set(writer.view(), start);
    }
    return true;
  }
}

function encode(context: Context): Encoded {
  const writer = new ByteWriter();
  const write = encodingOf(context);
  const writers = [...context.incarnations()].sort();
  const ends: number[] = [];
  for (const incarnation of writers) {
    writer.fixedChars(incarnation);
    write(writer, context.chunksOf(incarnation));
    ends.push(writer.length);
  }
  return { bytes: writer.view(), write, writers, ends };
}

function encodingOf({ rangeCount }: Context): Encoded["write"] {
  return rangeCount <= RANGES_MAX ? writeRanges : writeChecksum;
}

function writeChecksum(writer: ByteWriter, chunks: readonly Chunk[]): void {
  const checksums = chunks.map(checksumOf);
  // No list of ranges begins with a count of 0.
  writer.varint(0);
  for (const half of [0, 1] as const) writer.uint32(checksums.reduce((sum, checksum) => (sum + checksum[half]) >>> 0, 0));
}
