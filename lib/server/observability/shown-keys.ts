/** A preview of a store for the event stream: its first keys, its conflicts and its latest changes, with truncated values. */
import { ALL_DATABASES } from "../../api/commands/values.ts";
import { Stream } from "../../core/collections/stream.ts";
import { TYPE_NAMES } from "../../core/interface/collections.ts";
import type { Kv, KvListing, KvValue } from "../../core/interface/kv.ts";
import { isTextType } from "../../core/json/text.ts";
import { isElsewhere } from "../../core/routing/spread.ts";

const KEYS_MAX = 20;
const VALUES_MAX = 8;
/** The page shows where the values of two nodes differ, which may be late in a JSON object. */
const CHARS_MAX = 400;

/** Limits the bytes read for a preview. Large values therefore mean fewer keys. */
const BYTES_MAX = 64 * 1024;

/** A larger collection is shown by its size, because its JSON would be built whole for every event. */
const COLLECTION_BYTES_MAX = 2_048;

export const PREVIEW = { limit: KEYS_MAX, bytesMax: BYTES_MAX } as const;

/**
 * A key of `recent` that is not shown has been deleted. Returns an empty object if a record is damaged. A client that reads the key gets
 * the error.
 */
export function showKeys(
  kv: Pick<Kv, "get" | "list" | "conflicts" | "siblings">,
  recent: readonly string[],
  partitionOf?: (key: string) => number,
): object {
  try {
    const first = (method: "list" | "conflicts") => ALL_DATABASES.flatMap((prefix) => kv[method]({ ...PREVIEW, prefix }).entries);
    const entries = [...first("list").slice(0, KEYS_MAX), ...first("conflicts"), ...recent.flatMap((key) => entryAt(kv, key))];
    const shown = [...new Map(entries.map(({ key, value }) => [key, value]))].map(([key, value]) => ({
      key,
      partition: partitionOf?.(key),
      // No single dot identifies a value that consists of several writes.
      tag: value.collection !== undefined || (value.rule !== "latest" && value.rule !== "siblings") ? value.tag : undefined,
      values: (value.siblings > 1 ? kv.siblings(key) : [value]).slice(0, VALUES_MAX).map(showValue),
    }));
    return { shown, recent };
  } catch {
    return {};
  }
}

function entryAt(kv: Pick<Kv, "get">, key: string): KvListing["entries"] {
  try {
    const value = kv.get(key);
    return value === undefined ? [] : [{ key, value }];
  } catch (error) {
    // The key's partition is moving to or from this node.
    if (isElsewhere(error)) return [];
    throw error;
  }
}

export function showValue(shown: KvValue): object {
  const { collection, approximateBytes: bytes = 0, dot, writer } = shown;
  if (collection !== undefined && (collection.type === "stream" || bytes > COLLECTION_BYTES_MAX)) {
    const count = collection.type === "stream" ? new Stream(collection).length : collection.count;
    return { text: `${TYPE_NAMES[collection.type]} of ${count}`, dot, node: writer, bytes };
  }
  const { contentType, value } = shown;
  const isText = contentType === "" || isTextType(contentType);
  // A UTF-8 character has at most four bytes, so none of the shown characters is split.
  const beginning = Buffer.from(value.buffer, value.byteOffset, Math.min(value.length, 4 * CHARS_MAX));
  const text = isText ? Array.from(beginning.toString("utf8")).slice(0, CHARS_MAX).join("") : undefined;
  return { text, type: contentType === "" ? undefined : contentType, dot, node: writer, bytes: value.length };
}
