/**
 * A file or standard input to be imported: its first bytes, by which it is recognised, and all of them. What was packed with gzip is unpacked on the way. A file can be
 * read once more, standard input cannot.
 */
import { createReadStream, statSync } from "node:fs";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import type { Terminal } from "../../cli/command.ts";

export interface Source {
  readonly name: string;
  /** The first bytes; all of them when there are no more. */
  readonly head: Uint8Array;
  readonly isWhole: boolean;
  /** It can be read more than once. */
  readonly isFile: boolean;
  bytes(): AsyncIterable<Uint8Array>;
}

/** Enough to recognise a form by, and to hold many rows of a table. */
const HEAD_BYTES = 64 * 1024;

const PIECE_BYTES = 256 * 1024;

/** Throws Failure. */
export async function openSource(file: string | undefined, { stdin }: Terminal): Promise<Source> {
  if (file === undefined && stdin.isTTY === true) throw usageFailure("the FILE is missing: name one, or - for standard input");
  const isFile = file !== undefined && file !== "-";
  const name = isFile ? file : "standard input";
  if (isFile) checkFile(file);
  const raw = (): AsyncIterable<Uint8Array> => (isFile ? createReadStream(file, { highWaterMark: PIECE_BYTES }) : stdin);
  const opened = await readHead(told(name, raw()));
  const isPacked = opened.head[0] === 0x1f && opened.head[1] === 0x8b;
  if (!isPacked) {
    refuseOthers(name, opened.head);
    return { name, isFile, ...opened, bytes: () => (isFile ? again(opened, told(name, raw())) : opened.all()) };
  }
  const unpacked = (): AsyncIterable<Uint8Array> => told(name, gunzip(isFile ? raw() : opened.all()));
  if (isFile) opened.close();
  const inner = await readHead(unpacked());
  refuseOthers(name, inner.head);
  return { name, isFile, ...inner, bytes: () => (isFile ? again(inner, unpacked()) : inner.all()) };
}

function checkFile(file: string): void {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined) throw new Failure(EXIT.usage, `there is no file ${file}`);
  if (stats.isDirectory()) throw new Failure(EXIT.usage, `${file} is a folder: name a file in it`);
}

/** The first opening was for the head alone. */
function again(first: Opened, bytes: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  first.close();
  return bytes;
}

interface Opened {
  readonly head: Uint8Array;
  readonly isWhole: boolean;
  /** The head too. */
  all(): AsyncIterable<Uint8Array>;
  close(): void;
}

async function readHead(bytes: AsyncIterable<Uint8Array>): Promise<Opened> {
  const iterator = bytes[Symbol.asyncIterator]();
  const pieces: Uint8Array[] = [];
  let size = 0;
  let isWhole = false;
  while (size < HEAD_BYTES && !isWhole) {
    const next = await iterator.next();
    isWhole = next.done === true;
    if (next.done === true) continue;
    pieces.push(next.value);
    size += next.value.length;
  }
  return {
    head: Buffer.concat(pieces),
    isWhole,
    async *all() {
      yield* pieces;
      if (!isWhole) yield* { [Symbol.asyncIterator]: () => iterator };
    },
    close: () => void iterator.return?.()?.catch(() => undefined),
  };
}

async function* gunzip(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  // What goes wrong is thrown where the result is read.
  yield* pipeline(bytes, createGunzip({ chunkSize: PIECE_BYTES }), () => undefined) as AsyncIterable<Uint8Array>;
}

async function* told(name: string, bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* bytes;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const why = code === "EACCES" ? "this user may not read it" : code === "Z_BUF_ERROR" ? "its gzip is cut short" : message;
    throw new Failure(EXIT.usage, `${name} cannot be read: ${why}`, { cause: error });
  }
}

/** How files begin that hold no text, in Latin-1, and what to do with them. */
const OTHERS: readonly (readonly [begin: RegExp, advice: string])[] = [
  [/^Concord backup /, "is a backup: concord restore brings it back, into a folder or into a node"],
  [/^PK\x03\x04/, "is a workbook or another zip: save the sheet as CSV, or unpack it"],
  [/^\xd0\xcf\x11\xe0/, "is an old Excel workbook: save the sheet as CSV"],
  [/^REDIS\d{4}/, "is a dump of Redis: start a redis-server with it, and say --from=redis://localhost:6379"],
  [/^SQLite format 3\0/, "is an SQLite database: save a table with sqlite3 -header -csv FILE 'SELECT …'"],
  [/^(?:BZh|\xfd7zXZ|\x28\xb5\x2f\xfd)/, "is packed: unpack it, and pipe it in: concord import -"],
  [/^%PDF-/, "is a PDF"],
];

function refuseOthers(name: string, head: Uint8Array): void {
  const begin = Buffer.from(head.subarray(0, 20)).toString("latin1");
  const advice = OTHERS.find(([form]) => form.test(begin))?.[1];
  if (advice !== undefined) throw new Failure(EXIT.usage, `${name} ${advice}`);
}
