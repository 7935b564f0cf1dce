/**
 * Direct I/O, which bypasses the page cache. It saves a copy per write, and keeps a long WAL from evicting the data file from memory.
 *
 * It requires whole blocks and block-aligned memory. Where it is not supported, the caller uses ordinary writes.
 */
import { constants, open, type FileHandle } from "node:fs/promises";
import { blockAfter } from "./wal-record.ts";

export interface DirectFile {
  /** Opened with O_DSYNC. */
  readonly file: FileHandle;
  /** Returns an aligned copy, padded to whole blocks. Valid until the next call. */
  readonly blocksOf: (bytes: Buffer) => Buffer;
}

/** The only memory that Node.js guarantees to be page-aligned. */
declare const WebAssembly: { readonly Memory: new (pages: { readonly initial: number }) => { readonly buffer: ArrayBuffer } };
const WASM_PAGE_BYTES = 65_536;

/** The file must exist and hold at least one block. `bytesMax`: the largest write. Returns undefined if direct I/O is not available. */
export async function openDirect(path: string, bytesMax: number): Promise<DirectFile | undefined> {
  if (process.platform !== "linux") return undefined;
  let file: FileHandle | undefined;
  try {
    const memory = Buffer.from(new WebAssembly.Memory({ initial: Math.ceil(bytesMax / WASM_PAGE_BYTES) }).buffer);
    file = await open(path, constants.O_RDWR | constants.O_DSYNC | constants.O_DIRECT);
    // A disk with larger blocks rejects this read, as it would reject the writes.
    await file.read(memory, 0, blockAfter(1), 0);
    return { file, blocksOf: (bytes) => memory.subarray(0, blockAfter(bytes.length)).fill(0, bytes.copy(memory)) };
  } catch {
    await file?.close();
    return undefined;
  }
}
