/** A buffer with access by byte and by word. */
import { copyBytes } from "./bytes.ts";

export class Memory {
  readonly bytes: Buffer;
  readonly words: DataView;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** A view, without copying. */
  view(at: number, length: number): Buffer {
    return this.bytes.subarray(at, at + length);
  }

  /** A copy that is unaffected by later writes and does not keep this buffer alive. */
  copy(at: number, length: number): Buffer {
    const copy = Buffer.allocUnsafe(length);
    copyBytes(this.bytes, at, at + length, copy, 0);
    return copy;
  }

  /** Copies bytes of another memory to `at`. */
  put(at: number, source: Memory, from: number, length: number): void {
    copyBytes(source.bytes, from, from + length, this.bytes, at);
  }
}
