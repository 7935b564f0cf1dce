/** The local values of a key as external stores see them: strings with timestamps. */
import { siblingsIn } from "../../../core/data/codec.ts";
import { isExpired, type Sibling } from "../../../core/data/entry.ts";
import { entryAt, keyToBytes } from "../../../core/data/layout.ts";
import { encodeToken } from "../../../core/data/token.ts";
import type { DigestKey } from "../../../core/data/digest.ts";
import { textOfType } from "../../../core/json/text.ts";
import { show } from "../../../core/policy/policy.ts";
import { dotsSeenIn } from "../../../core/policy/stored.ts";
import type { Policies } from "../../../core/policy/names.ts";
import type { StorageReader } from "../../../core/ports.ts";

export interface LocalValue {
  readonly text: string;
  /** Unix time in nanoseconds, later than that of every write that this one has seen. */
  readonly writtenNs: bigint;
  readonly sibling: Sibling;
}

export interface LocalKey {
  /** Oldest first. */
  readonly held: readonly LocalValue[];
  /** The value that a read returns; undefined if the key is absent. */
  readonly text: string | undefined;
}

export interface LocalValuesOptions {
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
    const { storage, policies, nowMs } = this.#options;
    const now = nowMs();
    const bytes = keyToBytes(key);
    const policy = policies.of(bytes);
    const siblings = siblingsIn(storage.get(entryAt(bytes))).filter((sibling) => !isExpired(sibling, now));
    const held = siblings.map((sibling) => ({ sibling, text: textOf(show(policy, [sibling], now)!), writtenNs: nsOf(sibling) }));
    const shown = show(policy, siblings, now);
    return { held: held.sort((a, b) => (a.writtenNs < b.writtenNs ? -1 : 1)), text: shown && textOf(shown) };
  }

  /** The token for a write that has seen exactly these values. */
  tokenOf(key: string, seen: readonly LocalValue[]): string {
    return encodeToken(this.#options.digestKey, keyToBytes(key), dotsSeenIn(seen.map(({ sibling }) => sibling)));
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
