/** The side of a reverse poll (reverse-poll.ts) that cannot connect: it sends its messages as the responses to its peer's polls. */
import { rowOf, type Message, type Ping } from "../../core/wire/message.ts";
import { forSlowLinks } from "../../core/wire/slow-links.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

/** Called once, with the message for the poller, or with undefined if there is none. */
export type Answer = (message: Message | undefined) => void;

/** Queue limit per poller, the same as for a directly connected peer. */
const MESSAGES_MAX = 64;

/** Queued messages older than this are dropped, because their sender has timed out. */
const QUEUED_MS_MAX = 5_000;

/** A poller counts as gone after this time without a poll. Normally its next poll arrives at once. */
const AWAY_MS = 4_000;

/** The minimum interval between pings to a poller that does not reply. */
const PING_AGAIN_MS = 1_000;

interface QueuedMessage {
  readonly message: Message;
  readonly atMs: number;
}

/**
 * A peer that polls this node: its open polls, and the messages queued while no poll was open.
 *
 * Old messages are dropped, and at most one ping and one push are kept, so an absent poller costs little memory.
 */
export class Poller {
  /** The random number that identifies the peer's current process. */
  instance = "";
  /** The peer's persistent id; "" if it has not sent one. */
  id = "";
  #lastPollMs = -Infinity;
  #waiting: Answer[] = [];
  #queue: QueuedMessage[] = [];
  /** When each message that has no reply yet was first sent, by its exchange number, oldest first. */
  readonly #unanswered = new BoundedMap<number, number>(MESSAGES_MAX);
  #lastPing = 0;
  /** When the last unanswered ping was sent. */
  #pingedMs = -Infinity;

  readonly #timeoutMs: number;
  readonly #onSent: (message: Message) => void;

  /** `timeoutMs`: the node's `--timeout`. `onSent` is called when a poll takes a message. */
  constructor(timeoutMs: number, onSent: (message: Message) => void) {
    this.#timeoutMs = timeoutMs;
    this.#onSent = onSent;
  }

  awaits(exchange: number): boolean {
    return this.#unanswered.has(exchange);
  }

  isPolling(nowMs: number): boolean {
    return this.#waiting.length > 0 || nowMs - this.#lastPollMs < forSlowLinks(AWAY_MS, this.#timeoutMs);
  }

  onPoll({ instance, extras }: Ping, answer: Answer, nowMs: number): void {
    this.instance = instance;
    this.id = extras?.id ?? "";
    this.#lastPollMs = nowMs;
    const [next, ...others] = this.queued(nowMs);
    if (next === undefined) {
      this.#waiting.push(answer);
      return;
    }
    this.#queue = others.map((message) => ({ message, atMs: nowMs }));
    this.#onSent(next);
    answer(next);
  }

  /** Sends a message through an open poll, or queues it for the next one. */
  send(message: Message, nowMs: number): void {
    if (message.kind === "ping") {
      this.#lastPing = message.exchange;
      if (nowMs - this.#pingedMs < PING_AGAIN_MS) return;
      this.#pingedMs = nowMs;
    }
    if (!this.#unanswered.has(message.exchange)) this.#unanswered.set(message.exchange, nowMs);
    // The newest poll has the connection that is most likely to work.
    const answer = this.#waiting.pop();
    if (answer !== undefined) {
      this.#lastPollMs = nowMs;
      this.#onSent(message);
      return answer(message);
    }
    // Some messages replace earlier ones of their kind.
    const keepsOnlyLatest = rowOf(message.kind).onlyLatest === true;
    const others = keepsOnlyLatest ? this.#queue.filter(({ message: { kind } }) => kind !== message.kind) : this.#queue;
    this.#queue = [...others, { message, atMs: nowMs }].slice(-MESSAGES_MAX);
  }

  hasLastPing({ exchange }: Ping): boolean {
    return this.#lastPing === exchange;
  }

  /**
   * Returns the reply to pass to the node, or undefined if it matches no request. The node accepts only the pong for its last ping. Polling
   * is slow, so any pong is relabelled as that one. That hides its age, so the error of its time report grows by it.
   */
  matchReply(reply: Message, nowMs: number): Message | undefined {
    const sentMs = this.#unanswered.get(reply.exchange)!;
    if (!this.#unanswered.delete(reply.exchange)) return undefined;
    if (reply.kind !== "pong") return reply;
    this.#pingedMs = -Infinity;
    const pong = { ...reply, exchange: this.#lastPing, isPolled: true };
    const time = reply.extras?.time;
    if (time === undefined || reply.exchange === this.#lastPing) return pong;
    return { ...pong, extras: { ...reply.extras, time: { ...time, errorMs: time.errorMs + nowMs - sentMs } } };
  }

  /** The queued messages that have not timed out. */
  queued(nowMs: number): Message[] {
    return this.#queue.filter(({ atMs }) => nowMs - atMs < forSlowLinks(QUEUED_MS_MAX, this.#timeoutMs)).map(({ message }) => message);
  }

  /** Ends a poll that has timed out or lost its connection. */
  endPoll(answer: Answer, nowMs: number): void {
    const at = this.#waiting.indexOf(answer);
    if (at < 0) return;
    this.#waiting.splice(at, 1);
    this.#lastPollMs = nowMs;
    answer(undefined);
  }

  endAllPolls(): void {
    for (const answer of this.#waiting.splice(0)) answer(undefined);
  }
}
