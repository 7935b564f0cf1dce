/** Remembers the peers whose proxy refuses large requests. Such a peer never sees them, so this node's pings tell it. */
import type { Log } from "../../core/ports.ts";
import type { Message } from "../../core/wire/message.ts";

/** While data cannot pass, each repair is refused again. */
const REMEMBERED_MS = 3_600_000;

const TOO_LARGE = 413;

export class ProxyLimits {
  readonly #log: Log;
  /** The smallest refused request, by the peer's address. */
  readonly #refused = new Map<string, { readonly bytes: number; readonly atMs: number }>();

  constructor(log: Log) {
    this.#log = log;
  }

  onResponse(to: string, status: number, sentBytes: number): void {
    const known = this.#refusedBytes(to);
    if (status < 300 && sentBytes >= (known ?? Infinity)) this.#refused.delete(to);
    if (status !== TOO_LARGE) return;
    if (known === undefined) this.#log.write("warn", textOf(to, sentBytes));
    this.#refused.set(to, { bytes: Math.min(sentBytes, known ?? Infinity), atMs: performance.now() });
  }

  withExtras(to: string, message: Message): Message {
    const refusedBytes = message.kind === "ping" ? this.#refusedBytes(to) : undefined;
    return refusedBytes === undefined ? message : { ...message, extras: { ...message.extras, refusedBytes } };
  }

  attention(): string[] {
    return [...this.#refused].flatMap(([to, { bytes }]) => (this.#refusedBytes(to) === undefined ? [] : textOf(to, bytes)));
  }

  #refusedBytes(to: string): number | undefined {
    const { bytes, atMs = -Infinity } = this.#refused.get(to) ?? {};
    return performance.now() - atMs < REMEMBERED_MS ? bytes : undefined;
  }
}

function textOf(to: string, bytes: number): string {
  return (
    `A proxy in front of ${to} has refused a request of ${bytes} bytes with 413, so large values cannot reach that node. ` +
    "Raise its limit on request bodies to 16 MiB, in nginx with client_max_body_size."
  );
}
