/**
 * Reverse polling: lets two nodes work together when only one can connect to the other, for example a laptop behind NAT.
 *
 * The node that can connect (the poller) keeps a long-poll request open at its peer. The peer sends its next message as the response to
 * that request:
 *
 *   laptop                                          server, which cannot connect to the laptop
 *   ping ─────────────────────────────────────────► pong
 *   (the server replies but never pings back, so it may be unable to connect)
 *   long-poll ping ───────────────────────────────► (nothing to send yet)
 *   ◄────────────── a message, as the response ──── a ping, a push or a request
 *   the reply to that message ────────────────────►
 *   long-poll ping ───────────────────────────────► …
 *
 * On both sides this class sits between the node and its transport, and is transparent to them. Messages can be lost, as with any
 * transport. A peer that can connect directly is never polled.
 */
import { rowOf, type Message, type Ping } from "../../core/wire/message.ts";
import type { Clock } from "../../core/ports.ts";
import type { MemberView } from "../../core/interface/status.ts";
import { WAIT_MS, type Transport } from "../../core/wire/transport.ts";
import type { Replica } from "../replica/replica.ts";

/** The part of the node that this file uses. */
export interface PollingNode {
  receive(from: string, message: Message, reply?: (message: Message | undefined) => void): void;
  unreachable(to: string, why: string): void;
}

export interface ReversePollingDeps {
  /** The address of this node, as in its pings. */
  readonly address: string;
  /** Sends messages directly. */
  readonly transport: Transport;
  /**
   * Sends a message as a poll. With `waits`, the response may take `WAIT_MS` and carries the peer's next message, or undefined if it has
   * none. The result is "failed" if the peer was not reached.
   */
  readonly poll: (to: string, message: Message, waits: boolean, onResponse: (received: Message | undefined | "failed") => void) => void;
  /** True keeps this node from polling. `sideOf` still reports the peers that it cannot reach. */
  readonly neverPolls?: boolean;
  readonly node: PollingNode;
  readonly membership: Pick<Replica["membership"], "find">;
  readonly clock: Clock;
  readonly later: (afterMs: number, run: () => void) => void;
}

/** Grace period before polling a peer, because its first ping may still be on the way. */
const GRACE_MS = 1_500;

/** After this many pongs without a ping, a peer is assumed to be unable to connect to this node. */
const PONGS_MAX = 3;

/** A failed poll is retried for two minutes. After that, ordinary pings detect when the peer is back. */
const RETRY_MS = 1_000;
const RETRY_FOR_MS = 120_000;

/** After this time without a ping, the status no longer reports that the peer can reach this node. */
const PING_RECENT_MS = 60_000;

/** The maximum number of peers tracked here. It exceeds any configured peer list. */
const PEERS_MAX = 256;

/** Open polls per peer: one, plus another when the first got an empty response. */
const OPEN_MAX = 2;

interface PolledPeer {
  /** The number of open polls at this peer. */
  open: number;
  /** When the last poll was answered. */
  answeredMs: number;
}

export class ReversePolling implements Transport {
  readonly #deps: ReversePollingDeps;
  readonly #pollers = new Map<string, Poller>();
  readonly #polled = new Map<string, PolledPeer>();
  /** For each peer, the number of pongs since its last ping. */
  readonly #pongs = new Map<string, number>();
  /** Peers that ping this node while it considers them down: the number of consecutive pings, and the time of the last. */
  readonly #pingsWhileDown = new Map<string, { readonly times: number; readonly atMs: number }>();
  /** The last ping for each peer. */
  readonly #pings = new Map<string, Ping>();
  #isClosed = false;

  constructor(deps: ReversePollingDeps) {
    this.#deps = deps;
  }

  /** Sends a message, through the peer's poll if it has one. Pings are also sent directly, in case the peer has become reachable. */
  send(to: string, message: Message): void {
    const poller = this.#pollerAt(to);
    if (message.kind === "ping") setBounded(this.#pings, to, message);
    poller?.send(message, this.#nowMs);
    if (!isLocalAlias(to) && (poller === undefined || message.kind === "ping")) this.#deps.transport.send(to, message);
    else if (poller === undefined) this.#deps.node.unreachable(to, "it has stopped polling this node");
  }

  /** Handles the reply to a message that was sent directly. */
  receive(from: string, message: Message): void {
    const poller = this.#pollers.get(from);
    if (message.kind === "pong") {
      if (poller?.instance === message.instance) this.#switchToDirect(from, poller);
      // Another node answers at this address. Once the polls have ended, it may be the poller after a restart.
      else if (this.#pollerAt(from) !== undefined) return;
      this.#onPong(from, message.instance);
    }
    this.#deps.node.receive(from, message);
  }

  /** The transport could not reach a peer. */
  unreachable(to: string, why: string): void {
    const poller = this.#pollerAt(to);
    if (poller === undefined) return this.#deps.node.unreachable(to, why);
    // The ping was sent before the peer started polling.
    const ping = this.#pings.get(to);
    if (ping !== undefined && !poller.hasLastPing(ping)) poller.send(ping, this.#nowMs);
  }

  /** Handles a direct request from a peer. */
  request(from: string, message: Message, reply: (message: Message | undefined) => void): void {
    if (message.kind === "ping") {
      setBounded(this.#pongs, message.instance, 0);
      const isUp = this.#deps.membership.find(from)?.isUp === true;
      setBounded(this.#pingsWhileDown, from, { times: isUp ? 0 : 1 + (this.#pingsWhileDown.get(from)?.times ?? 0), atMs: this.#nowMs });
    }
    this.#deps.node.receive(from, message, reply);
  }

  /**
   * Handles a peer's poll, which stays open until there is a message to send. If this node can reach the peer directly, it replies at once
   * and the peer stops polling. Returns a function that ends the poll.
   */
  wait(given: Ping, answer: Answer): () => void {
    const from = this.#nameOf(given);
    const ping = { ...given, address: from };
    const { node, membership, later } = this.#deps;
    const isUp = membership.find(from)?.isUp === true;
    let poller = this.#pollers.get(from);
    if (this.#isClosed || (isUp && poller === undefined)) {
      node.receive(from, ping, answer);
      return () => undefined;
    }
    if (poller === undefined) setBounded(this.#pollers, from, (poller = new Poller()));
    poller.onPoll(ping, answer, this.#nowMs);
    // This makes the node ping the peer in return.
    if (!isUp) node.receive(from, ping);
    const endPoll = (): void => poller.endPoll(answer, this.#nowMs);
    later(WAIT_MS, endPoll);
    return endPoll;
  }

  /** Handles a poller's reply. Returns false if it matches no outstanding request. */
  acceptReply(reply: Message): boolean {
    for (const [address, poller] of this.#pollers) {
      const matched = poller.matchReply(reply);
      if (matched === undefined) continue;
      this.#deps.node.receive(address, matched);
      return true;
    }
    return false;
  }

  /** Which side opens the connection, if only one can. */
  sideOf(peer: string): MemberView["connects"] {
    if (this.#pollerAt(peer) !== undefined) return "peer";
    const { times, atMs } = this.#pingsWhileDown.get(peer) ?? { times: 0, atMs: 0 };
    const isDown = this.#deps.membership.find(peer)?.isUp === false;
    if (isDown && times >= PONGS_MAX && this.#nowMs - atMs < PING_RECENT_MS) return "peer";
    return this.#polled.has(peer) ? "this-node" : undefined;
  }

  /** Ends all polls, in both directions. */
  close(): void {
    this.#isClosed = true;
    for (const poller of this.#pollers.values()) poller.endAllPolls();
    this.#polled.clear();
  }

  /**
   * The local name of a poller, usually the address that it advertises. Several laptops, and this node too, may advertise
   * http://localhost:8001. In that case a suffix makes the name unique.
   */
  #nameOf({ address, instance, extras }: Ping): string {
    const own = `${address}#${Buffer.from(extras?.id ?? instance, "latin1")
      .toString("hex")
      .slice(0, 8)}`;
    // A suffixed name lasts only while a member has it as a route. Otherwise the node would never send anything to this poller.
    if (address === this.#deps.address || this.#deps.membership.find(own) !== undefined) return own;
    const member = this.#deps.membership.find(address);
    const there = this.#pollerAt(address) ?? (member?.isUp === true ? member : undefined);
    const isFree = there === undefined || there.instance === instance || (there.id !== "" && there.id === extras?.id);
    return isFree ? address : own;
  }

  get #nowMs(): number {
    return this.#deps.clock.now().monotonicMs;
  }

  /** Undefined if the peer is not currently polling this node. */
  #pollerAt(address: string): Poller | undefined {
    const poller = this.#pollers.get(address);
    return poller?.isPolling(this.#nowMs) === true ? poller : undefined;
  }

  #switchToDirect(peer: string, poller: Poller): void {
    this.#pollers.delete(peer);
    for (const message of poller.queued(this.#nowMs)) this.#deps.transport.send(peer, message);
    // The peer will poll again and get a pong, which ends its polling.
    poller.endAllPolls();
  }

  /** A peer that replies but never pings may be unable to connect to this node. Just after a start, its ping may only be late. */
  #onPong(peer: string, instance: string): void {
    const isSilent = (): boolean => (this.#pongs.get(instance) ?? PONGS_MAX) >= PONGS_MAX;
    if (isSilent()) this.#deps.later(GRACE_MS, () => isSilent() && this.#poll(peer));
    else setBounded(this.#pongs, instance, this.#pongs.get(instance)! + 1);
  }

  #poll(peer: string): void {
    const ping = this.#pings.get(peer);
    const polled = this.#polled.get(peer) ?? { open: 0, answeredMs: this.#nowMs };
    if (ping === undefined || this.#isClosed || this.#deps.neverPolls === true || polled.open >= OPEN_MAX) return;
    setBounded(this.#polled, peer, polled);
    polled.open++;
    const sentMs = this.#nowMs;
    this.#deps.poll(peer, ping, true, (received) => {
      polled.open--;
      if (this.#polled.get(peer) !== polled) return;
      // An immediate empty response comes from a node that is stopping, or from a proxy.
      if (received === "failed" || (received === undefined && this.#nowMs - sentMs < RETRY_MS)) return this.#retryPoll(peer, polled);
      polled.answeredMs = this.#nowMs;
      if (received?.kind === "pong") {
        setBounded(this.#pongs, received.instance, 0);
        this.#polled.delete(peer);
        return undefined;
      }
      if (polled.open === 0) this.#poll(peer);
      if (received !== undefined) this.#handlePolled(peer, received);
    });
  }

  #retryPoll(peer: string, polled: PolledPeer): void {
    if (this.#nowMs - polled.answeredMs > RETRY_FOR_MS) {
      this.#polled.delete(peer);
      return;
    }
    this.#deps.later(RETRY_MS, () => {
      if (this.#polled.get(peer) === polled && polled.open === 0) this.#poll(peer);
    });
  }

  /** Handles a polled message as if the peer had sent it directly. */
  #handlePolled(peer: string, received: Message): void {
    if (received.kind === "ping") setBounded(this.#pongs, received.instance, 0);
    const message = received.kind === "ping" ? { ...received, address: peer } : received;
    this.#deps.node.receive(peer, message, (reply) => {
      if (reply !== undefined && !this.#isClosed) this.#deps.poll(peer, reply, false, () => undefined);
    });
  }
}

/** Real addresses never contain `#`. */
function isLocalAlias(address: string): boolean {
  return address.includes("#");
}

/** Evicts the oldest entry when the map is full. */
function setBounded<T>(map: Map<string, T>, name: string, value: T): void {
  map.set(name, value);
  if (map.size > PEERS_MAX) map.delete(map.keys().next().value!);
}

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
class Poller {
  /** The random number that identifies the peer's current process. */
  instance = "";
  /** The peer's persistent id; "" if it has not sent one. */
  id = "";
  #lastPollMs = -Infinity;
  #waiting: Answer[] = [];
  #queue: QueuedMessage[] = [];
  /** Exchange numbers of the messages that have no reply yet, oldest first. */
  readonly #unanswered = new Set<number>();
  #lastPing = 0;
  /** When the last unanswered ping was sent. */
  #pingedMs = -Infinity;

  isPolling(nowMs: number): boolean {
    return this.#waiting.length > 0 || nowMs - this.#lastPollMs < AWAY_MS;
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
    answer(next);
  }

  /** Sends a message through an open poll, or queues it for the next one. */
  send(message: Message, nowMs: number): void {
    if (message.kind === "ping") {
      this.#lastPing = message.exchange;
      if (nowMs - this.#pingedMs < PING_AGAIN_MS) return;
      this.#pingedMs = nowMs;
    }
    this.#unanswered.add(message.exchange);
    if (this.#unanswered.size > MESSAGES_MAX) this.#unanswered.delete(this.#unanswered.values().next().value!);
    // The newest poll has the connection that is most likely to work.
    const answer = this.#waiting.pop();
    if (answer !== undefined) {
      this.#lastPollMs = nowMs;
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
   * is slow, so any pong is relabelled as that one.
   */
  matchReply(reply: Message): Message | undefined {
    if (!this.#unanswered.delete(reply.exchange)) return undefined;
    if (reply.kind !== "pong") return reply;
    this.#pingedMs = -Infinity;
    return { ...reply, exchange: this.#lastPing };
  }

  /** The queued messages that have not timed out. */
  queued(nowMs: number): Message[] {
    return this.#queue.filter(({ atMs }) => nowMs - atMs < QUEUED_MS_MAX).map(({ message }) => message);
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
