/** The limits of the fan-out (../fan-out.ts) that tests change. The product never changes them. */
import { MEMORY_BYTES } from "../memory.ts";

export const FAN_OUT = {
  /** For all inboxes together. Small messages are mostly objects on the heap, which is small in a small container. */
  heldBytesMax: Math.min(128 * 1024 * 1024, Math.floor(MEMORY_BYTES / 4)),
  /** A reader of several topics sorts the messages of a generation in one step, so batches must be short. */
  batchMessagesMax: 512,
  /** The inboxes that wait for their turn divide this, so that a round is short. None gets more than an eighth. */
  roundBytes: 16 * 1024 * 1024,
  chunkBytesMin: 16 * 1024,
};
