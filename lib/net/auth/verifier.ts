/**
 * Verifies signed requests. A request must be signed with a cluster key, addressed to this process, recent, and not a replay.
 *
 * The nodes' clocks need not agree, because requests carry a time on this process's monotonic clock. A sender that does not know this clock
 * (at first contact, after a restart here, or after it has slept) gets a signed challenge with the current value and retries. A captured
 * request is therefore useless after 30 seconds, on another node, or after a restart. Within the 30 seconds, the used nonces are remembered
 * (replay-window.ts). Only correctly signed requests use memory.
 */
import { randomBytes, type KeyObject } from "node:crypto";
import type { ClusterKeys } from "./cluster-key.ts";
import { ReplayWindow } from "./replay-window.ts";
import { responseMac, NAME_BYTES, readAuthorization, requestMac, sameMac, type RequestLine } from "./signature.ts";

/** Longer than a request normally waits for a connection and a response. An older request just has to be signed again. */
export const SIGNATURE_MS = 30_000;

/** The maximum number of sessions within a minute. Each peer has one session per node, which takes about 300 bytes. */
const SENDERS_MAX = 1_024;

export type Verdict =
  /** Not signed with a key of this cluster. */
  | { readonly kind: "stranger" }
  /** Correctly signed, but stale, replayed or meant for another process. The 401 response carries a challenge. */
  | (Signed & { readonly kind: "again"; readonly challenge: string })
  | (Signed & { readonly kind: "full" })
  | (Signed & { readonly kind: "peer"; readonly digest: string });

interface Signed {
  readonly seal: Seal;
  /** False once the request's key has been removed. */
  readonly isKeyValid: () => boolean;
}

/** Signs the response to the request. */
export type Seal = (status: number, body: string | Uint8Array) => string;

/** The body of a 401 response to a sender that has the key. */
export interface Challenge {
  readonly base: string;
  readonly timeMs: number;
}

interface Sender {
  readonly window: ReplayWindow;
  lastMs: number;
}

export class Verifier {
  /** A getter, because the keys can be rotated at run time. */
  readonly #keys: () => ClusterKeys;
  readonly #nowMs: () => number;
  readonly #base = randomBytes(NAME_BYTES).toString("base64url");
  readonly #senders = new Map<string, Sender>();

  constructor(keys: () => ClusterKeys, nowMs: () => number = () => performance.now()) {
    this.#keys = keys;
    this.#nowMs = nowMs;
  }

  check(authorization: string, line: RequestLine): Verdict {
    const read = readAuthorization(authorization);
    if (read === undefined) return { kind: "stranger" };
    const { claim, mac } = read;
    const key = this.#keys().find((each) => sameMac(requestMac(each, claim, line), mac));
    if (key === undefined) return { kind: "stranger" };
    const signed = { seal: sealOf(key, mac), isKeyValid: () => this.#keys().some((each) => each.equals(key)) };
    const nowMs = this.#nowMs();
    const isFresh = claim.base === this.#base && Math.abs(nowMs - claim.timeMs) <= SIGNATURE_MS;
    if (!isFresh) return this.#challenge(signed, nowMs);
    const sender = this.#senderOf(claim.session, nowMs);
    if (sender === undefined) return { kind: "full", ...signed };
    sender.lastMs = nowMs;
    return sender.window.accept(claim.count) ? { kind: "peer", digest: claim.digest, ...signed } : this.#challenge(signed, nowMs);
  }

  #challenge(signed: Signed, nowMs: number): Verdict {
    const challenge: Challenge = { base: this.#base, timeMs: Math.round(nowMs) };
    return { kind: "again", challenge: JSON.stringify({ error: "sign it again, with this base and time", ...challenge }), ...signed };
  }

  /** Returns undefined if the session table is full. */
  #senderOf(session: string, nowMs: number): Sender | undefined {
    const known = this.#senders.get(session);
    if (known !== undefined) return known;
    if (this.#senders.size >= SENDERS_MAX) this.#dropExpired(nowMs);
    if (this.#senders.size >= SENDERS_MAX) return undefined;
    const sender = { window: new ReplayWindow(), lastMs: nowMs };
    this.#senders.set(session, sender);
    return sender;
  }

  /** A request may be dated one window ahead and then stays valid for another window, so sessions are kept for two. */
  #dropExpired(nowMs: number): void {
    for (const [session, { lastMs }] of this.#senders) if (nowMs - lastMs > 2 * SIGNATURE_MS) this.#senders.delete(session);
  }
}

function sealOf(key: KeyObject, mac: string): Seal {
  return (status, body) => responseMac(key, mac, status, body);
}
