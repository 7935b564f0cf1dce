/**
 * Encodes and decodes values. JSON is either parsed, or passed as text (`json: "text"`) to preserve numbers such as 2^53 + 1 and 1.0. Any
 * other value is bytes with a media type. Avoids Node's Buffer, so that it runs in browsers.
 */
import { textOfType } from "../../core/json/text.ts";
import { ClientError } from "./error.ts";
import { valuesAsTexts } from "../../core/json/json-slices.ts";
import type { KeyType } from "./member-types.ts";

const JSON_TYPE = "application/json";
const BYTES_TYPE = "application/octet-stream";

export interface Encoded {
  readonly contentType: string;
  readonly body: string | Uint8Array<ArrayBuffer>;
}

/** Converts between the application's representation of values and the HTTP API's. */
export interface ValueCodec {
  /** Encodes a request body. Throws `invalid`. */
  encode(value: unknown, contentType?: string): Encoded;
  /** Decodes a response whose body is the value itself. */
  decode(bytes: Uint8Array<ArrayBuffer>, contentType: string): unknown;
  /** Parses a JSON response with embedded values. Extract each one with `valueOf`. */
  parse(json: string): unknown;
  valueOf(wire: WireValue): unknown;
}

/** The type of values with `json: "text"`: a string is JSON text, and any other value is bytes. */
export type TextOrBytes = string | Uint8Array<ArrayBuffer>;

export const AS_JAVASCRIPT: ValueCodec = { encode: encodeValue, decode: decodeValue, parse: JSON.parse, valueOf };

/** For `text: "string"`. */
export const WITH_STRINGS: ValueCodec = {
  ...AS_JAVASCRIPT,
  decode: (bytes, contentType) => textOfType(contentType, bytes) ?? decodeValue(bytes, contentType),
  valueOf(wire) {
    const value = valueOf(wire);
    return value instanceof Uint8Array ? (textOfType(typeOf(wire), value) ?? value) : value;
  },
};

export const AS_TEXT: ValueCodec = {
  encode(value, contentType) {
    if (typeof value !== "string") {
      if (bytesIn(value) !== undefined) return encodeValue(value, contentType);
      throw new ClientError("invalid", `with json: "text" a value must be JSON text or bytes, got ${typeof value}`);
    }
    return encodeValue(new TextEncoder().encode(value), contentType ?? JSON_TYPE);
  },
  decode: (bytes, contentType) => (isJson(contentType) ? new TextDecoder().decode(bytes) : bytes),
  parse: (json) => JSON.parse(valuesAsTexts(json)) as unknown,
  valueOf(wire) {
    const { value, contentType = JSON_TYPE, encoding } = wire;
    if (value === undefined || (encoding === undefined && isJson(contentType))) return value;
    return valueOf({ ...wire, value: JSON.parse(value as string) as unknown });
  },
};

/** A string with a non-JSON content type is sent unchanged. Throws `invalid`. */
export function encodeValue(value: unknown, contentType?: string): Encoded {
  const bytes = bytesIn(value);
  if (bytes !== undefined) return { contentType: contentType ?? BYTES_TYPE, body: bytes };
  if (contentType === undefined || isJson(contentType)) return { contentType: JSON_TYPE, body: jsonOf(value) };
  if (typeof value === "string") return { contentType, body: value };
  throw new ClientError("invalid", `a value of type ${contentType} must be a string or bytes`);
}

export function decodeValue(bytes: Uint8Array<ArrayBuffer>, contentType: string): unknown {
  return isJson(contentType) ? JSON.parse(utf8Text(bytes)) : bytes;
}

const decoder = new TextDecoder();

export function utf8Text(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Always a copy. */
export function joinBytes(chunks: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(chunks.reduce((size, { length }) => size + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/** Copies the bytes of an ArrayBuffer or of a view such as a Float32Array, because a request may be sent later. Otherwise undefined. */
export function bytesIn(value: unknown): Uint8Array<ArrayBuffer> | undefined {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer as ArrayBuffer, value.byteOffset, value.byteLength).slice();
  return classOf(value) === "ArrayBuffer" ? new Uint8Array(value as ArrayBuffer).slice() : undefined;
}

/** Unlike `instanceof`, this also works for objects from another realm, such as an iframe or a test sandbox. */
function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** For what JSON.stringify would silently drop or change, by class. */
const CURES: Readonly<Record<string, string>> = {
  Map: "pass Object.fromEntries(map)",
  Set: "pass [...set]",
  Promise: "await it first",
  Blob: "pass await blob.arrayBuffer()",
  File: "pass await file.arrayBuffer()",
  Error: "pass its message",
  Number: "pass a finite number, or null",
  stream: "read it first, such as with await response.arrayBuffer()",
  buffer: "store the bytes under their own key, or encode them as base64",
};

/** Throws `invalid` if JSON cannot represent the value. */
export function jsonOf(value: unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value, rejectLossy);
  } catch (error) {
    if (error instanceof ClientError) throw error;
    throw new ClientError("invalid", `the value cannot be written as JSON: ${String(error)}`, { cause: error });
  }
  if (text !== undefined) return text;
  throw new ClientError("invalid", "the value is undefined, which JSON cannot represent; delete the key, or write null");
}

/** Gets each part after its `toJSON`. It does not test prototypes, so that proxies, class instances and objects of other realms pass. */
function rejectLossy(this: Readonly<Record<string, unknown>>, property: string, part: unknown): unknown {
  if (part === null && classOf(this[property]) === "Date")
    throw new ClientError("invalid", "the value contains an invalid Date, which JSON cannot represent: pass a valid one, or null");
  if (typeof part === "string" || typeof part === "boolean" || part === null || Number.isFinite(part) || Array.isArray(part)) return part;
  // A property that is left out still reads as undefined, but an element would become null.
  if (part === undefined && !Array.isArray(this)) return part;
  const name = Symbol.asyncIterator in Object(part) ? "stream" : classOf(part);
  if (name === "Object") return part;
  const what = typeof part === "number" || part === undefined ? String(part) : `${/^[AEIO]/.test(name) ? "an" : "a"} ${name}`;
  const cure = CURES[bytesIn(part) === undefined ? name : "buffer"] ?? "convert it to plain data, or leave it out";
  throw new ClientError("invalid", `the value contains ${what}, which JSON cannot represent: ${cure}`);
}

/** The properties that represent a value inside a JSON request or response. */
export interface WireValue {
  readonly type?: KeyType;
  readonly value?: unknown;
  readonly contentType?: string;
  readonly encoding?: string;
}

export function valueOf(wire: WireValue): unknown {
  const { value, contentType, encoding } = wire;
  if (wire.value === undefined) return undefined;
  if (encoding === "base64") return bytesOf(String(value));
  // Non-JSON text arrives as a string. Return bytes, as `get` does.
  return contentType === undefined || isJson(contentType) ? value : new TextEncoder().encode(String(value));
}

export function typeOf({ contentType }: WireValue): string {
  return contentType ?? JSON_TYPE;
}

/** Encodes a value for a batch request. */
export function toWireValue(value: unknown, contentType?: string, codec = AS_JAVASCRIPT): WireValue {
  const encoded = codec.encode(value, contentType);
  if (encoded.contentType === JSON_TYPE && typeof encoded.body === "string") return { value };
  const bytes = typeof encoded.body === "string" ? new TextEncoder().encode(encoded.body) : encoded.body;
  return { value: base64Of(bytes), contentType: encoded.contentType, encoding: "base64" };
}

function isJson(contentType: string): boolean {
  return contentType === JSON_TYPE || contentType.split(";", 1)[0]?.trim().toLowerCase() === JSON_TYPE;
}

/** Bytes per String.fromCharCode call, to stay below the engine's argument limit. */
const CHUNK_BYTES = 8 * 1024;

export function base64Of(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) text += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES));
  return btoa(text);
}

function bytesOf(base64: string): Uint8Array<ArrayBuffer> {
  const chars = atob(base64);
  const bytes = new Uint8Array(chars.length);
  for (let at = 0; at < chars.length; at++) bytes[at] = chars.charCodeAt(at);
  return bytes;
}

/**
 * Whether the key must be sent in a request body. URL parsers normalize "." and ".." even when escaped, and nodes reject control characters
 * in URLs.
 */
export function needsKeyInBody(key: string): boolean {
  return key === "." || key === ".." || /[\u0000-\u001f\u007f]/.test(key);
}

/** Encodes a key as a path segment. Throws `invalid`. */
export function encodeKey(key: string): string {
  // Plain JavaScript could otherwise write to the key "undefined" or "[object Object]".
  if (key === undefined || key === null || String(key) === "[object Object]")
    throw new ClientError("invalid", `the key must be a string, got ${classOf(key).toLowerCase()}`);
  // URL parsers normalize these segments even when they are escaped.
  if (key === "." || key === "..")
    throw new ClientError("invalid", `the key ${JSON.stringify(key)} cannot be used in a URL; choose another one`);
  if (key === "") throw new ClientError("invalid", "the key is empty; a key must have 1 to 1024 bytes");
  return encodeText(key);
}

/** The query with its question mark, without the parameters that are undefined or false; "" if none is left. Throws `invalid`. */
export function queryOf(query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  let text = "";
  for (const name in query) {
    const value = query[name];
    if (value !== undefined && value !== false) text += `${text === "" ? "?" : "&"}${name}=${encodeText(String(value))}`;
  }
  return text;
}

/** Throws `invalid` if the text contains an unpaired surrogate. */
export function encodeText(text: string): string {
  try {
    return encodeURIComponent(text);
  } catch {
    throw new ClientError("invalid", "the text contains an unpaired surrogate");
  }
}
