/** The first keys of a node with the beginnings of their values: enough for a picture of a small store, and a small part of a large one. */
import type { Kv, KvValue } from "../../core/interface/kv.ts";
import { isTextType } from "../../core/json/text.ts";

const KEYS_MAX = 20;
const VALUES_MAX = 8;
const CHARS_MAX = 100;

/** Values that are read for it; large ones leave room for fewer keys. */
const BYTES_MAX = 64 * 1024;

/** Nothing when the disk has damaged what would be shown: whoever reads the key is told. */
export function showKeys(kv: Pick<Kv, "list" | "siblings">): object {
  try {
    const { entries } = kv.list({ limit: KEYS_MAX, bytesMax: BYTES_MAX });
    return {
      shown: entries.map(({ key, value }) => ({
        key,
        values: (value.siblings > 1 ? kv.siblings(key) : [value]).slice(0, VALUES_MAX).map(showValue),
      })),
    };
  } catch {
    return {};
  }
}

function showValue({ contentType, value, dot, writer }: KvValue): object {
  const isText = contentType === "" || isTextType(contentType);
  // No character takes more than four bytes, so none of those that are shown is cut.
  const beginning = Buffer.from(value.buffer, value.byteOffset, Math.min(value.length, 4 * CHARS_MAX));
  const text = isText ? Array.from(beginning.toString("utf8")).slice(0, CHARS_MAX).join("") : undefined;
  return { text, type: contentType === "" ? undefined : contentType, dot, node: writer, bytes: value.length };
}
