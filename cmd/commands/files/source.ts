/**
 * Opens a file or standard input so that it can be read several times, and decompresses gzip. Pipes are copied first, so a pipe is
 * validated before the first write just as a file is.
 */
import { mkdtemp, open, rm, type FileHandle } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { firstBytes, type Bytes } from "../../../lib/client/formats/encoding.ts";
import type { Terminal } from "../../cli/command.ts";
import { fileError } from "../../../lib/core/system-errors.ts";
import { EXIT, Failure, filesFailure, usageFailure } from "../../cli/exit.ts";
import { namesStream } from "./target.ts";

export interface ImportInput {
  readonly name: string;
  readonly bytes: Bytes;
  readonly close: () => Promise<void>;
}

type Content = Omit<ImportInput, "name">;

const CHUNK_BYTES = 256 * 1024;

/** Longer piped input goes to a temporary file. */
const IN_MEMORY_BYTES_MAX = 16 * 1024 * 1024;

/** Throws Failure. */
export async function openSource(file: string | undefined, { stdin }: Terminal): Promise<ImportInput> {
  if (file === undefined && stdin.isTTY === true) throw usageFailure("the FILE is missing: name one, or - for standard input");
  const isStdin = file === undefined || (await namesStream(file, stdin));
  const name = isStdin ? "standard input" : file;
  const raw = await (isStdin ? copyPipe(stdin) : openFile(file)).catch((error: unknown) => {
    throw readFailure(name, error);
  });
  try {
    const isGzip = (await firstBytes(explainErrors(name, raw.bytes()), 2)).toString("hex") === "1f8b";
    const bytes: Bytes = () => explainErrors(name, isGzip ? gunzip(raw.bytes()) : raw.bytes());
    const start = (await firstBytes(bytes(), 32)).toString("latin1");
    // An append-only file begins with a dump, which alone would lack the later writes.
    const isAppendOnly = /\.aof(?:\.\d+\.base\.rdb)?$/.test(name) && /^(?:REDIS|VALKEY)\d/.test(start);
    const advice = isAppendOnly ? APPEND_ONLY : BINARY_FORMATS.find(([signature]) => signature.test(start))?.[1];
    if (advice !== undefined) throw new Failure(EXIT.usage, `${name} ${advice}`);
    return { name, bytes, close: raw.close };
  } catch (error) {
    await raw.close();
    throw error;
  }
}

async function openFile(file: string): Promise<Content> {
  const handle = await open(file);
  if ((await handle.stat()).isFile()) return { bytes: () => readChunks(handle), close: () => handle.close() };
  // A named pipe, or a shell's `<(command)`. The stream closes the handle.
  return copyPipe(handle.createReadStream());
}

async function* readChunks(handle: FileHandle): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

async function copyPipe(pipe: AsyncIterable<Uint8Array>): Promise<Content> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  let spill: FileHandle | undefined;
  try {
    for await (const chunk of pipe) {
      chunks.push(chunk);
      size += chunk.length;
      if (size <= IN_MEMORY_BYTES_MAX) continue;
      spill ??= await openTemporaryFile().catch(spillFailure);
      await spill.appendFile(Buffer.concat(chunks.splice(0))).catch(spillFailure);
    }
  } catch (error) {
    await spill?.close();
    throw error;
  }
  return {
    async *bytes() {
      yield* spill === undefined ? chunks : readChunks(spill);
    },
    close: async () => spill?.close(),
  };
}

/** The file is unlinked at once, so no copy of the data outlives the process, however it ends. */
async function openTemporaryFile(): Promise<FileHandle> {
  const folder = await mkdtemp(join(tmpdir(), "concord-import-"));
  try {
    return await open(join(folder, "input"), "a+", 0o600);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function spillFailure(error: unknown): never {
  const reason = (error as NodeJS.ErrnoException).code ?? String(error);
  throw new Failure(EXIT.usage, `piped input cannot be copied to ${tmpdir()} (${reason}); set TMPDIR, or import from a file`, {
    cause: error,
  });
}

async function* gunzip(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  // Errors surface in the iteration, so the callback has nothing to do.
  yield* pipeline(bytes, createGunzip({ chunkSize: CHUNK_BYTES }), () => undefined) as AsyncIterable<Uint8Array>;
}

async function* explainErrors(name: string, bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* bytes;
  } catch (error) {
    throw readFailure(name, error);
  }
}

function readFailure(name: string, error: unknown): unknown {
  if (error instanceof Failure) return error;
  const isTruncated = (error as NodeJS.ErrnoException).code === "Z_BUF_ERROR";
  return filesFailure(fileError(name, isTruncated ? new Error("the gzip data is truncated") : error, "read"));
}

function viaServer(program: string, flags: string): string {
  return `start a server on it (${program} --port 6390 --dir FOLDER ${flags}), and run concord import --from=redis://localhost:6390`;
}

const APPEND_ONLY = `is an append-only file of Redis or Valkey; ${viaServer("redis-server", "--appendonly yes")}. FOLDER is a copy of the one that holds appendonlydir or appendonly.aof`;

/** Signatures (as Latin-1) of files that users try to import, and what to do instead. */
const BINARY_FORMATS: readonly (readonly [signature: RegExp, advice: string])[] = [
  [/^Concord backup /, "is a backup; use concord restore"],
  [/^PK\x03\x04/, "is a workbook or another zip file; save the sheet as CSV, or unzip it"],
  [/^\xd0\xcf\x11\xe0/, "is an old Excel workbook; save the sheet as CSV"],
  [/^REDIS\d{4}/, `is a Redis dump; ${viaServer("redis-server", "--dbfilename FILE")}`],
  [/^VALKEY\d{3}/, `is a Valkey dump; ${viaServer("valkey-server", "--dbfilename FILE")}`],
  [/^(?:#TS:\d+\r\n|\*\d+\r\n\$\d+\r\n|file appendonly\.aof\.)/, APPEND_ONLY],
  [/^SQLite format 3\0/, "is an SQLite database; save a table with sqlite3 -header -csv FILE 'SELECT …'"],
  [/^(?:BZh\d|\xfd7zXZ|\x28\xb5\x2f\xfd)/, "is compressed, but not with gzip; decompress it and pipe it to concord import -"],
  [/^%PDF-/, "is a PDF"],
];
