/** Remembers the peers whose proxy refuses large requests, or holds them back. Such a peer never sees them, so this node's pings tell it. */
import type { Log } from "../../core/ports.ts";
import type { Message } from "../../core/wire/message.ts";
import { SIGNATURE_MS } from "../../net/auth/verifier.ts";
import { UPLOAD_BYTES_MIN } from "../../net/transport/idle-timeout.ts";

/** While data cannot pass, each repair is refused again. */
const REMEMBERED_MS = 3_600_000;

export class ProxyLimits {
  readonly #log: Log;
  /** The smallest refused request, by the peer's address. */
  readonly #refused = new Map<string, { readonly bytes: number; readonly text: string; readonly atMs: number }>();

  constructor(log: Log) {
    this.#log = log;
  }

  onResponse(to: string, status: number, sentBytes: number, tookMs: number): void {
    const known = this.#refusedBytes(to);
    if (status < 300 && sentBytes >= (known ?? Infinity)) this.#refused.delete(to);
    // A node checks the signature when the headers arrive, so only a proxy can have let it expire during an upload.
    const wasBuffered = status === 401 && tookMs > SIGNATURE_MS && sentBytes >= UPLOAD_BYTES_MIN;
    if (status !== 413 && !wasBuffered) return;
    const bytes = Math.min(sentBytes, known ?? Infinity);
    const text = (wasBuffered ? bufferedText : tooLargeText)(to, bytes);
    if (known === undefined) this.#log.write("warn", text);
    this.#refused.set(to, { bytes, text, atMs: performance.now() });
  }

  withExtras(to: string, message: Message): Message {
    const refusedBytes = message.kind === "ping" ? this.#refusedBytes(to) : undefined;
    return refusedBytes === undefined ? message : { ...message, extras: { ...message.extras, refusedBytes } };
  }

  attention(): string[] {
    return [...this.#refused].flatMap(([to, { text }]) => (this.#refusedBytes(to) === undefined ? [] : text));
  }

  #refusedBytes(to: string): number | undefined {
    const { bytes, atMs = -Infinity } = this.#refused.get(to) ?? {};
    return performance.now() - atMs < REMEMBERED_MS ? bytes : undefined;
  }
}

function bufferedText(to: string, bytes: number): string {
  return (
    `A proxy in front of ${to} has held a request of ${bytes} bytes back until its signature expired, so large values cannot reach that node. ` +
    "Turn its buffering of requests off, in nginx with proxy_request_buffering off."
  );
}

function tooLargeText(to: string, bytes: number): string {
  return (
    `A proxy in front of ${to} has refused a request of ${bytes} bytes with 413, so large values cannot reach that node. ` +
    "Raise its limit on request bodies to 16 MiB, in nginx with client_max_body_size."
  );
}
