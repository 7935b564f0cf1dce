/**
 * Lets two nodes work together when only one of them can connect to the other, for instance when one is at home behind a router or on a
 * laptop.
 *
 * The node that can connect keeps a request open at the other one (a visit). The other one uses the answer to that request to say what it
 * has to say:
 *
 *   laptop                                          server, which cannot connect to the laptop
 *   ping ─────────────────────────────────────────► pong
 *   (the server answers, but never pings back: perhaps it cannot)
 *   ping that may wait ───────────────────────────► (nothing to say yet)
 *   ◄──────────────── a message, as the answer ──── now it has something: a ping, a new write, a question
 *   the reply to it ──────────────────────────────►
 *   ping that may wait ───────────────────────────► …
 *
 * This class stands between a node and its transport on both sides. Neither notices: a message is sent to an address, and the reply comes
 * from there. Messages can get lost here as anywhere. A peer that can be reached directly is never visited.
 */
import { rowOf, type Message, type Ping } from "../../core/wire/message.ts";
import type { Clock } from "../../core/ports.ts";
import type { MemberView } from "../../core/interface/status.ts";
import { WAIT_MS, type Transport } from "../../core/wire/transport.ts";
import type { Replica } from "../replica/replica.ts";

/** The node, as far as it is needed here. */
export interface VisitedNode {
  receive(from: string, message: Message, reply?: (message: Message | undefined) => void): void;
  unreachable(to: string, why: string): void;
}

export interface VisitsDeps {
  /** The address of this node, as in its pings. */
  readonly address: string;
  /** Sends messages directly. */
  readonly transport: Transport;
  /**
   * Sends a message as a visit. With `waits` the answer may take `WAIT_MS`, and is what the peer has to say, or undefined if there is nothing.
   * "failed" if the peer was not reached.
   */
  readonly visit: (to: string, message: Message, waits: boolean, heard: (said: Message | undefined | "failed") => void) => void;
  readonly node: VisitedNode;
  readonly membership: Pick<Replica["membership"], "find">;
  readonly clock: Clock;
  readonly later: (afterMs: number, run: () => void) => void;
}

/** A peer that has not pinged this node may be about to. It is visited only after this time. */
const DOUBT_MS = 1_500;

/** After so many answers without a ping of its own a peer is taken for one that cannot connect to this node. */
const PONGS_MAX = 3;

/** If a visit fails it is tried again, for two minutes. After that, pings will show when the peer is back. */
const RETRY_MS = 1_000;
const RETRY_FOR_MS = 120_000;

/** After so long without a ping a peer is no longer said to reach this node. */
const CALLED_MS = 60_000;

/** So many peers are remembered here. No cluster with a configured list has as many. */
const PEERS_MAX = 256;

/** So many requests may wait at one peer: one, and another when the first was answered with nothing. */
const OPEN_MAX = 2;

interface Visited {
  /** How many requests wait at this peer. */
  open: number;
  /** When one was last answered. */
  answeredMs: number;
}

export class Visits implements Transport {
  readonly #deps: VisitsDeps;
  readonly #visitors = new Map<string, Visitor>();
  readonly #visited = new Map<string, Visited>();
  /** For each peer how often it has answered since it last pinged this node. */
  readonly #pongs = new Map<string, number>();
  /** Peers that ping this node although they count as down here: how often in a row, and when last. */
  readonly #calls = new Map<string, { readonly times: number; readonly atMs: number }>();
  /** The last ping for each peer. */
  readonly #pings = new Map<string, Ping>();
  #isClosed = false;

  constructor(deps: VisitsDeps) {
    this.#deps = deps;
  }

  /** A message from the node. A visitor is told it. Each ping is also sent directly, in case the peer can be reached now. */
  send(to: string, message: Message): void {
    const visitor = this.#visitorAt(to);
    if (message.kind === "ping") keep(this.#pings, to, message);
    visitor?.tell(message, this.#nowMs);
    if (!isOwnName(to) && (visitor === undefined || message.kind === "ping")) this.#deps.transport.send(to, message);
    else if (visitor === undefined) this.#deps.node.unreachable(to, "it has not come for a while");
  }

  /** An answer to a message that was sent directly. */
  receive(from: string, message: Message): void {
    const visitor = this.#visitors.get(from);
    if (message.kind === "pong") {
      // Another node answers at this address.
      if (visitor !== undefined && visitor.instance !== message.instance) return;
      if (visitor !== undefined) this.#reached(from, visitor);
      this.#onPong(from, message.instance);
    }
    this.#deps.node.receive(from, message);
  }

  /** From the transport. */
  unreachable(to: string, why: string): void {
    const visitor = this.#visitorAt(to);
    if (visitor === undefined) return this.#deps.node.unreachable(to, why);
    // The ping was sent before the peer's visit.
    const ping = this.#pings.get(to);
    if (ping !== undefined && !visitor.hasLastPing(ping)) visitor.tell(ping, this.#nowMs);
  }

  /** A peer has sent a message. */
  request(from: string, message: Message, reply: (message: Message | undefined) => void): void {
    if (message.kind === "ping") {
      keep(this.#pongs, message.instance, 0);
      const isUp = this.#deps.membership.find(from)?.isUp === true;
      keep(this.#calls, from, { times: isUp ? 0 : 1 + (this.#calls.get(from)?.times ?? 0), atMs: this.#nowMs });
    }
    this.#deps.node.receive(from, message, reply);
  }

  /**
   * A peer visits this node: its ping may wait until there is something to say. If this node can reach the peer, it just answers, and the peer need
   * not come again. Returns a function that ends the waiting.
   */
  wait(given: Ping, answer: Answer): () => void {
    const from = this.#nameOf(given);
    const ping = { ...given, address: from };
    const { node, membership, later } = this.#deps;
    const isUp = membership.find(from)?.isUp === true;
    let visitor = this.#visitors.get(from);
    if (this.#isClosed || (isUp && visitor === undefined)) {
      node.receive(from, ping, answer);
      return () => undefined;
    }
    if (visitor === undefined) keep(this.#visitors, from, (visitor = new Visitor()));
    visitor.come(ping, answer, this.#nowMs);
    // The node pings it in return.
    if (!isUp) node.receive(from, ping);
    const leave = (): void => visitor.leave(answer, this.#nowMs);
    later(WAIT_MS, leave);
    return leave;
  }

  /** A visitor has sent the answer to what it was told. Returns false if it was not asked. */
  take(reply: Message): boolean {
    for (const [address, visitor] of this.#visitors) {
      const taken = visitor.take(reply);
      if (taken === undefined) continue;
      this.#deps.node.receive(address, taken);
      return true;
    }
    return false;
  }

  /** Which side connects, if only one can. */
  sideOf(peer: string): MemberView["connects"] {
    if (this.#visitorAt(peer) !== undefined) return "peer";
    const { times, atMs } = this.#calls.get(peer) ?? { times: 0, atMs: 0 };
    const isDown = this.#deps.membership.find(peer)?.isUp === false;
    if (isDown && times >= PONGS_MAX && this.#nowMs - atMs < CALLED_MS) return "peer";
    return this.#visited.has(peer) ? "this-node" : undefined;
  }

  /** Ends all visits, in both directions. */
  close(): void {
    this.#isClosed = true;
    for (const visitor of this.#visitors.values()) visitor.leaveAll();
    this.#visited.clear();
  }

  /**
   * The name under which a visitor is known here. Usually the address that it gives itself. Several laptops may call themselves
   * http://localhost:8001, as this node may do; then it gets a name of its own.
   */
  #nameOf({ address, instance, extras }: Ping): string {
    const own = `${address}#${Buffer.from(extras?.id ?? instance, "latin1")
      .toString("hex")
      .slice(0, 8)}`;
    if (address === this.#deps.address || this.#visitors.has(own)) return own;
    const member = this.#deps.membership.find(address);
    const there = this.#visitorAt(address) ?? (member?.isUp === true ? member : undefined);
    const isFree = there === undefined || there.instance === instance || (there.id !== "" && there.id === extras?.id);
    return isFree ? address : own;
  }

  get #nowMs(): number {
    return this.#deps.clock.now().monotonicMs;
  }

  /** Undefined if it does not visit this node, or does so no longer. */
  #visitorAt(address: string): Visitor | undefined {
    const visitor = this.#visitors.get(address);
    return visitor?.isHere(this.#nowMs) === true ? visitor : undefined;
  }

  #reached(peer: string, visitor: Visitor): void {
    this.#visitors.delete(peer);
    for (const message of visitor.left(this.#nowMs)) this.#deps.transport.send(peer, message);
    // They will ask again, and learn that they need not wait.
    visitor.leaveAll();
  }

  /** A peer that answers and never pings may be unable to connect to this node. Just after a start it may only be late. */
  #onPong(peer: string, instance: string): void {
    const isSilent = (): boolean => (this.#pongs.get(instance) ?? PONGS_MAX) >= PONGS_MAX;
    if (isSilent()) this.#deps.later(DOUBT_MS, () => isSilent() && this.#ask(peer));
    else keep(this.#pongs, instance, this.#pongs.get(instance)! + 1);
  }

  #ask(peer: string): void {
    const ping = this.#pings.get(peer);
    const visited = this.#visited.get(peer) ?? { open: 0, answeredMs: this.#nowMs };
    if (ping === undefined || this.#isClosed || visited.open >= OPEN_MAX) return;
    keep(this.#visited, peer, visited);
    visited.open++;
    const askedMs = this.#nowMs;
    this.#deps.visit(peer, ping, true, (said) => {
      visited.open--;
      if (this.#visited.get(peer) !== visited) return;
      // An empty answer without any waiting comes from a node that is stopping, or from a proxy.
      if (said === "failed" || (said === undefined && this.#nowMs - askedMs < RETRY_MS)) return this.#askLater(peer, visited);
      visited.answeredMs = this.#nowMs;
      if (said?.kind === "pong") {
        keep(this.#pongs, said.instance, 0);
        return void this.#visited.delete(peer);
      }
      if (visited.open === 0) this.#ask(peer);
      if (said !== undefined) this.#answer(peer, said);
    });
  }

  #askLater(peer: string, visited: Visited): void {
    if (this.#nowMs - visited.answeredMs > RETRY_FOR_MS) return void this.#visited.delete(peer);
    this.#deps.later(RETRY_MS, () => {
      if (this.#visited.get(peer) === visited && visited.open === 0) this.#ask(peer);
    });
  }

  /** Handles what the peer has said, as if it had connected itself. */
  #answer(peer: string, said: Message): void {
    if (said.kind === "ping") keep(this.#pongs, said.instance, 0);
    const message = said.kind === "ping" ? { ...said, address: peer } : said;
    this.#deps.node.receive(peer, message, (reply) => {
      if (reply !== undefined && !this.#isClosed) this.#deps.visit(peer, reply, false, () => undefined);
    });
  }
}

/** No real address has such a part. */
function isOwnName(address: string): boolean {
  return address.includes("#");
}

/** If there are too many, the oldest one goes. */
function keep<T>(map: Map<string, T>, name: string, value: T): void {
  map.set(name, value);
  if (map.size > PEERS_MAX) map.delete(map.keys().next().value!);
}

/** Called once, with the message for the visitor, or with undefined if there is none. */
export type Answer = (message: Message | undefined) => void;

/** So many messages may wait for a visitor, as for a peer that is reached directly. */
const MESSAGES_MAX = 64;

/** After this time nobody waits for the answer any more. */
const LEFT_FOR_MS = 5_000;

/** A visitor that stays away for so long is gone. Usually its next request comes at once. */
const AWAY_MS = 4_000;

/** The shortest time between two pings to a visitor that does not answer. */
const PING_AGAIN_MS = 1_000;

interface Left {
  readonly message: Message;
  readonly atMs: number;
}

/**
 * One peer that visits this node, as seen by the node that is visited: the request that waits for something to be said, and the messages
 * that came up while no request was waiting.
 *
 * Old messages are dropped, and at most one ping and one push are kept, so a visitor that stays away costs little memory.
 */
class Visitor {
  /** The number that the peer drew at its start. */
  instance = "";
  /** Its lasting id; "" when it has not told one. */
  id = "";
  #cameMs = -Infinity;
  #waiting: Answer[] = [];
  #left: Left[] = [];
  /** Messages that it has not answered yet, the latest last. */
  readonly #asked = new Set<number>();
  #lastPing = 0;
  /** When it was last pinged without having answered since. */
  #pingedMs = -Infinity;

  isHere(nowMs: number): boolean {
    return this.#waiting.length > 0 || nowMs - this.#cameMs < AWAY_MS;
  }

  come({ instance, extras }: Ping, answer: Answer, nowMs: number): void {
    this.instance = instance;
    this.id = extras?.id ?? "";
    this.#cameMs = nowMs;
    const [next, ...others] = this.left(nowMs);
    if (next === undefined) return void this.#waiting.push(answer);
    this.#left = others.map((message) => ({ message, atMs: nowMs }));
    answer(next);
  }

  /** Tells it a message: at once if a request waits, otherwise with the next one. */
  tell(message: Message, nowMs: number): void {
    if (message.kind === "ping") {
      this.#lastPing = message.exchange;
      if (nowMs - this.#pingedMs < PING_AGAIN_MS) return;
      this.#pingedMs = nowMs;
    }
    this.#asked.add(message.exchange);
    if (this.#asked.size > MESSAGES_MAX) this.#asked.delete(this.#asked.values().next().value!);
    // If several requests wait, the connection of the latest one is most likely to work.
    const answer = this.#waiting.pop();
    if (answer !== undefined) {
      this.#cameMs = nowMs;
      return answer(message);
    }
    // Some messages replace earlier ones of their kind.
    const isLone = rowOf(message.kind).onlyLatest === true;
    const others = isLone ? this.#left.filter(({ message: { kind } }) => kind !== message.kind) : this.#left;
    this.#left = [...others, { message, atMs: nowMs }].slice(-MESSAGES_MAX);
  }

  hasLastPing({ exchange }: Ping): boolean {
    return this.#lastPing === exchange;
  }

  /**
   * Returns the answer as the node expects it, or undefined if it was not asked for. The node waits only for the answer to its last ping, and the way
   * takes long, so any answer counts for the last ping.
   */
  take(reply: Message): Message | undefined {
    if (!this.#asked.delete(reply.exchange)) return undefined;
    if (reply.kind !== "pong") return reply;
    this.#pingedMs = -Infinity;
    return { ...reply, exchange: this.#lastPing };
  }

  /** Messages that still wait. */
  left(nowMs: number): Message[] {
    return this.#left.filter(({ atMs }) => nowMs - atMs < LEFT_FOR_MS).map(({ message }) => message);
  }

  /** The request has waited long enough, or its connection has ended. */
  leave(answer: Answer, nowMs: number): void {
    const at = this.#waiting.indexOf(answer);
    if (at < 0) return;
    this.#waiting.splice(at, 1);
    this.#cameMs = nowMs;
    answer(undefined);
  }

  leaveAll(): void {
    for (const answer of this.#waiting.splice(0)) answer(undefined);
  }
}
