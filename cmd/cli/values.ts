/**
 * Values as files and terminals have them. A file is stored in the first of these forms that `writtenOut` makes the same file of again:
 *
 * - JSON, white space included, so that programs read it as JSON;
 * - a line of text, or several, as a string without the last line end, as programs write strings;
 * - any other text as text/plain, and bytes with the media type that their beginning shows.
 */
import type { ClientEntry } from "../../lib/client/sdk/client.ts";
import { withoutMark, textOfType } from "../../lib/core/json/text.ts";
import { validateJson } from "../../lib/core/json/json.ts";

export interface StoredValue {
  /** "" for JSON. */
  readonly contentType: string;
  readonly bytes: Uint8Array;
}

/** As a client has read it. */
export function storedOf({ text, contentType = "", encoding }: ClientEntry): StoredValue {
  if (contentType === "") return { contentType, bytes: Buffer.from(text, "utf8") };
  return { contentType, bytes: Buffer.from(JSON.parse(text) as string, encoding === "base64" ? "base64" : "utf8") };
}

export const PLAIN_TEXT = "text/plain; charset=utf-8";

/** By how files begin, in Latin-1: the few that people store, so that a browser shows them. */
const BEGINNINGS: readonly (readonly [begin: RegExp, contentType: string])[] = [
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
  const text = textIn(file);
  if (text === undefined) return { contentType: typeOf(file), bytes: file };
  const unmarked = withoutMark(file);
  const json = { contentType: "", bytes: unmarked };
  if (validateJson(text.replace(/^\ufeff/, "")).ok && isSame(writtenOut(json), unmarked)) return json;
  const isLines = text.endsWith("\n") && !text.endsWith("\r\n") && unmarked.length === file.length;
  return isLines ? stringValue(text.slice(0, -1)) : { contentType: PLAIN_TEXT, bytes: file };
}

export function stringValue(text: string): StoredValue {
  return { contentType: "", bytes: Buffer.from(JSON.stringify(text), "utf8") };
}

/** A string is a line of text; anything else goes as it is stored. */
export function writtenOut({ contentType, bytes }: StoredValue): Uint8Array {
  const text = contentType === "" ? Buffer.from(bytes).toString("utf8") : "";
  return text.startsWith('"') && text.endsWith('"') ? Buffer.from(`${JSON.parse(text) as string}\n`, "utf8") : bytes;
}

/** Undefined for what is no UTF-8, and for bytes that only happen to be. */
export function textIn(file: Uint8Array): string | undefined {
  if (file.includes(0)) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(file);
  } catch {
    return undefined;
  }
}

/** Why a text that begins as JSON does is none; undefined for any other text. */
export function almostJson(text: string): string | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  const checked = validateJson(text);
  if (checked.ok || isJsonLines(text)) return undefined;
  return `${checked.problem} (at character ${checked.at + 1})`;
}

/** Logs and exports are kept so, and nobody takes them for one value. */
function isJsonLines(text: string): boolean {
  const lines = text.trimEnd().split("\n");
  return lines.length > 1 && lines.every((line) => validateJson(line).ok);
}

function typeOf(file: Uint8Array): string {
  const begin = Buffer.from(file.subarray(0, 16)).toString("latin1");
  return BEGINNINGS.find(([form]) => form.test(begin))?.[1] ?? "application/octet-stream";
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0;
}

/** As JSON on one line: bytes that are no text in base64. */
export function jsonOf({ contentType, bytes }: StoredValue): string {
  const text = Buffer.from(bytes).toString("utf8");
  if (contentType !== "") return JSON.stringify(textOfType(contentType, bytes) ?? Buffer.from(bytes).toString("base64"));
  const checked = validateJson(text);
  return checked.ok ? checked.text : text;
}

/** What a person reads where the bytes themselves would not do. */
export function sizeOf({ contentType, bytes }: StoredValue): string {
  return `${bytes.length} bytes of ${contentType === "" ? "JSON" : contentType}`;
}

/** Whether the bytes can be shown as they are. */
export function isText({ contentType, bytes }: StoredValue): boolean {
  return contentType === "" || textOfType(contentType, bytes) !== undefined;
}
