/**
 * Values on their way between a program and a node. What a node holds as JSON a program has as JavaScript has it, or as its text (`json: "text"`),
 * which keeps what JavaScript would change: 2^53 + 1, and 1.0. Anything else is bytes with a media type. Without Node's Buffer, so that it runs in browsers.
 */
import { ClientError } from "./error.ts";
import { valuesAsTexts } from "./json-text.ts";

const JSON_TYPE = "application/json";
const BYTES_TYPE = "application/octet-stream";

export interface Encoded {
  readonly contentType: string;
  readonly body: string | Uint8Array<ArrayBuffer>;
}

/** In which form a program gives and gets its values. */
export interface ValueForm {
  /** As the body of a request. Throws `invalid`. */
  encode(value: unknown, contentType?: string): Encoded;
  /** Of an answer that is nothing but the value. */
  decode(bytes: Uint8Array<ArrayBuffer>, contentType: string): unknown;
  /** An answer in JSON that has values in it: each is found by `valueOf`. */
  parse(json: string): unknown;
  valueOf(carried: Carried): unknown;
}

/** What a program gets that has asked for the text of JSON: a string is JSON, and anything else bytes. It gives the same. */
export type TextOrBytes = string | Uint8Array<ArrayBuffer>;

export const AS_JAVASCRIPT: ValueForm = { encode: encodeValue, decode: decodeValue, parse: JSON.parse, valueOf };

export const AS_TEXT: ValueForm = {
  encode(value, contentType) {
    if (typeof value !== "string") {
      if (bytesIn(value) !== undefined) return encodeValue(value, contentType);
      throw new ClientError("invalid", `this client takes JSON as its text, and was given a value of type ${typeof value}`);
    }
    return encodeValue(new TextEncoder().encode(value), contentType ?? JSON_TYPE);
  },
  decode: (bytes, contentType) => (isJson(contentType) ? new TextDecoder().decode(bytes) : bytes),
  parse: (json) => JSON.parse(valuesAsTexts(json)) as unknown,
  valueOf(carried) {
    const { value, contentType = JSON_TYPE, encoding } = carried;
    if (value === undefined || (encoding === undefined && isJson(contentType))) return value;
    return valueOf({ ...carried, value: JSON.parse(value as string) as unknown });
  },
};

/** Throws `invalid`. With another content type than JSON a text is sent as it stands. */
export function encodeValue(value: unknown, contentType?: string): Encoded {
  const bytes = bytesIn(value);
  if (bytes !== undefined) return { contentType: contentType ?? BYTES_TYPE, body: bytes };
  if (contentType === undefined || isJson(contentType)) return { contentType: JSON_TYPE, body: jsonOf(value) };
  if (typeof value === "string") return { contentType, body: value };
  throw new ClientError("invalid", `a value of type ${contentType} is given as a text or as bytes`);
}

export function decodeValue(bytes: Uint8Array<ArrayBuffer>, contentType: string): unknown {
  return isJson(contentType) ? JSON.parse(new TextDecoder().decode(bytes)) : bytes;
}

/** What a buffer or a view of one holds, such as a Float32Array; undefined for any other value. */
function bytesIn(value: unknown): Uint8Array<ArrayBuffer> | undefined {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer as ArrayBuffer, value.byteOffset, value.byteLength);
  return classOf(value) === "ArrayBuffer" ? new Uint8Array(value as ArrayBuffer) : undefined;
}

/** Also of what comes from another window or test environment, whose classes are others of the same names. */
function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

const BYTES_INSIDE = "bytes are a value of their own, or stand in JSON as base64";

/** What JavaScript writes as {} without a word, and what to give instead. */
const LOST_IN_JSON: Readonly<Record<string, string>> = {
  Map: "give Object.fromEntries(map)",
  Set: "give [...set]",
  WeakMap: "nobody can list what it holds",
  WeakSet: "nobody can list what it holds",
  Promise: "await it first",
  Blob: "give await blob.arrayBuffer()",
  File: "give await file.arrayBuffer()",
  ArrayBuffer: BYTES_INSIDE,
  DataView: BYTES_INSIDE,
};

/** Throws `invalid` for what JSON cannot say. */
export function jsonOf(value: unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    throw new ClientError("invalid", `the value cannot be written as JSON: ${String(error)}`, { cause: error });
  }
  if (text?.includes("{}") === true) JSON.stringify(value, refuseLost);
  if (text !== undefined) return text;
  throw new ClientError("invalid", `the value is ${typeof value}, which JSON cannot say; delete the key, or write null`);
}

function refuseLost(_name: string, part: unknown): unknown {
  const name = classOf(part);
  if (!Object.hasOwn(LOST_IN_JSON, name)) return part;
  throw new ClientError("invalid", `the value holds a ${name}, which JSON cannot say: ${LOST_IN_JSON[name]}`);
}

/** The members of a JSON answer that hold a value. */
export interface Carried {
  readonly value?: unknown;
  readonly contentType?: string;
  readonly encoding?: string;
}

export function valueOf({ value, contentType, encoding }: Carried): unknown {
  if (encoding === "base64") return bytesOf(String(value));
  // Text of a media type travels as text, and is bytes here as `get` gives them.
  return contentType === undefined || isJson(contentType) ? value : new TextEncoder().encode(String(value));
}

export function typeOf({ contentType }: Carried): string {
  return contentType ?? JSON_TYPE;
}

/** As a batch takes it. */
export function carry(value: unknown, contentType?: string, form = AS_JAVASCRIPT): Carried {
  const encoded = form.encode(value, contentType);
  if (encoded.contentType === JSON_TYPE && typeof encoded.body === "string") return { value };
  const bytes = typeof encoded.body === "string" ? new TextEncoder().encode(encoded.body) : encoded.body;
  return { value: base64Of(bytes), contentType: encoded.contentType, encoding: "base64" };
}

function isJson(contentType: string): boolean {
  return contentType.split(";", 1)[0]?.trim().toLowerCase() === JSON_TYPE;
}

/** Arguments of one call. */
const PART = 8 * 1024;

function base64Of(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += PART) text += String.fromCharCode(...bytes.subarray(at, at + PART));
  return btoa(text);
}

function bytesOf(base64: string): Uint8Array<ArrayBuffer> {
  const chars = atob(base64);
  const bytes = new Uint8Array(chars.length);
  for (let at = 0; at < chars.length; at++) bytes[at] = chars.charCodeAt(at);
  return bytes;
}

/** Every URL class takes "." and ".." for steps, escaped or not, and nodes refuse control characters in a URL: such a key travels in a body. */
export function isForBody(key: string): boolean {
  return key === "." || key === ".." || /[\u0000-\u001f\u007f]/.test(key);
}

/** As a segment of a path. Throws `invalid`. */
export function encodeKey(key: string): string {
  // Every URL class takes these for steps, escaped or not.
  if (key === "." || key === "..")
    throw new ClientError("invalid", `the key ${JSON.stringify(key)} cannot stand in a URL; choose another one`);
  if (key === "") throw new ClientError("invalid", "the key is empty; a key has 1 to 1024 bytes");
  return encodeText(key);
}

/** Throws `invalid`. */
export function encodeText(text: string): string {
  try {
    return encodeURIComponent(text);
  } catch {
    throw new ClientError("invalid", "the text holds half of a surrogate pair");
  }
}
