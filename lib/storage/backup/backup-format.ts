/**
 * A backup as bytes: a line that says what it is, and then pieces one after the other, of which the last says that it is the last.
 *
 * Each piece has a head of 16 bytes: a checksum of all that follows, the bytes after the head, its number from 0 on, and its kind. So a file that was
 * cut short, put together from two, or changed in a single bit is told from a whole one. All numbers are little-endian.
 *
 *   about   JSON: whose backup, and begun when
 *   rows    the bytes of the key (2), the bytes of the value and one (4; 0 when the key is gone), the key, the value; a later row takes the place of an
 *           earlier one with the same key
 *   packed  the same, deflated
 *   end     JSON: how many rows there were
 *   failed  JSON: why the node could not go on; such a backup is of no use
 *
 * The rows are those of a data folder (core/data/layout.ts). Whoever changes what they say gives that a new number in `format`, and goes on reading the
 * old ones here as in data folders.
 */
import { crc32, deflateRaw, inflateRawSync } from "node:zlib";
import { promisify } from "node:util";
import { putChars } from "../../core/data/bytes.ts";
import { ConcordError } from "../../core/errors.ts";
import type { StorageChange } from "../../core/ports.ts";
import { STORAGE_KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../lmdb/record.ts";

const FIRST_LINE = Buffer.from("Concord backup 1\n");
const HEAD_BYTES = 16;
const ROW_HEAD_BYTES = 2 + 4;

/** One row of the largest kind, and what goes before it. */
const PIECE_BYTES_MAX = 2 * VALUE_BYTES_MAX;

const KINDS = ["about", "rows", "packed", "end", "failed"] as const;
type Kind = (typeof KINDS)[number];

export interface About {
  /** The node's name. */
  readonly node: string;
  /** When it was begun, as ISO 8601 has it. */
  readonly begun: string;
  /** Of the rows: the same number as in data folders. */
  readonly format: number;
}

const deflate = promisify<Buffer, { readonly level: number }, Buffer>(deflateRaw);

/** Small ones are not worth it. */
const DEFLATE_FROM_BYTES = 1_024;

/** Writes one piece after the other. */
export class PieceWriter {
  #number = 0;
  #rows = 0;

  /** The first, with the line before it. */
  about(about: About): Buffer {
    return Buffer.concat([FIRST_LINE, this.#piece("about", Buffer.from(JSON.stringify(about)))]);
  }

  /** Has read the rows when it returns; another thread deflates them. */
  async rows(rows: readonly StorageChange[]): Promise<Buffer> {
    const plain = encodeRows(rows);
    this.#rows += rows.length;
    if (plain.length < DEFLATE_FROM_BYTES) return this.#piece("rows", plain);
    const packed = await deflate(plain, { level: 1 });
    return packed.length < plain.length ? this.#piece("packed", packed) : this.#piece("rows", plain);
  }

  end(): Buffer {
    return this.#piece("end", Buffer.from(JSON.stringify({ rows: this.#rows })));
  }

  /** In the place of any other. */
  failed(why: string): Buffer {
    return this.#piece("failed", Buffer.from(JSON.stringify({ why })));
  }

  #piece(kind: Kind, content: Buffer): Buffer {
    const piece = Buffer.allocUnsafeSlow(HEAD_BYTES + content.length);
    piece.writeUInt32LE(content.length, 4);
    piece.writeUInt32LE(this.#number++, 8);
    piece.writeUInt32LE(KINDS.indexOf(kind), 12);
    content.copy(piece, HEAD_BYTES);
    piece.writeUInt32LE(crc32(piece.subarray(4)), 0);
    return piece;
  }
}

/** One piece, checked. */
export interface Piece {
  /** As it was read, with its head. The first has the first line before it. */
  readonly bytes: Buffer;
  /** In the first one only. */
  readonly about: About | undefined;
  readonly rows: readonly StorageChange[];
}

/**
 * The pieces of a backup that comes in any parts. Throws ConcordError: `foreign` for something else, `newer-format`, `damaged`, or `storage-failed` with what
 * the node has said in the place of the rest. Who has been given all pieces has a whole backup.
 */
export async function* piecesIn(source: AsyncIterable<Uint8Array>): AsyncGenerator<Piece, void, void> {
  const parts = new Parts(source);
  const line = await parts.take(FIRST_LINE.length);
  checkFirstLine(line);
  let count = 0;
  for (let number = 0; ; number++) {
    const head = await parts.take(HEAD_BYTES);
    const [bytes, kind] = [head.readUInt32LE(4), KINDS[head.readUInt32LE(12)]];
    const isNext = kind === "failed" || (head.readUInt32LE(8) === number && (kind === "about") === (number === 0));
    if (kind === undefined || bytes > PIECE_BYTES_MAX || !isNext) throw damaged(`piece ${number} does not begin as it should`);
    const piece = Buffer.concat([head, await parts.take(bytes)]);
    if (crc32(piece.subarray(4)) !== piece.readUInt32LE(0)) throw damaged(`the checksum of piece ${number} does not match`);
    const content = piece.subarray(HEAD_BYTES);
    if (kind === "failed") throw new ConcordError("storage-failed", parse<{ readonly why: string }>(content).why);
    if (kind === "end") {
      const { rows } = parse<{ readonly rows: number }>(content);
      if (rows !== count) throw damaged(`it has ${count} rows and should have ${rows}`);
      if (await parts.hasMore()) throw damaged("something follows its end");
      return yield { bytes: piece, about: undefined, rows: [] };
    }
    if (kind === "about") {
      yield { bytes: Buffer.concat([line, piece]), about: aboutIn(content), rows: [] };
      continue;
    }
    const rows = decodeRows(kind === "packed" ? inflate(content) : content);
    count += rows.length;
    yield { bytes: piece, about: undefined, rows };
  }
}

/** What comes in parts of any size, taken by the number of bytes. */
class Parts {
  readonly #parts: AsyncIterator<Uint8Array>;
  #rest: Buffer = Buffer.alloc(0);

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#parts = source[Symbol.asyncIterator]();
  }

  /** Throws `damaged` when there are not as many. */
  async take(bytes: number): Promise<Buffer> {
    const taken = [this.#rest];
    let missing = bytes - this.#rest.length;
    while (missing > 0) {
      const next = await this.#parts.next();
      if (next.done === true) throw damaged("it ends too soon");
      const part = Buffer.from(next.value.buffer, next.value.byteOffset, next.value.byteLength);
      taken.push(part);
      missing -= part.length;
    }
    const all = taken.length === 1 ? this.#rest : Buffer.concat(taken);
    this.#rest = all.subarray(bytes);
    return all.subarray(0, bytes);
  }

  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const next = await this.#parts.next();
      if (next.done === true) return false;
      this.#rest = Buffer.from(next.value);
    }
    return true;
  }
}

function checkFirstLine(line: Buffer): void {
  if (line.equals(FIRST_LINE)) return;
  const text = line.toString("latin1");
  if (text.startsWith('{"concord":')) throw new ConcordError("foreign", "it is an export, which concord import takes");
  const number = /^Concord backup (\d+)/.exec(text)?.[1];
  if (number === undefined) throw new ConcordError("foreign", "it is no backup of Concord");
  throw new ConcordError("newer-format", `it is a backup of format ${number}, and this program reads format 1: take a newer one`);
}

function aboutIn(content: Buffer): About {
  const { node, begun, format } = parse<Partial<About>>(content);
  if (typeof node !== "string" || typeof begun !== "string" || !Number.isSafeInteger(format)) throw damaged("it does not say whose it is");
  return { node, begun, format: format! };
}

function encodeRows(rows: readonly StorageChange[]): Buffer {
  const bytes = rows.reduce((sum, { key, value }) => sum + ROW_HEAD_BYTES + key.length + (value?.length ?? 0), 0);
  const content = Buffer.allocUnsafeSlow(bytes);
  let at = 0;
  for (const { key, value } of rows) {
    content.writeUInt16LE(key.length, at);
    content.writeUInt32LE(value === undefined ? 0 : value.length + 1, at + 2);
    at = putChars(content, key, at + ROW_HEAD_BYTES);
    if (value === undefined) continue;
    content.set(value, at);
    at += value.length;
  }
  return content;
}

function decodeRows(content: Buffer): StorageChange[] {
  const rows: StorageChange[] = [];
  for (let at = 0; at < content.length;) {
    const valueAt = at + ROW_HEAD_BYTES + (at + ROW_HEAD_BYTES <= content.length ? content.readUInt16LE(at) : Infinity);
    const valueBytes = valueAt <= content.length ? content.readUInt32LE(at + 2) - 1 : Infinity;
    const end = valueAt + Math.max(valueBytes, 0);
    const keyBytes = valueAt - at - ROW_HEAD_BYTES;
    if (end > content.length || keyBytes === 0 || keyBytes > STORAGE_KEY_BYTES_MAX) throw damaged("a row is longer than its piece");
    const key = content.toString("latin1", at + ROW_HEAD_BYTES, valueAt);
    rows.push({ key, value: valueBytes < 0 ? undefined : content.subarray(valueAt, end) });
    at = end;
  }
  return rows;
}

function inflate(content: Buffer): Buffer {
  try {
    return inflateRawSync(content, { maxOutputLength: PIECE_BYTES_MAX });
  } catch (error) {
    throw damaged(`a piece cannot be unpacked: ${(error as Error).message}`);
  }
}

function parse<T extends object>(content: Buffer): T {
  try {
    const value: unknown = JSON.parse(content.toString());
    if (typeof value === "object" && value !== null) return value as T;
  } catch {
    // Said below.
  }
  throw damaged("a piece is not what it should be");
}

/** The name of the file is for whoever reads it to add. */
function damaged(detail: string): ConcordError {
  return new ConcordError("damaged", detail);
}
