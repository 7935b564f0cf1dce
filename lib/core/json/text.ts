/**
 * Decides which values are text, and measures their size.
 *
 * Only the media type decides. JSON responses contain text as it is and everything else as base64, even if the bytes happen to be readable.
 * Otherwise the encoding of a response would depend on the content.
 */
import { ConcordError } from "../errors.ts";

/** Includes form data, because `curl -d` sends that type by default. */
const TEXT_TYPE =
  /^(?:text\/.+|[^;]+\+(?:json|xml|yaml)|application\/(?:x-www-form-urlencoded|xml|(?:x-)?yaml|javascript|toml|sql|graphql|x-ndjson))$/;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

const UTF8 = /^(?:utf-?8|us-ascii)$/;

export function isTextType(contentType: string): boolean {
  const [essence = "", ...parameters] = contentType.toLowerCase().split(";");
  const charset = parameters.map((parameter) => /^\s*charset\s*=\s*"?([^"\s]*)/.exec(parameter)?.[1]).find(Boolean);
  return TEXT_TYPE.test(essence.trim()) && (charset === undefined || UTF8.test(charset));
}

/** The value as text; undefined if its type is not text or it is not valid UTF-8. */
export function textOfType(contentType: string, value: Uint8Array): string | undefined {
  if (!isTextType(contentType)) return undefined;
  try {
    return decoder.decode(value);
  } catch {
    return undefined;
  }
}

/**
 * The size of a JSON value for the purpose of limits. A string is measured without quotes and escapes, so that it has the same size as when
 * it is sent as plain text.
 */
function jsonBytes(text: string): number {
  const isText = text.startsWith('"') && text.endsWith('"');
  return new TextEncoder().encode(isText ? (JSON.parse(text) as string) : text).length;
}

/** Throws `too-large` if the value is over the limit. `operation`: its index in the request. */
export function checkBytes(value: Uint8Array, json: boolean, bytesMax: number, operation: number): void {
  const bytes = bytesOver(value, json, bytesMax);
  if (bytes === undefined) return;
  throw new ConcordError("too-large", `the value has ${bytes} bytes; the limit on this node is ${bytesMax}`, {
    operation,
    limit: "value-size",
  });
}

/** Returns the size of a value if it is over the limit, else undefined. `json` is true if the value is JSON. */
export function bytesOver(value: Uint8Array, json: boolean, bytesMax: number): number | undefined {
  if (value.length <= bytesMax) return undefined;
  const bytes = json && value[0] === 0x22 ? textBytes(value) : value.length;
  return bytes > bytesMax ? bytes : undefined;
}

/** Invalid JSON is rejected elsewhere. Here its size is its byte length. */
function textBytes(value: Uint8Array): number {
  try {
    return jsonBytes(new TextDecoder().decode(value).trim());
  } catch {
    return value.length;
  }
}

/** Detects UTF-16 from a byte order mark, or from a zero in the first two bytes, which UTF-8 JSON never has. */
export function isUtf16(bytes: Uint8Array): boolean {
  const [first, second] = bytes;
  if (second === undefined) return false;
  return (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff) || (first === 0) !== (second === 0);
}

/** The error message for bytes that are not UTF-8. `what` is its subject. UTF-16 is named explicitly, because many programs save it. */
export function notUtf8(what: string, bytes: Uint8Array): string {
  if (!isUtf16(bytes)) return `${what} is not valid UTF-8`;
  return `${what} is UTF-16; send it as UTF-8: save it in that encoding, or convert it with iconv -f UTF-16 -t UTF-8 FILE`;
}

/** Strips the byte order mark (BOM) that some editors put at the start of a file. */
export function withoutBom(bytes: Uint8Array): Uint8Array {
  return bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? bytes.subarray(3) : bytes;
}
