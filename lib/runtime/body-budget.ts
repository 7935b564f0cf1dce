/** Limits the total size of the large request bodies that are being read. A thousand of 8 MiB each would exhaust most machines. */
import { WRITES_BYTES_MAX } from "./memory.ts";

/** Smaller bodies are bounded well enough by the number of requests, so a flood of large ones does not lock them out. */
const SMALL_BYTES = 64 * 1024;

export const TOO_MANY_BODIES = "too many large requests at once; try again";

export interface Reservation {
  /** Returns false if a body of this size does not fit. */
  growTo(bytes: number): boolean;
  release(): void;
}

export class BodyBudget {
  #bytesLeft: number;

  constructor(bytesMax: number) {
    this.#bytesLeft = bytesMax;
  }

  reserve(): Reservation {
    let reserved = 0;
    return {
      growTo: (bytes) => {
        if (bytes <= Math.max(SMALL_BYTES, reserved)) return true;
        if (bytes - reserved > this.#bytesLeft) return false;
        this.#bytesLeft -= bytes - reserved;
        reserved = bytes;
        return true;
      },
      release: () => {
        this.#bytesLeft += reserved;
      },
    };
  }
}

/** HTTP and gRPC share it, as they share the memory of the process. */
export const clientBodies = new BodyBudget(2 * WRITES_BYTES_MAX);
