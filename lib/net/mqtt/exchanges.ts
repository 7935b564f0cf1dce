/**
 * Request/response exchanges over the broker. As in HTTP, each request gets one response with a status.
 *
 * With a cluster key, they are signed by the same code as over HTTP (lib/net/auth). A request that is replayed or sent to another node is
 * rejected, and so is a response that is not signed for its request. The broker can read the messages but cannot alter them.
 */
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { SigningSession, type SignedResponse } from "../auth/signing-session.ts";
import { digestOf } from "../auth/signature.ts";
import { Verifier, type Seal } from "../auth/verifier.ts";
import { ConcordError } from "../../core/errors.ts";
import { piecesOf, Reassembler, type Head } from "./pieces.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

export interface ExchangesDeps {
  /** Publishes to the inbox of the node with this instance id. */
  readonly publish: (instance: string, payload: Uint8Array) => void;
  /** This node's address and instance id. */
  readonly self: () => Pick<Head, "from" | "at">;
  /** Undefined without a cluster key. */
  readonly keys: (() => ClusterKeys) | undefined;
  /** A request fails if no part of its response arrives for this long. */
  readonly timeoutMs: number;
  /** Handles an authenticated request. */
  readonly handleRequest: (from: string, body: Uint8Array) => Promise<ExchangeResponse>;
  /** Called for a request that is not signed with the cluster key. */
  readonly onRefused: (from: string, problem: string) => void;
}

export interface ExchangeResponse {
  readonly status: number;
  readonly body: Uint8Array;
}

interface PendingRequest {
  readonly at: string;
  readonly timer: NodeJS.Timeout;
  readonly onProgress: () => void;
  resolve(answer: SignedResponse): void;
}

/** No response arrived in time. */
class ResponseTimeout extends Error {}

/** The number of peers for which signing state is kept. */
const SESSIONS_MAX = 256;

const NO_BODY = new Uint8Array(0);

/** The request line that the signature covers, in addition to the body. */
const ROUTE = { method: "POST", path: "/peer" } as const;

export class Exchanges {
  readonly #deps: ExchangesDeps;
  readonly #pending = new Map<number, PendingRequest>();
  readonly #sessions = new BoundedMap<string, SigningSession>(SESSIONS_MAX);
  readonly #verifier: Verifier | undefined;
  readonly #reassembler = new Reassembler();
  /** Starts at a random value, so that a response from before a restart cannot match a new request. */
  #nextNumber = Math.floor(Math.random() * 2 ** 40);

  constructor(deps: ExchangesDeps) {
    this.#deps = deps;
    this.#verifier = deps.keys && new Verifier(deps.keys);
  }

  /**
   * Rejects with ResponseTimeout, or with `peer-failed` if the response is not signed. `onProgress` is called for each part of a long
   * response.
   */
  async request(instance: string, body: Uint8Array, onProgress: () => void): Promise<ExchangeResponse> {
    const session = this.#sessionWith(instance);
    if (session === undefined) return this.#roundTrip(instance, body, undefined, onProgress);
    const line = { ...ROUTE, from: this.#deps.self().from };
    return session.exchange(line, body, (_, part, sign) => this.#roundTrip(instance, part as Uint8Array | undefined, sign, onProgress));
  }

  /** Handles a message in this node's inbox. */
  async receive(payload: Uint8Array): Promise<void> {
    const message = this.#reassembler.add(payload, performance.now());
    if (message === undefined) return;
    const { head } = message;
    const request = head.kind === "answer" ? this.#pending.get(head.number) : undefined;
    if (request !== undefined && request.at === head.at) {
      request.timer.refresh();
      if ("body" in message) request.resolve({ status: head.status ?? 0, body: message.body, seal: head.sign ?? "" });
      else request.onProgress();
    }
    if (head.kind === "ask" && "body" in message) await this.#respond(head, message.body);
  }

  /** Pending requests are abandoned, and never settle. */
  close(): void {
    for (const { timer } of this.#pending.values()) clearTimeout(timer);
    this.#pending.clear();
  }

  #sessionWith(instance: string): SigningSession | undefined {
    const { keys } = this.#deps;
    if (keys === undefined) return undefined;
    let session = this.#sessions.get(instance);
    if (session === undefined) {
      session = new SigningSession(keys);
      this.#sessions.set(instance, session);
    }
    return session;
  }

  #roundTrip(at: string, body: Uint8Array | undefined, sign: string | undefined, onProgress: () => void): Promise<SignedResponse> {
    const number = this.#nextNumber++;
    return new Promise((resolve, reject) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#pending.delete(number);
      };
      const timer = setTimeout(() => {
        end();
        reject(new ResponseTimeout("no response in time"));
      }, this.#deps.timeoutMs).unref();
      const complete = (answer: SignedResponse): void => {
        end();
        resolve(answer);
      };
      this.#pending.set(number, { at, timer, onProgress, resolve: complete });
      this.#send(at, { kind: "ask", number, sign }, body ?? NO_BODY);
    });
  }

  #send(to: string, head: Omit<Head, "from" | "at">, body: Uint8Array): void {
    for (const piece of piecesOf({ ...head, ...this.#deps.self() }, body)) this.#deps.publish(to, piece);
  }

  async #respond({ number, from, at, sign = "" }: Head, body: Uint8Array): Promise<void> {
    const admitted = this.#admit(from, sign, body);
    const { status, body: response } = "status" in admitted ? admitted : await this.#deps.handleRequest(from, body);
    this.#send(at, { kind: "answer", number, status, sign: admitted.seal?.(status, response) }, response);
  }

  /** A result without a status means that the request is accepted. */
  #admit(from: string, sign: string, body: Uint8Array): { readonly seal?: Seal } | (ExchangeResponse & { readonly seal?: Seal }) {
    if (this.#verifier === undefined) return {};
    const verdict = this.#verifier.check(sign, { ...ROUTE, from });
    switch (verdict.kind) {
      case "stranger":
        this.#deps.onRefused(from, NOT_SIGNED);
        return { status: 401, body: Buffer.from(NOT_SIGNED) };
      case "again":
        return { status: 401, body: Buffer.from(verdict.challenge), seal: verdict.seal };
      case "full":
        return { status: 503, body: NO_BODY, seal: verdict.seal };
      case "peer":
        if (digestOf(body) === verdict.digest) return { seal: verdict.seal };
        return { status: 400, body: Buffer.from("the body is not the one that was signed"), seal: verdict.seal };
    }
  }
}

const NOT_SIGNED = "it is not signed with a key of this cluster: give the peer the same --cluster-key-file";

/** The reason to report for a failed exchange; undefined for a timeout. */
export function failureReason(error: unknown): string | undefined {
  if (error instanceof ResponseTimeout) return undefined;
  return error instanceof ConcordError ? error.message : String(error);
}
