/**
 * Cheap ways to copy and to point at some bytes. For the hundred bytes of a usual record, `subarray` and `copy` cost several times the work itself: each
 * first asks the engine for the memory behind the buffer.
 */
import { markAsUntransferable } from "node:worker_threads";

/** What `subarray` makes its result with, without its checks. */
const View = (Buffer as unknown as Record<symbol, new (memory: ArrayBufferLike, at: number, length: number) => Buffer>)[Symbol.species]!;

/** From so many bytes on the engine copies faster than a loop here. */
const NATIVE_FROM_BYTES = 256;

/** A piece of memory, to be read and written by bytes or by words. */
export class Memory {
  readonly bytes: Buffer;
  readonly words: DataView;
  readonly #buffer: ArrayBufferLike;
  readonly #offset: number;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.#buffer = bytes.buffer;
    this.#offset = bytes.byteOffset;
    this.words = new DataView(this.#buffer, this.#offset, bytes.length);
  }

  /** These bytes themselves. */
  view(at: number, length: number): Buffer {
    return new View(this.#buffer, this.#offset + at, length);
  }

  /** These bytes in a buffer that stays as it is, and does not keep this memory. */
  copy(at: number, length: number): Buffer {
    if (length > SHARED_BYTES / 2) return Buffer.from(this.view(at, length));
    if (shared.used + length > SHARED_BYTES) {
      shared.memory = newShared();
      shared.used = 0;
    }
    const { memory, used } = shared;
    shared.used = (used + length + 7) & ~7;
    memory.put(used, this, at, length);
    return memory.view(used, length);
  }

  /** Copies bytes of another memory to `at`. */
  put(at: number, source: Memory, from: number, length: number): void {
    if (length >= NATIVE_FROM_BYTES) return this.bytes.set(source.view(from, length), at);
    const target = this.words;
    const { words } = source;
    let done = 0;
    for (; done + 4 <= length; done += 4) target.setInt32(at + done, words.getInt32(from + done, true), true);
    for (; done < length; done++) target.setUint8(at + done, words.getUint8(from + done));
  }
}

/** Small copies lie together, as Node's own small buffers do. */
const SHARED_BYTES = Buffer.poolSize;
const shared = { memory: newShared(), used: 0 };

/** Programs get values that lie in it. One that gave a value's buffer to a worker would take all the others along. */
function newShared(): Memory {
  const bytes = Buffer.allocUnsafeSlow(SHARED_BYTES);
  markAsUntransferable(bytes.buffer);
  return new Memory(bytes);
}
