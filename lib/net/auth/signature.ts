/**
 * The signatures of peer requests and responses, and their wire format.
 *
 *   authorization: Concord BASE.TIME.SESSION.COUNT.DIGEST.MAC        in a request
 *   authentication-info: MAC                                         in its response
 *
 * The request MAC is an HMAC-SHA-256 over these fields, the method, the path and the From header. DIGEST is the SHA-256 of the body, so an
 * unauthenticated request can be rejected before its body is read. The response MAC covers the request MAC, the status and the body, so a
 * response cannot be forged or reused for another request.
 *
 * TIME is in milliseconds since the receiver started, and BASE identifies that start. Wall clocks are not used (verifier.ts). SESSION and
 * COUNT form the nonce: a random id of the sender and a counter that never repeats.
 */
import { createHmac, hash, timingSafeEqual, type KeyObject } from "node:crypto";

/** The fields of the Authorization header, without the MAC. */
export interface Claim {
  /** Empty until the sender has received a challenge. */
  readonly base: string;
  readonly timeMs: number;
  readonly session: string;
  readonly count: number;
  /** The SHA-256 of the body. */
  readonly digest: string;
}

export interface RequestLine {
  readonly method: string;
  /** Includes the query, exactly as sent. */
  readonly path: string;
  /** The sender's address, if it sends one. */
  readonly from: string;
}

/** The length of the random ids BASE and SESSION. */
export const NAME_BYTES = 12;

const SCHEME = "Concord ";

/** Matches 12-byte ids and 32-byte digests in base64url, and safe integers. */
const FIELDS = /^([\w-]{16})?\.(\d{1,15})\.([\w-]{16})\.(\d{1,15})\.([\w-]{43})\.([\w-]{43})$/;

export function digestOf(body: string | Uint8Array): string {
  return hash("sha256", body, "base64url");
}

export function requestMac(key: KeyObject, { base, timeMs, session, count, digest }: Claim, { method, path, from }: RequestLine): string {
  const text = `concord request 1\n${base}\n${timeMs}\n${session}\n${count}\n${method}\n${path}\n${from}\n${digest}`;
  return createHmac("sha256", key).update(text).digest("base64url");
}

export function responseMac(key: KeyObject, mac: string, status: number, body: string | Uint8Array): string {
  return createHmac("sha256", key)
    .update(`concord answer 1\n${mac}\n${status}\n${digestOf(body)}`)
    .digest("base64url");
}

export function writeAuthorization({ base, timeMs, session, count, digest }: Claim, mac: string): string {
  return `${SCHEME}${base}.${timeMs}.${session}.${count}.${digest}.${mac}`;
}

export function isSigned(authorization: string): boolean {
  return authorization.startsWith(SCHEME);
}

/** Returns undefined for a malformed header. */
export function readAuthorization(authorization: string): { readonly claim: Claim; readonly mac: string } | undefined {
  const [matched, base = "", timeMs, session = "", count, digest = "", mac = ""] = FIELDS.exec(authorization.slice(SCHEME.length)) ?? [];
  if (matched === undefined || !isSigned(authorization)) return undefined;
  return { claim: { base, timeMs: Number(timeMs), session, count: Number(count), digest }, mac };
}

/** Compares in constant time. */
export function sameMac(one: string, other: string): boolean {
  const a = Buffer.from(one);
  const b = Buffer.from(other);
  return a.length === b.length && timingSafeEqual(a, b);
}
