/** A tap for the proxy that parses the traffic between nodes, and splits its bytes into HTTP headers, protocol overhead and entries. */
import { atOnce } from "../../lib/core/steps.ts";
import { decodeEntriesSteps, decodeFrame, encodeFrame, inflate } from "../../lib/core/wire/frame.ts";
import type { Message } from "../../lib/core/wire/message.ts";
import { PART_HEAD_BYTES, readPartHead } from "../../lib/core/wire/pages.ts";
import type { Tap } from "./proxy.ts";

/** One request, response, or page of a response. */
export interface WireMessage {
  readonly kind: Message["kind"] | "none" | "unknown";
  readonly headerBytes: number;
  /** The size of the frame without its entries. */
  readonly protocolBytes: number;
  readonly entryBytes: number;
  readonly entries: number;
  /** It answers a request for compression. */
  readonly deflates?: boolean;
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
  /** The chunked body that is being read. */
  #open: { parts: Buffer; headerBytes: number } | undefined;
  /** Whether its pages are compressed, which its first frame says. */
  #deflates: boolean | undefined;

  constructor(onCrossing: (crossing: WireMessage) => void) {
    this.#onCrossing = onCrossing;
  }

  push(chunk: Buffer): void {
    this.#waiting = Buffer.concat([this.#waiting, chunk]);
    while (this.#open === undefined ? this.#readHead() : this.#readChunk(this.#open));
  }

  /** Also reads a body with a Content-Length. Returns false if more bytes are needed. */
  #readHead(): boolean {
    const headEnd = this.#waiting.indexOf("\r\n\r\n") + 4;
    if (headEnd < 4) return false;
    const head = this.#waiting.toString("latin1", 0, headEnd);
    const length = Number(/\r\ncontent-length: *(\d+)/i.exec(head)?.[1] ?? 0);
    if (this.#waiting.length < headEnd + length) return false;
    if (/\r\ntransfer-encoding: *chunked/i.test(head)) this.#open = { parts: Buffer.alloc(0), headerBytes: headEnd };
    else this.#onCrossing(crossingOf(headEnd, this.#waiting.subarray(headEnd, headEnd + length)));
    this.#waiting = this.#waiting.subarray(headEnd + length);
    return true;
  }

  /** Between nodes, only multi-page responses are chunked. The chunk framing counts as headers. */
  #readChunk(open: { parts: Buffer; headerBytes: number }): boolean {
    const lineEnd = this.#waiting.indexOf("\r\n") + 2;
    const length = Number.parseInt(this.#waiting.toString("latin1", 0, lineEnd), 16);
    const end = lineEnd + length + 2;
    if (lineEnd < 2 || this.#waiting.length < end) return false;
    open.headerBytes += end - length;
    open.parts = Buffer.concat([open.parts, this.#waiting.subarray(lineEnd, lineEnd + length)]);
    this.#waiting = this.#waiting.subarray(end);
    while (open.parts.length >= PART_HEAD_BYTES) {
      const { isPage, bytes } = readPartHead(open.parts);
      const partEnd = PART_HEAD_BYTES + bytes;
      if (open.parts.length < partEnd) break;
      const part = open.parts.subarray(PART_HEAD_BYTES, partEnd);
      const crossing = isPage ? pageCrossingOf(open.headerBytes, part, this.#deflates) : partCrossingOf(open.headerBytes, part);
      this.#deflates ??= crossing.deflates;
      this.#onCrossing(crossing);
      open.parts = open.parts.subarray(partEnd);
      open.headerBytes = 0;
    }
    if (length > 0) return true;
    this.#onCrossing({ kind: "repair-answer", headerBytes: open.headerBytes, protocolBytes: 0, entryBytes: 0, entries: 0 });
    this.#open = this.#deflates = undefined;
    return true;
  }
}

/** The whole page counts as entries, including its length and checksum. */
function pageCrossingOf(headerBytes: number, page: Buffer, isDeflated = false): WireMessage {
  const entries = atOnce(decodeEntriesSteps(isDeflated ? inflate(page) : page));
  const entryBytes = PART_HEAD_BYTES + page.length;
  return { kind: "repair-answer", headerBytes, protocolBytes: 0, entryBytes, entries: entries.length };
}

function partCrossingOf(headerBytes: number, frame: Buffer): WireMessage {
  const crossing = crossingOf(headerBytes, frame);
  return { ...crossing, protocolBytes: PART_HEAD_BYTES + crossing.protocolBytes };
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
  const deflates = message.extras?.deflates === true;
  return { kind: message.kind, headerBytes, protocolBytes, entryBytes: body.length - protocolBytes, entries, deflates };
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
