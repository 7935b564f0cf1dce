/**
 * Cheap copies and views of bytes. For a typical 100-byte record, `subarray` and `copy` cost several times the actual work, because each
 * call first fetches the underlying ArrayBuffer from the engine.
 */
import { markAsUntransferable } from "node:worker_threads";

/** The constructor that `subarray` uses, called without its checks. */
const View = (Buffer as unknown as Record<symbol, new (memory: ArrayBufferLike, at: number, length: number) => Buffer>)[Symbol.species]!;

/** From this size on, a native copy is faster than a loop. */
const NATIVE_FROM_BYTES = 256;

/** A buffer with access by byte and by word. */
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

  /** A view, without copying. */
  view(at: number, length: number): Buffer {
    return new View(this.#buffer, this.#offset + at, length);
  }

  /** A copy that is unaffected by later writes and does not keep this buffer alive. */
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

/** Small copies share a pool, like Node's own small buffers. */
const SHARED_BYTES = Buffer.poolSize;
const shared = { memory: newShared(), used: 0 };

/** Applications receive values from this pool. Transferring one value's buffer to a worker would detach all the others. */
function newShared(): Memory {
  const bytes = Buffer.allocUnsafeSlow(SHARED_BYTES);
  markAsUntransferable(bytes.buffer);
  return new Memory(bytes);
}
