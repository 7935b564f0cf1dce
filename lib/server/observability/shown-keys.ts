/** A preview of a store for the event stream: its first keys, with truncated values. */
import type { Kv, KvValue } from "../../core/interface/kv.ts";
import { isTextType } from "../../core/json/text.ts";

const KEYS_MAX = 20;
const VALUES_MAX = 8;
const CHARS_MAX = 100;

/** Limits the bytes read for a preview. Large values therefore mean fewer keys. */
const BYTES_MAX = 64 * 1024;

export const PREVIEW = { limit: KEYS_MAX, bytesMax: BYTES_MAX } as const;

/** Returns an empty object if a record is damaged. A client that reads the key gets the error. */
export function showKeys(kv: Pick<Kv, "list" | "siblings">, partitionOf?: (key: string) => number): object {
  try {
    const { entries } = kv.list(PREVIEW);
    return {
      shown: entries.map(({ key, value }) => ({
        key,
        partition: partitionOf?.(key),
        values: (value.siblings > 1 ? kv.siblings(key) : [value]).slice(0, VALUES_MAX).map(showValue),
      })),
    };
  } catch {
    return {};
  }
}

export function showValue({ contentType, value, dot, writer }: KvValue): object {
  const isText = contentType === "" || isTextType(contentType);
  // A UTF-8 character has at most four bytes, so none of the shown characters is split.
  const beginning = Buffer.from(value.buffer, value.byteOffset, Math.min(value.length, 4 * CHARS_MAX));
  const text = isText ? Array.from(beginning.toString("utf8")).slice(0, CHARS_MAX).join("") : undefined;
  return { text, type: contentType === "" ? undefined : contentType, dot, node: writer, bytes: value.length };
}
