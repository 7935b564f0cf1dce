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
import type { Message, Ping } from "../../core/wire/message.ts";
import type { Clock } from "../../core/ports.ts";
import type { MemberView } from "../../core/interface/status.ts";
import { entriesBytes } from "../../core/wire/frame.ts";
import { addressOf, isPolledRoute, polledRoute } from "../../core/peer-routes.ts";
import { arrivalMsMax, HOLD_MS_MAX } from "../../core/wire/slow-links.ts";
import { WAIT_MS, type Transport } from "../../core/wire/transport.ts";
import type { Replica } from "../replica/replica.ts";
import { Poller, type Answer } from "./poller.ts";
import { type PeerProblem, NOT_POLLING } from "../../core/interface/problems.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

/** The part of the node that this file uses. */
export interface PollingNode {
  receive(from: string, message: Message, reply?: (message: Message | undefined) => void): void;
  unreachable(to: string, problem: PeerProblem): void;
  moving?(to: string, exchange: number, received: boolean): void;
}

type OnPolled = (received: Message | undefined | "failed") => void;

export interface ReversePollingDeps {
  /** The address of this node, as in its pings. */
  readonly address: string;
  /** Sends messages directly. */
  readonly transport: Transport;
  /**
   * Sends a message as a poll. With `waits`, the response may take `WAIT_MS` and carries the peer's next message, or undefined if it has
   * none. The result is "failed" if the peer was not reached. `onMoving` is called while a large response arrives.
   */
  readonly poll: (to: string, message: Message, waits: boolean, onResponse: OnPolled, onMoving?: () => void) => void;
  /** The node's settings, which slow and metered links raise. */
  readonly pingEveryMs?: number | undefined;
  readonly timeoutMs?: number | undefined;
  /** True keeps this node from polling. `sideOf` still reports the peers that it cannot reach. */
  readonly neverPolls?: boolean;
  readonly node: PollingNode;
  readonly membership: Pick<Replica["membership"], "find" | "findNode">;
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

/** A poll is held a little longer than the ping interval, so that the peer's next ping answers it. */
const HOLD_MARGIN_MS = 3_000;

/** After a held poll has failed, polls are held for half as long. A proxy or a router may be the cause, but so may an outage. */
const SHORTER_FOR_MS = 3_600_000;

/** A smaller message arrives within the usual timeouts. */
const LARGE_BYTES = 16 * 1024;

interface PolledPeer {
  /** Limits the time for which polls are held. */
  shorter?: { readonly holdMs: number; readonly untilMs: number };
  /** The number of open polls at this peer. */
  open: number;
  /** When the last poll was answered. */
  answeredMs: number;
}

export class ReversePolling implements Transport {
  readonly #deps: ReversePollingDeps;
  readonly #pollers = new BoundedMap<string, Poller>(PEERS_MAX);
  readonly #polled = new BoundedMap<string, PolledPeer>(PEERS_MAX);
  /** For each peer, the number of pongs since its last ping. */
  readonly #pongs = new BoundedMap<string, number>(PEERS_MAX);
  /** Peers that ping this node while it considers them down: the number of consecutive pings, and the time of the last. */
  readonly #pingsWhileDown = new BoundedMap<string, { readonly times: number; readonly atMs: number }>(PEERS_MAX);
  /** The last ping for each peer. */
  readonly #pings = new BoundedMap<string, Ping>(PEERS_MAX);
  #isClosed = false;

  constructor(deps: ReversePollingDeps) {
    this.#deps = deps;
  }

  /** Sends a message, through the peer's poll if it has one. Pings are also sent directly, in case the peer has become reachable. */
  send(to: string, message: Message): void {
    const poller = this.#pollerAt(to);
    if (message.kind === "ping") this.#pings.set(to, message);
    poller?.send(message, this.#nowMs);
    if (!isPolledRoute(to) && (poller === undefined || message.kind === "ping")) this.#deps.transport.send(to, message);
    else if (poller === undefined) this.#deps.node.unreachable(to, NOT_POLLING);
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
  unreachable(to: string, problem: PeerProblem): void {
    const poller = this.#pollerAt(to);
    if (poller === undefined) return this.#deps.node.unreachable(to, problem);
    // The ping was sent before the peer started polling.
    const ping = this.#pings.get(to);
    if (ping !== undefined && !poller.hasLastPing(ping)) poller.send(ping, this.#nowMs);
  }

  /** Handles a direct request from a peer. */
  request(from: string, message: Message, reply: (message: Message | undefined) => void): void {
    if (message.kind === "ping") {
      this.#pongs.set(message.instance, 0);
      const isUp = this.#deps.membership.find(from)?.isUp === true;
      this.#pingsWhileDown.set(from, { times: isUp ? 0 : 1 + (this.#pingsWhileDown.get(from)?.times ?? 0), atMs: this.#nowMs });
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
    if (poller === undefined) this.#pollers.set(from, (poller = this.#newPoller(from)));
    poller.onPoll(ping, answer, this.#nowMs);
    // This makes the node ping the peer in return.
    if (!isUp) node.receive(from, ping);
    const endPoll = (): void => poller.endPoll(answer, this.#nowMs);
    later(given.extras?.holdMs ?? WAIT_MS, endPoll);
    return endPoll;
  }

  /** Handles a poller's reply. Returns false if it matches no outstanding request. */
  acceptReply(reply: Message): boolean {
    for (const [address, poller] of this.#pollers) {
      const matched = poller.matchReply(reply, this.#nowMs);
      if (matched === undefined) continue;
      this.#deps.node.receive(address, matched);
      return true;
    }
    return false;
  }

  onReplyMoving(exchange: number): void {
    for (const [address, poller] of this.#pollers) if (poller.awaits(exchange)) this.#deps.node.moving?.(address, exchange, true);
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
  #nameOf({ address, name, instance, extras }: Ping): string {
    const { membership } = this.#deps;
    const id = extras?.id ?? instance;
    // A node on a copied folder keeps the suffix of the id that it has given up, so the twin that still has the id needs another.
    const isTaken = ![id, ""].includes(membership.find(polledRoute(address, id))?.id ?? "");
    const routes = membership.findNode({ id, instance })?.routes;
    const own =
      routes?.find((route) => isPolledRoute(route) && addressOf(route) === address) ?? polledRoute(address, isTaken ? instance : id);
    // A suffixed name lasts only while a member has it as a route. Otherwise the node would never send anything to this poller.
    if (address === this.#deps.address || membership.find(own) !== undefined) return own;
    const isSame = (other: { readonly id: string; readonly instance: string }): boolean =>
      other.instance === instance || (other.id !== "" && other.id === extras?.id);
    const member = membership.find(address);
    // The member decides before the poller, which twins have shared. While it is away, only a node with its name may take its place.
    if (member !== undefined && isSame(member)) return address;
    if (member !== undefined && (member.isUp || ![name, ""].includes(member.name))) return own;
    const poller = this.#pollerAt(address);
    return poller === undefined || isSame(poller) ? address : own;
  }

  /** Nothing shows how far a response has got, so a large one counts as moving for as long as the slowest link would take. */
  #newPoller(address: string): Poller {
    const { node, later, timeoutMs = 0 } = this.#deps;
    const report = (exchange: number, untilMs: number): void => {
      if (this.#nowMs >= untilMs || this.#pollerAt(address) !== poller || !poller.awaits(exchange)) return;
      node.moving?.(address, exchange, false);
      later(RETRY_MS, () => report(exchange, untilMs));
    };
    const poller = new Poller(timeoutMs, (message) => {
      const bytes = "entries" in message ? entriesBytes(message.entries) : 0;
      if (bytes >= LARGE_BYTES) later(RETRY_MS, () => report(message.exchange, arrivalMsMax(this.#nowMs, bytes)));
    });
    return poller;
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
    else this.#pongs.set(instance, this.#pongs.get(instance)! + 1);
  }

  #poll(peer: string): void {
    const ping = this.#pings.get(peer);
    const polled = this.#polled.get(peer) ?? { open: 0, answeredMs: this.#nowMs };
    if (ping === undefined || this.#isClosed || this.#deps.neverPolls === true || polled.open >= OPEN_MAX) return;
    this.#polled.set(peer, polled);
    polled.open++;
    const sentMs = this.#nowMs;
    const holdMs = this.#holdMs(polled);
    const message = holdMs === WAIT_MS ? ping : { ...ping, extras: { ...ping.extras, holdMs } };
    // The peer needs an open poll for its pings while a large message arrives.
    let isReplaced = false;
    const onMoving = (): void => {
      if (isReplaced) return;
      isReplaced = true;
      if (--polled.open === 0 && this.#polled.get(peer) === polled) this.#poll(peer);
    };
    const onPolled: OnPolled = (received) => {
      if (!isReplaced) polled.open--;
      if (this.#polled.get(peer) !== polled) return;
      if (received === "failed" && holdMs > WAIT_MS && !isReplaced && this.#nowMs - sentMs > WAIT_MS) {
        polled.shorter = { holdMs: Math.round(holdMs / 2), untilMs: this.#nowMs + SHORTER_FOR_MS };
        polled.answeredMs = this.#nowMs;
      }
      // An immediate empty response comes from a node that is stopping, or from a proxy.
      if (received === "failed" || (received === undefined && this.#nowMs - sentMs < RETRY_MS)) return this.#retryPoll(peer, polled);
      polled.answeredMs = this.#nowMs;
      if (received?.kind === "pong") {
        this.#pongs.set(received.instance, 0);
        this.#polled.delete(peer);
        return undefined;
      }
      if (polled.open === 0) this.#poll(peer);
      if (received !== undefined) this.#handlePolled(peer, received);
    };
    this.#deps.poll(peer, message, true, onPolled, onMoving);
  }

  #holdMs({ shorter }: PolledPeer): number {
    const { pingEveryMs = 0 } = this.#deps;
    const wantedMs = pingEveryMs < 2 * WAIT_MS ? WAIT_MS : Math.min(HOLD_MS_MAX, Math.round(pingEveryMs) + HOLD_MARGIN_MS);
    return shorter !== undefined && this.#nowMs < shorter.untilMs ? Math.max(WAIT_MS, shorter.holdMs) : wantedMs;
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
    if (received.kind === "ping") this.#pongs.set(received.instance, 0);
    const message = received.kind === "ping" ? { ...received, address: peer, isPolled: true } : received;
    this.#deps.node.receive(peer, message, (reply) => {
      if (reply !== undefined && !this.#isClosed) this.#deps.poll(peer, reply, false, () => undefined);
    });
  }
}
