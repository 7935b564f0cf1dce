/** The replies of one Redis connection on their way to the socket. Small replies are encoded and written together. */
import type { Socket } from "node:net";
import { OverBudgetError, ReplyBudget } from "../../core/interface/reply-budget.ts";
import { runRouted, type Command, type CommandContext, type Pages } from "../commands/command.ts";
import { CommandError, encodeReplies, MultiReply, NULL_ARRAY, sizeOfReply, type Protocol, type Reply } from "../commands/reply.ts";

/** Buffered replies are flushed at this size, so that backpressure from the socket takes effect. */
const BUFFERED_BYTES_MAX = 256 * 1024;

const LINGER_MS = 500;

export interface OutputEvents {
  /** `unreadBytes` has grown. */
  onGrowth(): void;
  /** Returns the reply that replaces one that could not be encoded. */
  onError(error: unknown): CommandError;
}

export class Output {
  readonly #socket: Socket;
  readonly #events: OutputEvents;
  #protocol: Protocol = 2;
  #buffered: Reply[] = [];
  #bufferedBytes = 0;
  /** The pages of a reply that is not complete yet. */
  #pagedBytes = 0;
  /** This connection's share of what it has written since the socket was last empty. */
  #writtenBytes = 0;
  /** How many commands get no reply, from the current one on (CLIENT REPLY). */
  #omitted = 0;

  constructor(socket: Socket, events: OutputEvents) {
    this.#socket = socket;
    this.#events = events;
  }

  get protocol(): Protocol {
    return this.#protocol;
  }

  set protocol(protocol: Protocol) {
    this.flush();
    this.#protocol = protocol;
  }

  get hasBuffered(): boolean {
    return this.#buffered.length > 0;
  }

  get unreadBytes(): number {
    return this.#pagedBytes + Math.min(this.#writtenBytes, this.#socket.writableLength);
  }

  get isOmitting(): boolean {
    return this.#omitted > 0;
  }

  setReplies(mode: "ON" | "OFF" | "SKIP"): void {
    this.#omitted = { ON: 0, OFF: Infinity, SKIP: Math.max(2, this.#omitted) }[mode];
  }

  /** Call once for each command, when it begins. As in Redis, the confirmations of subscriptions are sent anyway. */
  omitsNext(reply?: Reply): boolean {
    if (this.#omitted === 0) return false;
    this.#omitted--;
    return !(reply instanceof MultiReply);
  }

  send(reply: Reply): void {
    this.#buffered.push(reply);
    this.#bufferedBytes += sizeOfReply(reply);
    if (this.#bufferedBytes > BUFFERED_BYTES_MAX) this.flush();
  }

  /** `receivers` connections share the memory of these bytes. */
  sendEncoded(bytes: Buffer, receivers = 1): void {
    this.flush();
    if (!this.#socket.writable) return;
    if (this.#socket.writableLength === 0) this.#writtenBytes = 0;
    this.#writtenBytes += bytes.length / receivers;
    this.#socket.write(bytes);
    if (this.#socket.writableLength > 0) this.#events.onGrowth();
  }

  /** Sends the pages as one reply. RESP starts it with the number of elements, so nothing is sent before the last page is encoded. */
  async sendPages(pages: Pages): Promise<void> {
    const budget = new ReplyBudget();
    const bodies: Buffer[] = [];
    let type = "";
    let length = 0;
    try {
      await pages((page) => {
        const bytes = encodeReplies([page], this.#protocol);
        const bodyAt = bytes.indexOf("\n") + 1;
        type = bytes.toString("latin1", 0, 1);
        length += Number(bytes.toString("latin1", 1, bodyAt));
        budget.spend(0, bytes.length);
        bodies.push(bytes.subarray(bodyAt));
        this.#pagedBytes += bytes.length;
        this.#events.onGrowth();
        return this.#socket.writable;
      });
    } finally {
      this.#pagedBytes = 0;
    }
    for (const bytes of [Buffer.from(`${type}${length}\r\n`), ...bodies]) this.sendEncoded(bytes);
  }

  flush(): void {
    if (!this.hasBuffered) return;
    const replies = this.#buffered;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    if (this.#socket.writable) this.sendEncoded(this.#encode(replies));
  }

  /** The socket stays open for a moment after the last reply, so that more input causes no TCP reset, which would destroy that reply. */
  end(): void {
    this.flush();
    if (this.#socket.writable) this.#socket.end(() => setTimeout(() => this.#socket.destroy(), LINGER_MS).unref());
  }

  isBroken(): boolean {
    const socket = this.#socket;
    // A socket that is no longer read shows a reset only to a write.
    if ((socket.readableEnded || socket.isPaused()) && socket.writable && socket.writableLength === 0) socket.write("");
    return socket.destroyed;
  }

  /** A reply that cannot be encoded fails alone. */
  #encode(replies: readonly Reply[]): Buffer {
    try {
      return encodeReplies(replies, this.#protocol);
    } catch (error) {
      if (replies.length === 1) return encodeReplies([this.#events.onError(error)], this.#protocol);
      return Buffer.concat(replies.map((reply) => this.#encode([reply])));
    }
  }
}

/** A wait that found nothing, or a command that no primary has answered. */
export function hasNoResult(reply: Reply): boolean {
  return reply === NULL_ARRAY || (reply instanceof CommandError && /^(?:CLUSTERDOWN|LOADING|READONLY|UNKNOWN) /.test(reply.message));
}

export const NO_REPLY = new MultiReply([]);

/** Runs a command, and sends its reply in pages if it is too large for one piece. */
export function runOrPage(output: Output, store: CommandContext, command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
  if (output.isOmitting) return runRouted(store, command, args);
  const inPages = (error: unknown): Promise<Reply> => {
    if (!(error instanceof OverBudgetError) || command.inPages === undefined) throw error;
    // A read starts only after all earlier replies, so it can write its own.
    const pages = command.inPages(store, args);
    return output.sendPages(async (onPage) => store.keyspace.gate.confirming("read", () => pages(onPage))).then(() => NO_REPLY);
  };
  try {
    const reply = runRouted(store, command, args);
    return reply instanceof Promise && command.inPages !== undefined ? reply.catch(inPages) : reply;
  } catch (error) {
    return inPages(error);
  }
}
