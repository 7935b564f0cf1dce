/**
 * The store's metadata record, with its totals. context-rows.ts stores the context.
 *
 * The totals are written with every batch, so that a store opens without reading all entries.
 */
import { ByteReader, ByteWriter } from "../data/codec.ts";
import { shortHash, type DigestKey, type Hash128 } from "../data/digest.ts";
import type { Tally } from "../data/tally.ts";
import type { Stamp } from "../data/time.ts";

export interface Meta {
  readonly root: Hash128;
  readonly dotRoot: Hash128;
  /** Live siblings. */
  readonly count: number;
  readonly keyCount: number;
  /** The last timestamp, so that the clock does not run backwards after a restart. */
  readonly stamp: Stamp;
  /** Identifies the cluster key that the digests were computed with. */
  readonly keyFingerprint: string;
  /** The number of seen writes that are replaced or deleted. */
  readonly gone: number;
  /** Stored only if there are any. */
  readonly terms: number;
}

export function metaOf({ root, dotRoot, count, keyCount, gone, terms }: Tally, stamp: Stamp, digestKey: DigestKey): Meta {
  return { root: root.toHash(), dotRoot: dotRoot.toHash(), count, keyCount, gone, terms, stamp, keyFingerprint: fingerprintOf(digestKey) };
}

/** Cached, because the key rarely changes. */
function fingerprintOf(digestKey: DigestKey): string {
  if (last?.digestKey !== digestKey) last = { digestKey, fingerprint: shortHash(digestKey, new Uint8Array(0)) };
  return last.fingerprint;
}

let last: { readonly digestKey: DigestKey; readonly fingerprint: string } | undefined;

export function encodeMeta(meta: Meta): Uint8Array {
  const writer = new ByteWriter(64);
  writer.fixedChars(meta.root);
  writer.fixedChars(meta.dotRoot);
  writer.varint(meta.count);
  writer.varint(meta.keyCount);
  writer.uint48(meta.stamp.ms);
  writer.varint(meta.stamp.tick);
  writer.fixedChars(meta.keyFingerprint);
  writer.varint(meta.gone);
  if (meta.terms > 0) writer.varint(meta.terms);
  return writer.view();
}

/** Throws `malformed` if the bytes are not a valid meta record. */
export function decodeMeta(bytes: Uint8Array): Meta {
  const reader = new ByteReader(bytes);
  const meta: Meta = {
    root: reader.fixedChars(16),
    dotRoot: reader.fixedChars(16),
    count: reader.varint(Number.MAX_SAFE_INTEGER),
    keyCount: reader.varint(Number.MAX_SAFE_INTEGER),
    stamp: { ms: reader.uint48(), tick: reader.varint(0xffff) },
    keyFingerprint: reader.fixedChars(8),
    gone: reader.varint(Number.MAX_SAFE_INTEGER),
    terms: reader.left > 0 && bytes.at(-1) !== 0 ? reader.varint(Number.MAX_SAFE_INTEGER) : 0,
  };
  reader.end();
  return meta;
}
