/**
 * Questions and answers through the broker, as HTTP has them: each question is answered once, with a status.
 *
 * With a cluster key they are signed as over HTTP, by the same code (auth/conversation.ts, auth/verifier.ts): a question that is sent a second time, or to
 * another node, is refused, and an answer that is not signed for this very question is none. The broker can read what it passes on, and cannot change it.
 */
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { Conversation, type SealedAnswer } from "../auth/conversation.ts";
import { digestOf } from "../auth/signature.ts";
import { Verifier, type Seal } from "../auth/verifier.ts";
import { ConcordError } from "../../core/errors.ts";
import { piecesOf, Puzzle, type Head } from "./pieces.ts";

export interface ExchangesDeps {
  /** To the node with this instance. */
  readonly publish: (instance: string, payload: Uint8Array) => void;
  /** This node, as the others know it. */
  readonly self: () => Pick<Head, "from" | "at">;
  /** Undefined without a cluster key. */
  readonly keys: (() => ClusterKeys) | undefined;
  /** An answer of which nothing has come for so long is given up. */
  readonly timeoutMs: number;
  /** Answers a question that may be asked. */
  readonly answer: (from: string, body: Uint8Array) => Promise<Said>;
  /** Somebody without the cluster key has asked. */
  readonly onRefused: (from: string, problem: string) => void;
}

export interface Said {
  readonly status: number;
  readonly body: Uint8Array;
}

interface Asked {
  readonly at: string;
  readonly timer: NodeJS.Timeout;
  readonly onMoving: () => void;
  resolve(answer: SealedAnswer): void;
}

/** Nobody has answered. */
export class Silence extends Error {}

/** Peers that this node has talked to since its start. */
const CONVERSATIONS_MAX = 256;

const NO_BODY = new Uint8Array(0);

/** What a signature says of the request beside its body. */
const ROUTE = { method: "POST", path: "/peer" } as const;

export class Exchanges {
  readonly #deps: ExchangesDeps;
  readonly #asked = new Map<number, Asked>();
  readonly #conversations = new Map<string, Conversation>();
  readonly #verifier: Verifier | undefined;
  readonly #puzzle = new Puzzle();
  /** Begins at random, so that an answer to this node as it was before a restart is not taken for another. */
  #number = Math.floor(Math.random() * 2 ** 40);

  constructor(deps: ExchangesDeps) {
    this.#deps = deps;
    this.#verifier = deps.keys && new Verifier(deps.keys);
  }

  /** Rejects with Silence, or with `peer-failed` if the answer is not signed. `onMoving` is called when a part of a long answer has come. */
  async ask(instance: string, body: Uint8Array, onMoving: () => void): Promise<Said> {
    const conversation = this.#conversationWith(instance);
    if (conversation === undefined) return this.#carry(instance, body, undefined, onMoving);
    const line = { ...ROUTE, from: this.#deps.self().from };
    return conversation.exchange(line, body, (_, part, sign) => this.#carry(instance, part as Uint8Array | undefined, sign, onMoving));
  }

  /** Something was published for this node. */
  async take(payload: Uint8Array): Promise<void> {
    const come = this.#puzzle.add(payload, performance.now());
    if (come === undefined) return;
    const { head } = come;
    const asked = head.kind === "answer" ? this.#asked.get(head.number) : undefined;
    if (asked !== undefined && asked.at === head.at) {
      asked.timer.refresh();
      if ("body" in come) asked.resolve({ status: head.status ?? 0, body: come.body, seal: head.sign ?? "" });
      else asked.onMoving();
    }
    if (head.kind === "ask" && "body" in come) await this.#answer(head, come.body);
  }

  /** Nobody who waits is answered any more. */
  close(): void {
    for (const { timer } of this.#asked.values()) clearTimeout(timer);
    this.#asked.clear();
  }

  #conversationWith(instance: string): Conversation | undefined {
    const { keys } = this.#deps;
    if (keys === undefined) return undefined;
    let conversation = this.#conversations.get(instance);
    if (conversation === undefined) {
      conversation = new Conversation(keys);
      this.#conversations.set(instance, conversation);
      if (this.#conversations.size > CONVERSATIONS_MAX) this.#conversations.delete(this.#conversations.keys().next().value!);
    }
    return conversation;
  }

  #carry(at: string, body: Uint8Array | undefined, sign: string | undefined, onMoving: () => void): Promise<SealedAnswer> {
    const number = this.#number++;
    return new Promise((resolve, reject) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#asked.delete(number);
      };
      const timer = setTimeout(() => {
        end();
        reject(new Silence("no answer in time"));
      }, this.#deps.timeoutMs).unref();
      const take = (answer: SealedAnswer): void => {
        end();
        resolve(answer);
      };
      this.#asked.set(number, { at, timer, onMoving, resolve: take });
      this.#send(at, { kind: "ask", number, sign }, body ?? NO_BODY);
    });
  }

  #send(to: string, head: Omit<Head, "from" | "at">, body: Uint8Array): void {
    for (const piece of piecesOf({ ...head, ...this.#deps.self() }, body)) this.#deps.publish(to, piece);
  }

  async #answer({ number, from, at, sign = "" }: Head, body: Uint8Array): Promise<void> {
    const admitted = this.#admit(from, sign, body);
    const { status, body: answer } = "status" in admitted ? admitted : await this.#deps.answer(from, body);
    this.#send(at, { kind: "answer", number, status, sign: admitted.seal?.(status, answer) }, answer);
  }

  /** Without a status: the question may be answered. */
  #admit(from: string, sign: string, body: Uint8Array): { readonly seal?: Seal } | (Said & { readonly seal?: Seal }) {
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

/** What the asker is told of an answer that is none; undefined if nobody has answered. */
export function whyFailed(error: unknown): string | undefined {
  if (error instanceof Silence) return undefined;
  return error instanceof ConcordError ? error.message : String(error);
}
