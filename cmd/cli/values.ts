/**
 * Converts between files and stored values. A file is stored in the first of these formats from which `toFileBytes` can reproduce it:
 *
 * - JSON, including its white space;
 * - text that ends with a newline, as a JSON string without that newline;
 * - any other text as text/plain, and binary data with a media type detected from its first bytes.
 */
import type { ClientEntry } from "../../lib/client/sdk/client.ts";
import { withoutBom, textOfType } from "../../lib/core/json/text.ts";
import { validateJson } from "../../lib/core/json/json.ts";

export interface StoredValue {
  /** "" for JSON. */
  readonly contentType: string;
  readonly bytes: Uint8Array;
}

/** Converts an entry returned by the client. */
export function storedOf({ text, contentType = "", encoding }: ClientEntry): StoredValue {
  if (contentType === "") return { contentType, bytes: Buffer.from(text, "utf8") };
  return { contentType, bytes: Buffer.from(JSON.parse(text) as string, encoding === "base64" ? "base64" : "utf8") };
}

const PLAIN_TEXT = "text/plain; charset=utf-8";

/** File signatures, matched as Latin-1. They cover common types, so that a browser can display the value. */
const SIGNATURES: readonly (readonly [begin: RegExp, contentType: string])[] = [
  [/^\x89PNG\r\n\x1a\n/, "image/png"],
  [/^\xff\xd8\xff/, "image/jpeg"],
  [/^GIF8[79]a/, "image/gif"],
  [/^RIFF[^]{4}WEBP/, "image/webp"],
  [/^%PDF-/, "application/pdf"],
  [/^PK\x03\x04/, "application/zip"],
  [/^\x1f\x8b/, "application/gzip"],
  [/^\xff\xfe|^\xfe\xff/, "text/plain; charset=utf-16"],
];

export function valueOfFile(file: Uint8Array): StoredValue {
  const text = decodeText(file);
  if (text === undefined) return { contentType: typeOf(file), bytes: file };
  const unmarked = withoutBom(file);
  const json = { contentType: "", bytes: unmarked };
  if (validateJson(text.replace(/^\ufeff/, "")).ok && isSame(toFileBytes(json), unmarked)) return json;
  const isLines = text.endsWith("\n") && !text.endsWith("\r\n") && unmarked.length === file.length;
  return isLines ? stringValue(text.slice(0, -1)) : { contentType: PLAIN_TEXT, bytes: file };
}

export function stringValue(text: string): StoredValue {
  return { contentType: "", bytes: Buffer.from(JSON.stringify(text), "utf8") };
}

/** A JSON string becomes a line of text. Any other value is returned as stored. */
export function toFileBytes({ contentType, bytes }: StoredValue): Uint8Array {
  const text = contentType === "" ? Buffer.from(bytes).toString("utf8") : "";
  return text.startsWith('"') && text.endsWith('"') ? Buffer.from(`${JSON.parse(text) as string}\n`, "utf8") : bytes;
}

/** Decodes UTF-8. Returns undefined for invalid UTF-8 and for data with NUL bytes, which is treated as binary. */
export function decodeText(file: Uint8Array): string | undefined {
  if (file.includes(0)) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(file);
  } catch {
    return undefined;
  }
}

/** Returns the syntax error if the text starts like JSON but is invalid. Otherwise returns undefined. */
export function jsonSyntaxError(text: string): string | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  const checked = validateJson(text);
  if (checked.ok || isJsonLines(text)) return undefined;
  return `${checked.problem} (at character ${checked.at + 1})`;
}

/** JSON Lines (logs, exports) is not malformed JSON, so it gets no warning. */
function isJsonLines(text: string): boolean {
  const lines = text.trimEnd().split("\n");
  return lines.length > 1 && lines.every((line) => validateJson(line).ok);
}

function typeOf(file: Uint8Array): string {
  const begin = Buffer.from(file.subarray(0, 16)).toString("latin1");
  return SIGNATURES.find(([signature]) => signature.test(begin))?.[1] ?? "application/octet-stream";
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0;
}

/** Formats the value as one line of JSON. Binary data becomes base64. */
export function jsonOf({ contentType, bytes }: StoredValue): string {
  const text = Buffer.from(bytes).toString("utf8");
  if (contentType !== "") return JSON.stringify(textOfType(contentType, bytes) ?? Buffer.from(bytes).toString("base64"));
  const checked = validateJson(text);
  return checked.ok ? checked.text : text;
}

/** Describes a value by size and type, for when it cannot be printed. */
export function sizeOf({ contentType, bytes }: StoredValue): string {
  return `${bytes.length} bytes of ${contentType === "" ? "JSON" : contentType}`;
}

/** Whether the value can be printed as text. */
export function isText({ contentType, bytes }: StoredValue): boolean {
  return contentType === "" || textOfType(contentType, bytes) !== undefined;
}
