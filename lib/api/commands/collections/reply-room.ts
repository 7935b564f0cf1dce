/** Shortens the reply of a command that may return less than was asked for, so that a consumer with a large backlog still makes progress. */
import { REPLY_BYTES_MAX } from "../../../core/interface/reply-budget.ts";
import type { CommandContext } from "../command.ts";
import { sizeOfReply, type Reply } from "../reply.ts";
import { MESSAGE_BYTES_MAX } from "../scripting/messages.ts";

/** For what surrounds the items, such as the names of the keys. */
const FRAME_BYTES = 256 * 1024;

export class ReplyRoom {
  #bytesLeft: number;
  #isEmpty = true;

  constructor({ isInScript }: CommandContext) {
    this.#bytesLeft = (isInScript === true ? MESSAGE_BYTES_MAX : REPLY_BYTES_MAX) - FRAME_BYTES;
  }

  /** Counts an item. False if it does not fit, and for all later ones. The first always fits. */
  admits(item: Reply): boolean {
    const wasEmpty = this.#isEmpty;
    this.#isEmpty = false;
    this.#bytesLeft -= sizeOfReply(item);
    return wasEmpty || this.#bytesLeft >= 0;
  }
}
