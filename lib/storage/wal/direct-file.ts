/**
 * Writes that go to the disk without passing through the system's cache. That saves a copy and the cache's bookkeeping for each of them, and a long journal,
 * which nobody reads, does not push the data out of memory.
 *
 * The system takes such writes only in whole blocks, and from memory that begins at one. Where it does not take them at all, the caller writes as usual.
 */
import { constants, open, type FileHandle } from "node:fs/promises";
import { blockAfter } from "./wal-record.ts";

export interface DirectFile {
  /** Each write to it waits for the disk. */
  readonly file: FileHandle;
  /** A copy that the file takes, filled up to whole blocks, until the next call. */
  readonly blocksOf: (bytes: Buffer) => Buffer;
}

/** The only memory of which Node promises that it begins at a page. */
declare const WebAssembly: { readonly Memory: new (pages: { readonly initial: number }) => { readonly buffer: ArrayBuffer } };
const WASM_PAGE_BYTES = 65_536;

/** The file is there and has a block at least. `bytesMax`: of one write. Undefined where the system, the file system or the limits of the process say no. */
export async function openDirect(path: string, bytesMax: number): Promise<DirectFile | undefined> {
  if (process.platform !== "linux") return undefined;
  let file: FileHandle | undefined;
  try {
    const memory = Buffer.from(new WebAssembly.Memory({ initial: Math.ceil(bytesMax / WASM_PAGE_BYTES) }).buffer);
    file = await open(path, constants.O_RDWR | constants.O_DSYNC | constants.O_DIRECT);
    // A disk with larger blocks refuses this, as it would the writes.
    await file.read(memory, 0, blockAfter(1), 0);
    return { file, blocksOf: (bytes) => memory.subarray(0, blockAfter(bytes.length)).fill(0, bytes.copy(memory)) };
  } catch {
    await file?.close();
    return undefined;
  }
}
