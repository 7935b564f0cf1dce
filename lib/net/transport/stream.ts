/**
 * The sending end of the lasting connection to one peer (core/wire/stream.ts).
 *
 * Nothing waits for it: while it is being opened, has failed or is silent, messages travel as requests. So a proxy that cannot carry it,
 * or that drops it without notice, costs only speed. Large frames also travel as requests, and so do those for a node that is embedded in
 * another program's server.
 */
import type { WebSocket } from "ws";
import { decodeEnvelope, encodeEnvelope, ENVELOPE_BYTES_MAX, STREAM_REQUESTS_MAX } from "../../core/wire/stream.ts";
import type { SignedResponse } from "../auth/signing-session.ts";
import { TLS_VERSION_MIN, type TlsTexts } from "../auth/tls-files.ts";
import { perAddress } from "./connector.ts";

export interface StreamOptions {
  readonly url: string;
  readonly tls: TlsTexts | undefined;
  /** The connection is closed if a request makes no progress for this long. */
  readonly timeoutMs: number;
  /** It is also closed after this long without a request, before a proxy would forget it. */
  readonly idleMs: number;
  /** The headers of the opening request. */
  headers(): Record<string, string>;
  /** The peer has closed the connection, or it has broken. */
  onHungUp(): void;
}

/** The connection has ended before the reply. The request may be repeated elsewhere. */
export class StreamClosed extends Error {}

interface Pending {
  resolve(response: SignedResponse): void;
  reject(error: Error): void;
  onProgress(): void;
}

/** After this long without a sign of the peer, new messages avoid the connection. A slow receiver gives a sign twice as often. */
const SILENT_MS = 1_000;

/** The pause after a connection has ended. */
const REOPEN_MS = 1_000;

/** The pause after a connection could not be opened, probably because of a proxy. */
const REFUSED_MS = 60_000;

export class PeerStream {
  readonly #options: StreamOptions;
  readonly #pending = new Map<number, Pending>();
  #state: "closed" | "opening" | "open" | "ended" = "closed";
  #socket: WebSocket | undefined;
  #timer: NodeJS.Timeout | undefined;
  #number = 0;
  #notBeforeMs = -Infinity;
  /** When the peer last gave a sign, or the wait for one began. */
  #activeMs = 0;

  constructor(options: StreamOptions) {
    this.#options = options;
  }

  get isReady(): boolean {
    if (this.#state !== "open" || this.#pending.size >= STREAM_REQUESTS_MAX) return false;
    return this.#pending.size === 0 || performance.now() - this.#activeMs < SILENT_MS;
  }

  /** The peer has offered the connection. Opens it in the background, unless an attempt has just failed. */
  open(): void {
    if (this.#state !== "closed" || performance.now() < this.#notBeforeMs) return;
    this.#state = "opening";
    this.#connect().catch(() => this.#close(REFUSED_MS, new StreamClosed()));
  }

  /** Rejects with StreamClosed, or with a TimeoutError. `onProgress` is called while the peer receives a large frame. */
  request(frame: Uint8Array, signature: string, onProgress: () => void): Promise<SignedResponse> {
    return new Promise((resolve, reject) => {
      if (this.#state !== "open") return reject(new StreamClosed());
      if (this.#pending.size === 0) this.#activeMs = performance.now();
      const number = (this.#number = (this.#number + 1) >>> 0);
      this.#pending.set(number, { resolve, reject, onProgress });
      this.#socket!.send(encodeEnvelope({ number, signature, frame }));
    });
  }

  /** Closes the connection for good. */
  end(): void {
    this.#close(0, new StreamClosed());
    this.#state = "ended";
  }

  async #connect(): Promise<void> {
    const { WebSocket } = await import("ws");
    if (this.#state !== "opening") return;
    const { url, tls, timeoutMs } = this.#options;
    const secured = tls && ({ cert: tls.cert, key: tls.key, ca: tls.ca, minVersion: TLS_VERSION_MIN } as const);
    const limits = { maxPayload: ENVELOPE_BYTES_MAX, perMessageDeflate: false, handshakeTimeout: timeoutMs, autoPong: false };
    const socket = new WebSocket(url, { ...limits, ...perAddress(timeoutMs), ...secured, headers: this.#options.headers() });
    this.#socket = socket;
    // A close event follows every error.
    socket.on("error", () => undefined);
    socket.on("open", () => this.#onOpen());
    socket.on("message", (bytes: Buffer) => socket === this.#socket && this.#onMessage(bytes));
    socket.on("ping", () => socket === this.#socket && this.#onProgress());
    socket.on("close", () => socket === this.#socket && this.#onClosed());
  }

  #onOpen(): void {
    this.#state = "open";
    this.#activeMs = performance.now();
    this.#timer = setInterval(() => this.#checkTimeouts(), SILENT_MS).unref();
  }

  #onMessage(bytes: Buffer): void {
    this.#activeMs = performance.now();
    try {
      const { number, signature, frame } = decodeEnvelope(bytes);
      const pending = this.#pending.get(number);
      if (pending === undefined) throw new StreamClosed();
      this.#pending.delete(number);
      pending.resolve({ status: frame.length === 0 ? 204 : 200, body: frame, seal: signature });
    } catch {
      this.#close(REFUSED_MS, new StreamClosed());
    }
  }

  #onProgress(): void {
    this.#activeMs = performance.now();
    for (const pending of this.#pending.values()) pending.onProgress();
  }

  #onClosed(): void {
    const wasOpen = this.#state === "open";
    this.#close(wasOpen ? REOPEN_MS : REFUSED_MS, new StreamClosed());
    if (wasOpen) this.#options.onHungUp();
  }

  #checkTimeouts(): void {
    const { idleMs, timeoutMs } = this.#options;
    const silentMs = performance.now() - this.#activeMs;
    if (silentMs >= (this.#pending.size === 0 ? idleMs : timeoutMs)) this.#close(0, new DOMException("no answer in time", "TimeoutError"));
  }

  #close(pauseMs: number, error: Error): void {
    if (this.#state === "ended") return;
    this.#state = "closed";
    this.#notBeforeMs = performance.now() + pauseMs;
    clearInterval(this.#timer);
    this.#socket?.terminate();
    this.#socket = undefined;
    for (const pending of this.#pending.values()) pending.reject(error);
    this.#pending.clear();
  }
}
