/** A tap for the proxy that parses the traffic between nodes, and splits its bytes into HTTP headers, protocol overhead and entries. */
import { decodeFrame, encodeFrame } from "../../lib/core/wire/frame.ts";
import type { Message } from "../../lib/core/wire/message.ts";
import type { Tap } from "./proxy.ts";

/** One request or response. */
export interface WireMessage {
  readonly kind: Message["kind"] | "none" | "unknown";
  readonly headerBytes: number;
  /** The size of the frame without its entries. */
  readonly protocolBytes: number;
  readonly entryBytes: number;
  readonly entries: number;
}

/** Appends each message to `messages`. */
export function recordInto(messages: WireMessage[]): Tap {
  const record = (message: WireMessage): void => void messages.push(message);
  return () => {
    const readers = { up: new HttpReader(record), down: new HttpReader(record) };
    return (chunk, direction) => readers[direction].push(chunk);
  };
}

/** Parses the HTTP messages in one direction of a connection. */
class HttpReader {
  readonly #onCrossing: (crossing: WireMessage) => void;
  #waiting = Buffer.alloc(0);

  constructor(onCrossing: (crossing: WireMessage) => void) {
    this.#onCrossing = onCrossing;
  }

  push(chunk: Buffer): void {
    this.#waiting = Buffer.concat([this.#waiting, chunk]);
    while (this.#readMessage());
  }

  /** Returns false if more bytes are needed. */
  #readMessage(): boolean {
    const headEnd = this.#waiting.indexOf("\r\n\r\n") + 4;
    if (headEnd < 4) return false;
    const head = this.#waiting.toString("latin1", 0, headEnd);
    const length = Number(/\r\ncontent-length: *(\d+)/i.exec(head)?.[1] ?? 0);
    if (this.#waiting.length < headEnd + length) return false;
    this.#onCrossing(crossingOf(headEnd, this.#waiting.subarray(headEnd, headEnd + length)));
    this.#waiting = this.#waiting.subarray(headEnd + length);
    return true;
  }
}

function crossingOf(headerBytes: number, body: Buffer): WireMessage {
  const decoded = decodeFrame(body);
  if (!decoded.ok) {
    const kind = body.length === 0 ? "none" : "unknown";
    return { kind, headerBytes, protocolBytes: body.length, entryBytes: 0, entries: 0 };
  }
  const { message } = decoded;
  const entries = "entries" in message ? message.entries.length : 0;
  const protocolBytes = "entries" in message ? encodeFrame({ ...message, entries: [] }).length : body.length;
  return { kind: message.kind, headerBytes, protocolBytes, entryBytes: body.length - protocolBytes, entries };
}

export interface Sums {
  readonly exchanges: number;
  readonly headerBytes: number;
  readonly protocolBytes: number;
  readonly entryBytes: number;
  readonly entries: number;
}

/** Sums the messages of the given kinds. The first kind must be the request. */
export function sumOf(crossings: readonly WireMessage[], kinds: readonly WireMessage["kind"][]): Sums {
  const chosen = crossings.filter(({ kind }) => kinds.includes(kind));
  const sum = (of: (crossing: WireMessage) => number): number => chosen.reduce((total, crossing) => total + of(crossing), 0);
  return {
    exchanges: chosen.filter(({ kind }) => kind === kinds[0]).length,
    headerBytes: sum(({ headerBytes }) => headerBytes),
    protocolBytes: sum(({ protocolBytes }) => protocolBytes),
    entryBytes: sum(({ entryBytes }) => entryBytes),
    entries: sum(({ entries }) => entries),
  };
}

export const REPAIR = ["repair-request", "repair-answer"] as const;
export const PINGS = ["ping", "pong"] as const;
