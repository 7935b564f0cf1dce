/** Planted bugs in the delivery of events and messages, which test/api/delivery/law.ts must find. */
import type { Mutant } from "./mutants-of-repair.ts";

const FAN_OUT = "lib/runtime/fan-out.ts";
const BATCHES = "lib/runtime/fan-out/batches.ts";
const INBOX = "lib/runtime/fan-out/inbox.ts";
const STREAM = "lib/api/http/io/event-stream.ts";
const OUTPUT = "lib/api/redis/output.ts";

export const DELIVERY_MUTANTS: readonly Mutant[] = [
  ["the messages of several topics are not sorted", BATCHES, ".sort((a, b) => a.number - b.number)", ""],
  ["waiting batches are written newest first", BATCHES, "this.#newer.reverse()", "this.#newer"],
  ["a full batch loses a message", FAN_OUT, "FAN_OUT.batchMessagesMax) distribute();", "FAN_OUT.batchMessagesMax) messages.pop();"],
  ["an overflow cuts a message short", INBOX, "this.#sink.onOverflow(reason);", "this.#rest = [];\n    this.#sink.onOverflow(reason);"],
  ["a watcher goes on after an overflow", STREAM, "this.say(OVERRUN);\n    this.end();", ""],
  ["a new watcher gets earlier events again", STREAM, "distribute();\n      const reader", "const reader"],
  ["a heartbeat's id passes unsent events", STREAM, "distribute();\n      if (this.onEnd", "if (this.onEnd"],
  ["an event arrives once for each matching prefix", STREAM, "kept.length === 0 || !prefix.startsWith(kept.at(-1)!)", "true"],
  ["a watcher with an unknown id gets no reset", STREAM, "${RETRY_MS}\\n${reset}", "${RETRY_MS}\\n"],
  ["a resumed watch skips the missed events", STREAM, "reader.inbox.replay(", "void ("],
  ["a reply overtakes the messages in the inbox", OUTPUT, "if (this.hasMessages) this.inbox.append(bytes);\n    else", ""],
  ["a message overtakes a buffered reply", OUTPUT, "flush: () => this.flush(),", ""],
].map(([name, file, find, replace]) => ({ name: `delivery: ${name}`, file: file!, find: find!, replace: replace!, laws: "delivery" }));
