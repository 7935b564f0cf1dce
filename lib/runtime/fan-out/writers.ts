/** What all inboxes share when they write to their sockets: the turns, the size of a chunk, and the last chunk. */
import { TurnQueue } from "../turns.ts";
import { FAN_OUT } from "./limits.ts";

/** While sockets have not taken this much, all chunks have the smallest size. */
const IN_FLIGHT_BYTES_MAX = 32 * 1024 * 1024;

class Writers {
  readonly turns = new TurnQueue({ startsPromises: true });
  /** The size of all chunks that were written, and that their sockets have not taken yet. */
  #inFlightBytes = 0;
  #lastJoined: { readonly parts: readonly Uint8Array[]; readonly chunk: Uint8Array } = { parts: [], chunk: new Uint8Array() };

  /** How much the inbox whose turn it is should write. */
  get chunkBytes(): number {
    const share = this.#inFlightBytes > IN_FLIGHT_BYTES_MAX ? 0 : Math.floor(FAN_OUT.roundBytes / Math.max(8, this.turns.size));
    return Math.max(FAN_OUT.chunkBytesMin, share);
  }

  onWritten(bytes: number): void {
    this.#inFlightBytes += bytes;
  }

  onTaken(bytes: number): void {
    this.#inFlightBytes -= bytes;
  }

  /** The first `bytes` of the parts. The readers of a topic take their turns in a row with the same parts, so they share one copy. */
  join(parts: readonly Uint8Array[], bytes: number): Uint8Array {
    if (parts[0] !== undefined && parts[0].length >= bytes) return parts[0].subarray(0, bytes);
    const isSame = bytes === this.#lastJoined.chunk.length && parts.every((part, at) => part === this.#lastJoined.parts[at]);
    if (!isSame) this.#lastJoined = { parts, chunk: Buffer.concat(parts, bytes) };
    return this.#lastJoined.chunk;
  }
}

export const writers = new Writers();
