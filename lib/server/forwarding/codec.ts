/**
 * The body of a forwarded request or its response: the length of a JSON text (4 bytes), the text, and the byte strings that it refers to.
 *
 * What JSON cannot express becomes an object with the property `$`. Names that users choose are always in maps, so they cannot collide.
 */
import { ConcordError } from "../../core/errors.ts";

const LENGTH_BYTES = 4;

export function encode(message: unknown): Buffer {
  const blobs: Uint8Array[] = [];
  let blobBytes = 0;
  const pack = (value: unknown): unknown => {
    if (value === undefined) return { $: "undefined" };
    if (typeof value === "number") return Number.isFinite(value) ? value : { $: "number", text: String(value) };
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) return Array.from(value, pack);
    if (value instanceof Map) return { $: "map", pairs: pack([...value]) };
    if (value instanceof Uint8Array) {
      blobs.push(value);
      blobBytes += value.length;
      return { $: "bytes", at: blobBytes - value.length, length: value.length };
    }
    const packed: Record<string, unknown> = {};
    for (const [name, part] of Object.entries(value)) if (part !== undefined) packed[name] = pack(part);
    return packed;
  };
  const text = JSON.stringify(pack(message));
  const textBytes = Buffer.byteLength(text);
  const bytes = Buffer.allocUnsafe(LENGTH_BYTES + textBytes + blobBytes);
  let at = bytes.writeUInt32BE(textBytes);
  at += bytes.write(text, at);
  for (const blob of blobs) {
    bytes.set(blob, at);
    at += blob.length;
  }
  return bytes;
}

/** Byte strings are copied, so that keeping one does not keep the whole message. Throws `malformed`. */
export function decode(encoded: Uint8Array): unknown {
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length);
  try {
    const textEnd = LENGTH_BYTES + bytes.readUInt32BE();
    const unpack = (value: unknown): unknown => {
      if (typeof value !== "object" || value === null) return value;
      if (Array.isArray(value)) return value.map(unpack);
      const object = value as Record<string, unknown>;
      if (object["$"] === undefined) {
        for (const name of Object.keys(object)) object[name] = unpack(object[name]);
        return object;
      }
      const { $: type, text, pairs, at, length } = object as { $: string; text: string; pairs: unknown; at: number; length: number };
      if (type === "undefined") return undefined;
      if (type === "number") return Number(text);
      if (type === "map") return new Map(unpack(pairs) as [unknown, unknown][]);
      const blob = bytes.subarray(textEnd + at, textEnd + at + length);
      if (type !== "bytes" || at < 0 || blob.length !== length) throw new Error("a byte string is cut off");
      return Buffer.from(blob);
    };
    return unpack(JSON.parse(bytes.toString("utf8", LENGTH_BYTES, textEnd)));
  } catch (cause) {
    throw new ConcordError("malformed", "a forwarded request or its answer is not in the expected format", { cause });
  }
}
