/**
 * Makes a voter behave like version 0.6.0, which knows no history. Without these fields it never learns of a history or begins one, and
 * its peers take it for that version.
 */
import type { Message } from "../../core/wire/message.ts";

/** For each message that the node sends or receives. */
export function withoutHistory(message: Message): Message {
  if (message.extras === undefined) return message;
  const { keepsHistory: _keeps, hasOneHistory: _has, history: _id, point: _point, copy: _copy, ...extras } = message.extras;
  return { ...message, extras };
}
