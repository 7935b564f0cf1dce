/** The local values of a key as external stores see them: strings with timestamps. */
import { siblingsIn } from "../../../core/data/codec.ts";
import { isExpired, type Sibling } from "../../../core/data/entry.ts";
import { entryAt, keyToBytes } from "../../../core/data/layout.ts";
import { encodeToken, resolvingToken } from "../../../core/data/token.ts";
import type { DigestKey } from "../../../core/data/digest.ts";
import type { Kv, KvValue } from "../../../core/interface/kv.ts";
import { textOfType } from "../../../core/json/text.ts";
import { show } from "../../../core/policy/policy.ts";
import { dotsSeenIn } from "../../../core/policy/stored.ts";
import type { Policies } from "../../../core/policy/names.ts";
import type { StorageReader } from "../../../core/ports.ts";

export interface LocalValue {
  readonly text: string;
  /**
   * Unix time in nanoseconds, later than that of every write that this one has seen. Undefined for a collection, because the removal of a
   * member leaves no time behind.
   */
  readonly writtenNs: bigint | undefined;
  /** Undefined for a collection. */
  readonly sibling?: Sibling;
}

export interface LocalKey {
  /** Oldest first. */
  readonly held: readonly LocalValue[];
  /** The value that a read returns; undefined if the key is absent. */
  readonly text: string | undefined;
  /** Set if the key holds a collection. It covers all of the key's values. */
  readonly token?: string;
  /** Set if a collection is too large to publish. Its `text` then only identifies it. */
  readonly isTooLarge?: boolean;
}

export interface LocalValuesOptions {
  readonly kv: Pick<Kv, "get" | "siblings">;
  /** The largest collection whose JSON is built. */
  readonly collectionBytesMax: number;
  readonly storage: Pick<StorageReader, "get">;
  readonly policies: Policies;
  readonly digestKey: DigestKey;
  readonly nowMs: () => number;
}

export class LocalValues {
  readonly #options: LocalValuesOptions;

  constructor(options: LocalValuesOptions) {
    this.#options = options;
  }

  /** Throws `damaged` if the key's stored record is corrupt. */
  of(key: string): LocalKey {
    const { kv } = this.#options;
    const shown = kv.get(key);
    const otherTypes = kv.siblings(key).filter(({ collection }) => collection?.type !== shown?.collection?.type);
    const collections = [shown ?? [], otherTypes].flat().filter(({ collection }) => collection !== undefined);
    if (shown === undefined || collections.length === 0) return this.#ownValues(key);
    const isTooLarge = ({ approximateBytes = 0 }: KvValue): boolean => approximateBytes > this.#options.collectionBytesMax;
    const members = collections.map((value) => ({ text: isTooLarge(value) ? value.tag : textOf(value), writtenNs: undefined }));
    // A plain value hides a collection. Otherwise the key's own values are a part of the collection.
    const plain = shown.collection === undefined ? this.#ownValues(key) : undefined;
    return {
      held: [...members.toReversed(), ...(plain?.held ?? [])],
      text: plain?.text ?? members[0]!.text,
      token: resolvingToken({ token: shown.token }),
      isTooLarge: collections.some(isTooLarge),
    };
  }

  #ownValues(key: string): LocalKey {
    const { storage, policies, nowMs } = this.#options;
    const now = nowMs();
    const bytes = keyToBytes(key);
    const policy = policies.of(bytes);
    const siblings = siblingsIn(storage.get(entryAt(bytes))).filter((sibling) => !isExpired(sibling, now));
    const held = siblings.map((sibling) => ({ sibling, text: textOf(show(policy, [sibling], now)!), writtenNs: nsOf(sibling) }));
    const shown = show(policy, siblings, now);
    return { held: held.sort((a, b) => (a.writtenNs < b.writtenNs ? -1 : 1)), text: shown && textOf(shown) };
  }

  /** The token for a write that has seen these values. A collection is replaced only together with all other values. */
  tokenOf(key: string, { held, token }: LocalKey, seen: readonly LocalValue[]): string {
    if (token !== undefined && seen.length === held.length) return token;
    return encodeToken(this.#options.digestKey, keyToBytes(key), dotsSeenIn(seen.flatMap(({ sibling }) => sibling ?? [])));
  }
}

/** Unquotes a JSON string. Binary data becomes base64, because external stores only hold strings. */
function textOf({ contentType, value }: { readonly contentType: string; readonly value: Uint8Array }): string {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  if (contentType !== "") return textOfType(contentType, value) ?? bytes.toString("base64");
  const json = bytes.toString("utf8");
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}

/** The tick, which orders writes within a millisecond, serves as the nanoseconds. */
function nsOf({ stamp }: Sibling): bigint {
  return BigInt(stamp.ms) * NS_PER_MS + BigInt(stamp.tick);
}

export const NS_PER_MS = 1_000_000n;
