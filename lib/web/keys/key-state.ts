/** Reads a key's state from the node (its value, siblings and history), and builds the requests that change it. */
import { valuesAsTexts } from "../../core/json/json-slices.ts";
import { looksBinary } from "../format.ts";
import { jsonOf, textOf, withQuery, type ApiRequest, type ApiClient, type ApiFailure } from "../request.ts";
import type { KeyType } from "./key-types.ts";

export const JSON_TYPE = "application/json";

/** One value, with its text exactly as written: 1.0 stays 1.0. */
export interface Value {
  readonly keyType: KeyType;
  /** The media type. */
  readonly type: string;
  /** Undefined for a binary value. */
  readonly text: string | undefined;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly expiresAtMs: number | undefined;
  /** Missing for a value that was merged from several. */
  readonly dot?: string;
  readonly node?: string;
  readonly time?: string;
}

export interface KeyRef {
  readonly key: string;
  readonly db: number;
}

interface KeyVersion extends KeyRef {
  /** Covers all the values. A write with this token replaces exactly those. */
  readonly token: string;
  readonly etag: string;
}

/** What the node tells about a key without reading its value. */
export interface KeyHead extends KeyVersion {
  readonly type: KeyType;
  /** The number of members of a collection. */
  readonly count: number;
  /** The number of concurrent values. */
  readonly siblings: number;
  readonly contested: KeyState["contested"];
  readonly expiresAtMs: number | undefined;
  /** Only for a HyperLogLog. */
  readonly cardinality: number | undefined;
  /** Only for a stream. */
  readonly groups: readonly ConsumerGroup[] | undefined;
}

export interface ConsumerGroup {
  readonly name: string;
  readonly consumers: number;
  readonly pending: number;
  readonly lastDeliveredId: string;
  /** Null if deleted records make it unknown. */
  readonly lag: number | null;
}

/** A key with its whole value. */
export interface KeyState extends KeyVersion {
  readonly shown: Value;
  /** The concurrent values, if there are several. The one that reads return comes first. */
  readonly siblings: readonly Value[];
  /** The first names of the members that have several values, if only members do. */
  readonly contested: readonly string[] | undefined;
  /** The siblings hold only the contested members. */
  readonly isPartial: boolean;
}

/** A value in a response, after `valuesAsTexts` has turned its JSON into a string. */
interface WireValue {
  readonly type: KeyType;
  readonly value: string;
  readonly contentType?: string;
  readonly encoding?: "base64";
  readonly expiresIn?: number;
  readonly dot?: string;
  readonly node?: string;
  readonly time?: string;
}

interface Entry extends WireValue {
  readonly token: string;
  readonly etag: string;
  readonly values?: readonly WireValue[];
  readonly contested?: readonly string[];
  readonly partial?: true;
}

type WireHead = Pick<KeyHead, "type" | "count" | "token" | "etag" | "contested" | "cardinality" | "groups"> & {
  readonly siblings?: number;
  readonly expiresIn?: number;
};

export async function readKeyHead(client: ApiClient, { key, db }: KeyRef): Promise<KeyHead | ApiFailure | "missing"> {
  const reply = await client.send({ method: "GET", path: withQuery(pathOf({ key, db }, "collections"), { limit: 1, details: true }) });
  if (!reply.ok) return reply.code === "missing" ? "missing" : reply;
  const { type, count, token, etag, cardinality, groups, contested, siblings = 1, expiresIn } = jsonOf(reply) as WireHead;
  return { key, db, type, count, token, etag, cardinality, groups, siblings, contested, expiresAtMs: deadlineOf(expiresIn) };
}

/** The token that comes with `siblings` resolves a conflict, so only a write that is meant to do that may send it. */
export async function readKeyState(client: ApiClient, { key, db }: KeyRef, siblings = true): Promise<KeyState | ApiFailure | "missing"> {
  const body = JSON.stringify({ keys: [key], siblings });
  const reply = await client.send({ method: "POST", path: inDatabase("v1/read?types", db), body });
  if (!reply.ok) return reply;
  const { entries } = JSON.parse(valuesAsTexts(textOf(reply))) as { readonly entries: readonly Entry[] };
  const [entry] = entries;
  if (entry === undefined) return "missing";
  const { token, etag, values = [], contested, partial } = entry;
  return { key, db, token, etag, shown: valueIn(entry), siblings: values.map(valueIn), contested, isPartial: partial === true };
}

export function deadlineOf(expiresIn: number | undefined): number | undefined {
  return expiresIn === undefined ? undefined : Date.now() + expiresIn * 1_000;
}

/** The time to live with which a write keeps this deadline. */
export function secondsUntil(expiresAtMs: number | undefined): number | undefined {
  return expiresAtMs === undefined ? undefined : Math.max(1, Math.round((expiresAtMs - Date.now()) / 1_000));
}

function valueIn({ type: keyType, value, contentType: type = JSON_TYPE, encoding, expiresIn, dot, node, time }: WireValue): Value {
  const metadata = {
    keyType,
    type,
    expiresAtMs: deadlineOf(expiresIn),
    ...(dot === undefined ? {} : { dot }),
    ...(node === undefined ? {} : { node }),
    ...(time === undefined ? {} : { time }),
  };
  const raw = type === JSON_TYPE ? value : (JSON.parse(value) as string);
  if (encoding !== "base64")
    return { ...metadata, text: type !== JSON_TYPE && looksBinary(raw) ? undefined : raw, bytes: new TextEncoder().encode(raw) };
  const bytes = Uint8Array.from(atob(raw), (character) => character.charCodeAt(0));
  return { ...metadata, text: textIn(type, bytes), bytes };
}

/** Siblings arrive as bytes, even if they are text. */
function textIn(type: string, bytes: Uint8Array): string | undefined {
  if (!isText(type)) return undefined;
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return looksBinary(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

export function isText(type: string): boolean {
  return /^text\/|^application\/(?:[\w.-]+\+)?(?:json|xml|yaml|x-www-form-urlencoded)\b/.test(type);
}

export interface Content {
  readonly type: string;
  readonly body: string | Blob;
  readonly ttlSeconds?: number | undefined;
  /** A key that exists then keeps its deadline. Sending the remaining seconds would move it. */
  readonly keepsDeadline: boolean;
  /** The node refuses a body of another shape, and a key that has another type. */
  readonly keyType?: KeyType | undefined;
}

/** Builds a PUT that replaces `seen`. Without `seen`, the key must not exist yet. */
export function putOf(ref: KeyRef, { type, body, ttlSeconds, keepsDeadline, keyType }: Content, seen?: KeyState): ApiRequest {
  const headers: Record<string, string> = { "Content-Type": type };
  if (seen === undefined) headers["If-None-Match"] = "*";
  // With siblings, the token replaces just those displayed. With one value, the ETag prevents overwriting a newer write.
  else if (seen.siblings.length > 1) headers["Concord-Token"] = seen.token;
  else headers["If-Match"] = seen.etag;
  return {
    method: "PUT",
    path: withQuery(pathOf(ref), { type: keyType, ttl: keepsDeadline && seen !== undefined ? "keep" : ttlSeconds }),
    headers,
    body,
  };
}

export function pathOf({ key, db }: KeyRef, route: "kv" | "collections" | "why" = "kv", action = ""): string {
  // Colons are valid in a path and common in keys, so keep them readable.
  return inDatabase(`v1/${route}/${encodeURIComponent(key).replaceAll("%3A", ":")}${action}`, db);
}

/** A browser removes "." and ".." from a path, however they are escaped. */
export function hasPath({ key }: KeyRef): boolean {
  return !/^\.{0,2}$/.test(key);
}

export function inDatabase(path: string, db: number): string {
  return withQuery(path, { db: db === 0 ? undefined : db });
}

/** A key's write history, from GET /v1/why. */
export interface Why {
  readonly because: string;
  readonly writes: readonly KnownWrite[];
  /** Recently replaced writes, newest first. */
  readonly gone: readonly (Pick<KnownWrite, "dot"> & Partial<KnownWrite> & { readonly by: readonly string[] })[];
  readonly holders: readonly { readonly name: string; readonly holds: "here" | "same" | "other" | "nothing" | "unknown" | "away" }[];
}

interface KnownWrite {
  readonly dot: string;
  readonly node: string;
  readonly time: string;
  /** Set if the write holds one member of a collection. */
  readonly member?: string;
  /** The JSON or text as written. Missing for long values. */
  readonly value?: string;
}

export async function readWhy(client: ApiClient, ref: KeyRef): Promise<Why | undefined> {
  const reply = await client.send({ method: "GET", path: pathOf(ref, "why") });
  const hideBase64 = (_: string, part: Partial<WireValue> | null) => (part?.encoding === "base64" ? { ...part, value: "‹bytes›" } : part);
  return reply.ok ? (JSON.parse(valuesAsTexts(textOf(reply)), hideBase64) as Why) : undefined;
}
