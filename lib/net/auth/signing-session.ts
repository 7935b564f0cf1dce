/**
 * Signs the requests to one peer. Tracks the offset of the peer's clock and the nonce counter.
 *
 * An initial empty request fetches the peer's clock (verifier.ts). The response is signed and bound to that request, so a man in the middle
 * cannot forge the clock.
 */
import { randomBytes, type KeyObject } from "node:crypto";
import { ConcordError } from "../../core/errors.ts";
import type { ClusterKeys } from "./cluster-key.ts";
import { responseMac, digestOf, NAME_BYTES, requestMac, sameMac, writeAuthorization, type RequestLine } from "./signature.ts";
import type { Challenge } from "./verifier.ts";
import { proxyReason } from "./proxy-reason.ts";

export interface SignedResponse {
  readonly status: number;
  /** The response has a Retry-After header. */
  readonly isBusy?: boolean;
  readonly body: Uint8Array;
  /** The Authentication-Info header. */
  readonly seal: string;
}

/** Sends a request with the given Authorization header. Rejects if there is no response. */
export type SendSigned = (line: RequestLine, body: string | Uint8Array | undefined, authorization: string) => Promise<SignedResponse>;

/** The process that has sent a challenge. */
interface Receiver {
  readonly base: string;
  /** Its clock minus this node's. */
  readonly aheadMs: number;
}

/** A load balancer that takes turns reaches the same node again within this many requests. */
const BALANCED_ATTEMPTS_MAX = 16;

export class SigningSession {
  readonly #keys: () => ClusterKeys;
  readonly #nowMs: () => number;
  readonly #session = randomBytes(NAME_BYTES).toString("base64url");
  #count = 0;
  #receiver: Receiver = { base: "", aheadMs: 0 };

  constructor(keys: () => ClusterKeys, nowMs: () => number = () => performance.now()) {
    this.#keys = keys;
    this.#nowMs = nowMs;
  }

  /** Rejects with `peer-failed` if the response is not signed with the same key as the request. */
  async exchange(line: RequestLine, body: string | Uint8Array | undefined, send: SendSigned): Promise<SignedResponse> {
    if (this.#receiver.base === "") await this.#exchangeOnce(this.#receiver, { ...line, method: "POST", path: "/peer" }, undefined, send);
    let response = await this.#exchangeOnce(this.#receiver, line, body, send);
    const receiver = this.#receiver;
    for (let attempts = 0; response.status === 401 && attempts < BALANCED_ATTEMPTS_MAX; attempts++) {
      response = await this.#exchangeOnce(receiver, line, body, send);
      // Only a refusal by another process is worth a further attempt.
      if (response.status === 401 && readChallenge(response.body).base === receiver.base) break;
    }
    return response;
  }

  /** The Authorization header for a request whose response needs no check. Valid only after an exchange. */
  authorize(line: RequestLine): string {
    return this.#sign(this.#receiver, line, undefined).authorization;
  }

  #sign({ base, aheadMs }: Receiver, line: RequestLine, body: string | Uint8Array | undefined) {
    const key = this.#keys()[0] as KeyObject;
    const timeMs = Math.max(0, Math.round(this.#nowMs() + aheadMs));
    const claim = { base, timeMs, session: this.#session, count: this.#count++, digest: digestOf(body ?? "") };
    const mac = requestMac(key, claim, line);
    return { key, mac, authorization: writeAuthorization(claim, mac) };
  }

  async #exchangeOnce(
    receiver: Receiver,
    line: RequestLine,
    body: string | Uint8Array | undefined,
    send: SendSigned,
  ): Promise<SignedResponse> {
    const { key, mac, authorization } = this.#sign(receiver, line, body);
    const response = await send(line, body, authorization);
    const expected = responseMac(key, mac, response.status, response.body);
    if (!sameMac(expected, response.seal)) throw new ConcordError("peer-failed", signatureProblem(response));
    if (response.status === 401) this.#applyChallenge(response.body);
    return response;
  }

  #applyChallenge(body: Uint8Array): void {
    const { base, timeMs } = readChallenge(body);
    this.#receiver = { base, aheadMs: timeMs - this.#nowMs() };
  }
}

/** Validates the challenge although it is signed, because the peer may run another version. */
function readChallenge(body: Uint8Array): Challenge {
  try {
    const { base, timeMs } = JSON.parse(Buffer.from(body).toString("utf8")) as Partial<Challenge>;
    if (typeof base === "string" && Number.isSafeInteger(timeMs)) return { base, timeMs: timeMs as number };
  } catch {
    // Fall through to the error below.
  }
  throw new ConcordError("peer-failed", "it rejected the signature without sending a valid challenge");
}

function signatureProblem({ status, seal }: SignedResponse): string {
  if (seal !== "") return "its response was signed with a different cluster key, or was modified in transit";
  if (status === 401) return "it does not know this node's cluster key";
  const reason = proxyReason(status) ?? "it belongs to another cluster, or runs without the key";
  return `it answered ${status}, not signed with the cluster key: ${reason}`;
}
