/** What a key holds, as the node tells it: the value that it shows, and all of them when there are several. */
import { valuesAsTexts } from "../../client/sdk/json-text.ts";
import { textOf, type Ask, type Asker, type Refused } from "../request.ts";

export const JSON_TYPE = "application/json";

/** Of one write, with the text that was written: 1.0 stays 1.0. */
export interface Value {
  readonly type: string;
  /** Undefined for what is no text. */
  readonly text: string | undefined;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly expiresAtMs: number | undefined;
  /** Missing for a value that was made of several. */
  readonly dot?: string;
  readonly node?: string;
  readonly time?: string;
}

export interface Held {
  readonly key: string;
  /** Names all that it holds: a write with it replaces just that. */
  readonly token: string;
  readonly etag: string;
  readonly shown: Value;
  /** When there are several; the one first that is shown. */
  readonly siblings: readonly Value[];
}

/** A value in an answer of the node, its JSON as a string (connect/json-text.ts). */
interface Carried {
  readonly value: string;
  readonly contentType?: string;
  readonly encoding?: "base64";
  readonly expiresIn?: number;
  readonly dot?: string;
  readonly node?: string;
  readonly time?: string;
}

interface Entry extends Carried {
  readonly token: string;
  readonly etag: string;
  readonly values?: readonly Carried[];
}

export async function readHeld(asker: Asker, key: string): Promise<Held | Refused | "missing"> {
  const reply = await asker.ask({ method: "POST", path: "v1/read", body: JSON.stringify({ keys: [key], siblings: true }) });
  if (!reply.ok) return reply;
  const { entries } = JSON.parse(valuesAsTexts(textOf(reply))) as { readonly entries: readonly Entry[] };
  const [entry] = entries;
  if (entry === undefined) return "missing";
  const { token, etag, values = [] } = entry;
  return { key, token, etag, shown: valueIn(entry), siblings: values.map(valueIn) };
}

function valueIn({ value, contentType: type = JSON_TYPE, encoding, expiresIn, dot, node, time }: Carried): Value {
  const expiresAtMs = expiresIn === undefined ? undefined : Date.now() + expiresIn * 1_000;
  const about = {
    type,
    expiresAtMs,
    ...(dot === undefined ? {} : { dot }),
    ...(node === undefined ? {} : { node }),
    ...(time === undefined ? {} : { time }),
  };
  const given = type === JSON_TYPE ? value : (JSON.parse(value) as string);
  if (encoding !== "base64") return { ...about, text: given, bytes: new TextEncoder().encode(given) };
  const bytes = Uint8Array.from(atob(given), (character) => character.charCodeAt(0));
  return { ...about, text: textIn(type, bytes), bytes };
}

/** Siblings come as bytes, whatever they are. */
function textIn(type: string, bytes: Uint8Array): string | undefined {
  if (!isText(type)) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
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
}

/** `seen`: what the write replaces. Without it the key must be new. */
export function putOf(key: string, { type, body, ttlSeconds }: Content, seen?: Held): Ask {
  const headers: Record<string, string> = { "Content-Type": type };
  if (seen === undefined) headers["If-None-Match"] = "*";
  // Of several values the token names those that were shown. Of one the tag does, and what came meanwhile is not replaced unseen.
  else if (seen.siblings.length > 1) headers["Concord-Token"] = seen.token;
  else headers["If-Match"] = seen.etag;
  const query = ttlSeconds === undefined ? "" : `?ttl=${ttlSeconds}`;
  return { method: "PUT", path: pathOf(key) + query, headers, body };
}

export function pathOf(key: string): string {
  // A colon may stand in a path, and is in many keys.
  return `v1/kv/${encodeURIComponent(key).replaceAll("%3A", ":")}`;
}

/** Where the writes of a key come from (GET /v1/why). */
export interface Why {
  readonly rule?: string;
  readonly because: string;
  readonly writes: readonly KnownWrite[];
  /** What was replaced lately, the last first. */
  readonly gone: readonly (Pick<KnownWrite, "dot"> & Partial<KnownWrite> & { readonly by: readonly string[] })[];
  readonly holders: readonly { readonly name: string; readonly holds: "here" | "same" | "other" | "nothing" | "unknown" | "away" }[];
}

interface KnownWrite {
  readonly dot: string;
  readonly node: string;
  readonly time: string;
  /** JSON or text as it was written; missing for other values, and for long ones. */
  readonly value?: string;
}

export async function readWhy(asker: Asker, key: string): Promise<Why | undefined> {
  const reply = await asker.ask({ method: "GET", path: `v1/why/${encodeURIComponent(key)}` });
  return reply.ok ? (JSON.parse(valuesAsTexts(textOf(reply))) as Why) : undefined;
}
