/**
 * Splits a message between nodes into MQTT payloads, and reassembles it. Each payload is a JSON header line followed by a piece of the
 * body. A value or a repair page can therefore exceed the broker's message size limit.
 *
 *   {"kind":"ask","number":7,"from":"mqtt:node2/5f…","at":"09…","piece":0,"pieces":2}⏎ 65,536 bytes
 *
 * The pieces of a message arrive in order. If one is missing, the whole message counts as lost.
 */
import { FRAME_BYTES_MAX } from "../../core/wire/frame.ts";

export interface Head {
  readonly kind: "ask" | "answer";
  /** Chosen by the initiator and repeated in the response. */
  readonly number: number;
  /** The address of the sender. */
  readonly from: string;
  /** The sender's instance id, which names its inbox. */
  readonly at: string;
  /** The HTTP status of a response. */
  readonly status?: number | undefined;
  /** The signature, if there is a cluster key. */
  readonly sign?: string | undefined;
}

export interface WholeMessage {
  readonly head: Head;
  readonly body: Uint8Array;
}

/** Below 128 KiB, the smallest known limit of a common broker. */
export const PIECE_BYTES = 64 * 1024;

const PIECES_MAX = Math.ceil(FRAME_BYTES_MAX / PIECE_BYTES) + 1;

/** Total for all incomplete messages. */
const BYTES_MAX = 4 * FRAME_BYTES_MAX;

/** An incomplete message of this age has timed out, and may be evicted. */
const STALE_MS = 30_000;

export function* piecesOf(head: Head, body: Uint8Array): Generator<Uint8Array> {
  const pieces = Math.max(1, Math.ceil(body.length / PIECE_BYTES));
  for (let piece = 0; piece < pieces; piece++) {
    const line = Buffer.from(`${JSON.stringify(pieces === 1 ? head : { ...head, piece, pieces })}\n`, "utf8");
    yield Buffer.concat([line, body.subarray(piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES)]);
  }
}

interface PartialMessage {
  readonly head: Head;
  readonly pieces: number;
  readonly bodies: Uint8Array[];
  readonly sinceMs: number;
  bytes: number;
}

/** Reassembles messages. Invalid and out-of-order pieces are dropped, because any client can publish to a topic. */
export class Reassembler {
  readonly #parts = new Map<string, PartialMessage>();
  #bytes = 0;

  /** Returns the whole message after its last piece, and only the header before that. */
  add(payload: Uint8Array, nowMs: number): WholeMessage | Pick<WholeMessage, "head"> | undefined {
    const read = readPiece(payload);
    if (read === undefined) return undefined;
    const { head, body, piece, pieces } = read;
    if (pieces === 1) return { head, body };
    const name = `${head.kind} ${head.number} ${head.at}`;
    const known = this.#parts.get(name);
    const part = piece === 0 ? { head, pieces, bodies: [], sinceMs: nowMs, bytes: 0 } : known;
    if (known !== undefined && known !== part) this.#drop(name, known);
    if (part === undefined) return undefined;
    if (part.bodies.length !== piece || part.pieces !== pieces || !this.#makeSpace(body.length, nowMs)) {
      this.#drop(name, part);
      return undefined;
    }
    part.bodies.push(body);
    part.bytes += body.length;
    this.#bytes += body.length;
    this.#parts.set(name, part);
    if (part.bodies.length < pieces) return { head };
    this.#drop(name, part);
    return { head: part.head, body: Buffer.concat(part.bodies) };
  }

  #drop(name: string, part: PartialMessage): void {
    if (this.#parts.get(name) !== part) return;
    this.#parts.delete(name);
    this.#bytes -= part.bytes;
  }

  #makeSpace(bytes: number, nowMs: number): boolean {
    if (this.#bytes + bytes <= BYTES_MAX) return true;
    for (const [name, part] of this.#parts) if (nowMs - part.sinceMs > STALE_MS) this.#drop(name, part);
    return this.#bytes + bytes <= BYTES_MAX;
  }
}

interface Piece extends WholeMessage {
  readonly piece: number;
  readonly pieces: number;
}

/** Enough for two addresses and a signature. */
const HEAD_BYTES_MAX = 4_096;

const LINE_END = 0x0a;

function readPiece(payload: Uint8Array): Piece | undefined {
  const end = payload.subarray(0, HEAD_BYTES_MAX).indexOf(LINE_END);
  if (end < 0 || payload.length - end - 1 > PIECE_BYTES) return undefined;
  let fields: Readonly<Record<string, unknown>>;
  try {
    fields = JSON.parse(Buffer.from(payload.subarray(0, end)).toString("utf8")) as Readonly<Record<string, unknown>>;
  } catch {
    return undefined;
  }
  const { kind, number, from, at, status, sign, piece = 0, pieces = 1 } = fields ?? {};
  if ((kind !== "ask" && kind !== "answer") || !isNonNegativeInteger(number) || typeof from !== "string" || typeof at !== "string")
    return undefined;
  if (!isNonNegativeInteger(piece) || !isNonNegativeInteger(pieces) || piece >= pieces || pieces > PIECES_MAX) return undefined;
  if ((status !== undefined && !isNonNegativeInteger(status)) || (sign !== undefined && typeof sign !== "string")) return undefined;
  return { head: { kind, number, from, at, status, sign }, body: payload.subarray(end + 1), piece, pieces };
}

function isNonNegativeInteger(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
