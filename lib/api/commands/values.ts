/**
 * Strings of Redis as values of the store, and back, so that both faces read what the other has written.
 *
 * SET stores whole numbers as JSON numbers, which increments of all nodes add up to; other UTF-8 as text/plain; anything else as bytes. GET gives the
 * letters of a JSON string, the text of other JSON, and bytes as they are.
 */
import { isUtf8 } from "node:buffer";
import { keyToBytes } from "../../core/data/layout.ts";
import type { Kv, KvOperation, KvValue } from "../../core/interface/kv.ts";
import { validateJson } from "../../core/json/json.ts";
import type { Policies, PolicyName } from "../../core/policy/names.ts";
import { Refused } from "./reply.ts";

const TEXT = "text/plain; charset=utf-8";
const BYTES = "application/octet-stream";

/** Hashes and sets are entries whose policy merges them by their parts. */
export type Kind = "string" | "hash" | "set";

export interface Values {
  readonly kv: Kv;
  /** The same over another one. */
  on(kv: Kv): Values;
  /** Undefined when the key is not there, or holds a hash or a set without anything in it. */
  get(key: Buffer): KvValue | undefined;
  /** The same for a value that was already read. */
  unlessEmpty(key: string, value: KvValue | undefined): KvValue | undefined;
  kindOf(key: string, value: KvValue): Kind;
  policyOf(key: string): PolicyName;
  /** What is to be written for a string. */
  stringAt(key: Buffer, bytes: Buffer): StringWrite;
}

export type StringWrite = Pick<KvOperation, "key" | "value" | "contentType" | "validated">;

export function createValues(kv: Kv, policies: Policies): Values {
  const policyOf = (key: string): PolicyName => (policies.rules.length === 0 ? "latest" : policies.of(keyToBytes(key)));

  const kindOf = (key: string, { contentType, value, rule }: KvValue): Kind => {
    if (contentType !== "" || (value[0] !== OPEN_OBJECT && value[0] !== OPEN_ARRAY)) return "string";
    const policy = rule === "latest" ? policyOf(key) : rule;
    if (policy === "fields" && value[0] === OPEN_OBJECT) return "hash";
    return policy === "union" && value[0] === OPEN_ARRAY ? "set" : "string";
  };

  const unlessEmpty = (key: string, value: KvValue | undefined): KvValue | undefined => {
    const isEmpty = value !== undefined && value.value.length === 2 && value.contentType === "" && kindOf(key, value) !== "string";
    return isEmpty ? undefined : value;
  };

  const stringFor = (key: string, bytes: Buffer): StringWrite => {
    if (isWholeNumber(bytes)) return { key, value: bytes, contentType: "", validated: true };
    if (!isUtf8(bytes)) return { key, value: bytes, contentType: BYTES };
    const policy = policyOf(key);
    // The other policies take JSON alone, and say what they need of a text.
    const isJson = policy !== "latest" && policy !== "siblings" && validateJson(bytes.toString("utf8")).ok;
    return { key, value: bytes, contentType: isJson ? "" : TEXT };
  };

  return {
    kv,
    stringAt: (given, bytes) => stringFor(keyOf(given), bytes),
    on: (other) => createValues(other, policies),
    policyOf,
    kindOf,
    unlessEmpty,
    get(given) {
      const key = keyOf(given);
      return unlessEmpty(key, kv.get(key));
    },
  };
}

const [QUOTE, OPEN_OBJECT, OPEN_ARRAY] = [0x22, 0x7b, 0x5b];

/** The store's keys are text. Throws Refused. */
export function keyOf(given: Buffer): string {
  const key = given.toString("utf8");
  if (key.includes("\ufffd") && !isUtf8(given)) throw new Refused("ERR a key is UTF-8 text here: write other bytes as hex or base64");
  return key;
}

/** The bytes that GET gives. */
export function bytesOf({ contentType, value }: Pick<KvValue, "contentType" | "value">): Uint8Array {
  if (contentType !== "" || value[0] !== QUOTE) return value;
  return Buffer.from(lettersOf(textOf(value)), "utf8");
}

export function textOf({ buffer, byteOffset, byteLength }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("utf8");
}

/** A JSON string as its letters, other JSON as its text. */
export function lettersOf(json: string): string {
  if (!json.startsWith('"')) return json;
  return json.endsWith('"') && !json.includes("\\") ? json.slice(1, -1) : (JSON.parse(json) as string);
}

/** The text as a part of a hash or a set: a number, if it is one that comes out again as it went in, or a string. Throws Refused. */
export function partOf(given: Buffer): string {
  if (isWholeNumber(given)) return given.toString("latin1");
  if (!isUtf8(given))
    throw new Refused("ERR hashes and sets hold UTF-8 text here: write other bytes as hex or base64, or to a key of their own");
  return JSON.stringify(given.toString("utf8"));
}

/** A field's name, or an element. Throws Refused for what is no text. */
export function textOfPart(given: Buffer): string {
  return lettersOf(partOf(given));
}

/** 2^53 has sixteen digits. */
const DIGITS_MAX = 15;

/** Written as JSON writes it, and small enough to be counted with. */
function isWholeNumber(bytes: Buffer): boolean {
  const first = bytes[0] === 0x2d ? 1 : 0;
  const digits = bytes.length - first;
  if (digits === 0 || digits > DIGITS_MAX || (bytes[first] === 0x30 && bytes.length > 1)) return false;
  for (let i = first; i < bytes.length; i++) if (bytes[i]! < 0x30 || bytes[i]! > 0x39) return false;
  return true;
}
