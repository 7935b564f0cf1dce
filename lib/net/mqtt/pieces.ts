/**
 * A message between nodes as MQTT payloads: a line of JSON that says what it is, and behind it the bytes, in pieces that any broker takes. So a value, or a
 * page of a repair, may be larger than what the broker lets through at once.
 *
 *   {"kind":"ask","number":7,"from":"mqtt:node2/5f…","at":"09…","piece":0,"pieces":2}⏎ 65,536 bytes
 *
 * Pieces of one message come in order. When one is missing, the whole is given up, as a lost message is.
 */
import { FRAME_BYTES_MAX } from "../../core/wire/frame.ts";

export interface Head {
  readonly kind: "ask" | "answer";
  /** Drawn by the asker. The answer repeats it. */
  readonly number: number;
  /** The address of the sender. */
  readonly from: string;
  /** The instance of the sender: where it reads. */
  readonly at: string;
  /** Of an answer, as in HTTP. */
  readonly status?: number | undefined;
  /** What is signed over it, if there is a cluster key. */
  readonly sign?: string | undefined;
}

export interface Whole {
  readonly head: Head;
  readonly body: Uint8Array;
}

/** Under the smallest limit that a broker in use is known to have, which is 128 KiB. */
export const PIECE_BYTES = 64 * 1024;

const PIECES_MAX = Math.ceil(FRAME_BYTES_MAX / PIECE_BYTES) + 1;

/** Of all messages that are not complete: a few of the largest ones. */
const BYTES_MAX = 4 * FRAME_BYTES_MAX;

/** A piece that comes so late finds nobody waiting for the whole. */
const KEPT_MS = 30_000;

export function* piecesOf(head: Head, body: Uint8Array): Generator<Uint8Array> {
  const pieces = Math.max(1, Math.ceil(body.length / PIECE_BYTES));
  for (let piece = 0; piece < pieces; piece++) {
    const line = Buffer.from(`${JSON.stringify(pieces === 1 ? head : { ...head, piece, pieces })}\n`, "utf8");
    yield Buffer.concat([line, body.subarray(piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES)]);
  }
}

interface Part {
  readonly head: Head;
  readonly pieces: number;
  readonly bodies: Uint8Array[];
  readonly sinceMs: number;
  bytes: number;
}

/** Puts pieces together. What is no piece, or comes out of order, is dropped: anybody may write to a topic. */
export class Puzzle {
  readonly #parts = new Map<string, Part>();
  #bytes = 0;

  /** Returns the message when this was its last piece; until then what has come of it. */
  add(payload: Uint8Array, nowMs: number): Whole | Pick<Whole, "head"> | undefined {
    const read = readPiece(payload);
    if (read === undefined) return undefined;
    const { head, body, piece, pieces } = read;
    if (pieces === 1) return { head, body };
    const name = `${head.kind} ${head.number} ${head.at}`;
    const known = this.#parts.get(name);
    const part = piece === 0 ? { head, pieces, bodies: [], sinceMs: nowMs, bytes: 0 } : known;
    if (known !== undefined && known !== part) this.#drop(name, known);
    if (part === undefined) return undefined;
    if (part.bodies.length !== piece || part.pieces !== pieces || !this.#makeRoom(body.length, nowMs)) {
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

  #drop(name: string, part: Part): void {
    if (this.#parts.get(name) !== part) return;
    this.#parts.delete(name);
    this.#bytes -= part.bytes;
  }

  #makeRoom(bytes: number, nowMs: number): boolean {
    if (this.#bytes + bytes <= BYTES_MAX) return true;
    for (const [name, part] of this.#parts) if (nowMs - part.sinceMs > KEPT_MS) this.#drop(name, part);
    return this.#bytes + bytes <= BYTES_MAX;
  }
}

interface Piece extends Whole {
  readonly piece: number;
  readonly pieces: number;
}

/** Bytes of the first line: two addresses and a signature. */
const HEAD_BYTES_MAX = 4_096;

const LINE_END = 0x0a;

function readPiece(payload: Uint8Array): Piece | undefined {
  const end = payload.subarray(0, HEAD_BYTES_MAX).indexOf(LINE_END);
  if (end < 0 || payload.length - end - 1 > PIECE_BYTES) return undefined;
  let said: Readonly<Record<string, unknown>>;
  try {
    said = JSON.parse(Buffer.from(payload.subarray(0, end)).toString("utf8")) as Readonly<Record<string, unknown>>;
  } catch {
    return undefined;
  }
  const { kind, number, from, at, status, sign, piece = 0, pieces = 1 } = said ?? {};
  if ((kind !== "ask" && kind !== "answer") || !isWhole(number) || typeof from !== "string" || typeof at !== "string") return undefined;
  if (!isWhole(piece) || !isWhole(pieces) || piece >= pieces || pieces > PIECES_MAX) return undefined;
  if ((status !== undefined && !isWhole(status)) || (sign !== undefined && typeof sign !== "string")) return undefined;
  return { head: { kind, number, from, at, status, sign }, body: payload.subarray(end + 1), piece, pieces };
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
