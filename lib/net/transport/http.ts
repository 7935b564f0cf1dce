/**
 * Messages between nodes as HTTP: a frame POSTed to `<peer>/peer`, the reply's frame in the answer.
 *
 * HTTP, because every network lets it through, and because a person can watch it with the tools at hand. undici's `request` rather than
 * fetch: it unpacks nothing (292 KB of br became 300 MB through fetch), follows no redirects, and limits connections and answers.
 *
 * `unreachable` is said of a peer whose machine or program refuses: nobody need wait for a timeout then. A peer that takes the
 * request and stays silent is left to the failure detector; here its request is only given up, so that nothing is held for ever.
 *
 * A peer that does not know `/peer` is a node of the base protocol: its messages go to whoever speaks that (base-peer.ts). With a cluster
 * key each request is signed, and an answer that is not signed is none (auth/conversation.ts): a node of the base protocol is then a stranger.
 */
import { Pool } from "undici";
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { Conversation, type SealedAnswer } from "../auth/conversation.ts";
import type { TlsTexts } from "../auth/tls-files.ts";
import { ConcordError } from "../../core/errors.ts";
import { decodeSteps, inTurns } from "../../core/wire/frame.ts";
import { rowOf, type Message } from "../../core/wire/message.ts";
import { PAGES_FOLLOW } from "../../core/wire/pages.ts";
import type { Transport } from "../../core/wire/transport.ts";
import { connectorOf } from "./connector.ts";
import { requestOf, type Exchange } from "./frame-request.ts";
import { reasonOf, wasStale } from "./http-reason.ts";
import { pageOnItsWay, PageStream, readWhole, type BodyReadable, type Paging } from "./pages.ts";
import { inPieces, Patience, type OnMoving } from "./idle-timeout.ts";

export interface HttpTransportOptions {
  /** The base URL under which the peers know this node. */
  readonly address: string;
  /** A request of which nothing has moved for so long is given up. */
  readonly timeoutMs: number;
  /** What requests are signed with, as of now; undefined signs nothing. */
  readonly keys?: (() => ClusterKeys) | undefined;
  /** What this node shows to peers, and whom it believes, as of now. Undefined believes of https what the system does, and takes http as well. */
  readonly tls?: (() => TlsTexts) | undefined;
}

/** What the transport delivers to: a node. */
export interface TransportListeners {
  receive(from: string, message: Message): void;
  unreachable(to: string, why: string): void;
  /** The message of this exchange, or its answer, is on its way still; `heard` when some of the answer has come. */
  moving?(to: string, exchange: number, heard: boolean): void;
  /** The peer has closed a connection that nothing was under way on, as a process does that ends. */
  hungUp?(to: string): void;
  /** A message for a peer that knows only the base protocol. */
  speakBase(to: string, message: Message): void;
}

/** One request whose answer only the caller knows what to make of, to a peer's base URL. */
export interface PeerRequest {
  readonly method: "GET" | "POST";
  /** Begins with a slash. */
  readonly path: string;
  readonly json?: string | undefined;
  readonly frame?: Pick<Exchange, "headers" | "body" | "waitMs"> | undefined;
}

export interface PeerAnswer {
  readonly status: number;
  /** It asks to be asked again later, which says nothing about where it is. */
  readonly isBusy?: boolean;
  readonly body: Uint8Array;
}

export interface HttpTransport extends Transport {
  /** Pushes that wait for their answer. */
  readonly pushesUnderWay: number;
  /** To be called before the first message is sent. */
  attach(listeners: TransportListeners): void;
  /** Rejects with `peer-failed`. */
  request(to: string, request: PeerRequest): Promise<PeerAnswer>;
  /** Closes the connections to this address when their requests are done. The next message opens a new one. */
  disconnect(to: string): void;
  /** What is on its way is given up. */
  close(): Promise<void>;
}

/** A ping, a push, a page of a repair and its like, side by side, and no more: a peer with many is not helped by more. */
const CONNECTIONS_MAX = 4;

/** Requests that wait for one peer, or are on their way to it. Beyond it messages are lost, which repair makes good. */
const IN_FLIGHT_MAX = 64;

/** Addresses that are remembered at once: more than a cluster with a static list has, few enough for memory. */
const PEERS_MAX = 256;

/** Longer than the usual pause between pings, shorter than the server keeps an idle connection (api/http.ts). */
const KEEP_ALIVE_MS = 11_500;

/** Answers of a peer that does not know `/peer`: not found, wrong method, not implemented. */
const BASE_STATUSES: ReadonlySet<number> = new Set([404, 405, 501]);

interface Peer extends Paging {
  readonly pool: Pool;
  /** The path of its base URL, without the last slash. */
  readonly path: string;
  /** With a cluster key. */
  readonly conversation: Conversation | undefined;
  /** What its connections were opened with. */
  readonly tls: TlsTexts | undefined;
  inFlight: number;
  /** Its last answer was that of a node of the base protocol. */
  isBase: boolean;
  /** When bytes of it have last come, by the monotonic clock. */
  heardMs: number;
  /** It has answered with extras (core/extras.ts), so it may be sent some. Released nodes never do. */
  readsExtras?: boolean;
}

interface Paged {
  /** Instead of the body: there is more than one page. */
  readonly rest?: BodyReadable;
}

export function createHttpTransport(options: HttpTransportOptions): HttpTransport {
  const peers = new Map<string, Peer>();
  let listeners: TransportListeners | undefined;
  let pushesUnderWay = 0;
  let closed = false;

  const peerAt = (address: string): Peer => {
    let peer = peers.get(address);
    if (peer !== undefined && peer.tls === options.tls?.()) return peer;
    // Renewed certificates are for new connections; what is under way ends on the old ones.
    void peer?.pool.close();
    peer = openPeer(address, options);
    peer.pool.on("disconnect", (_origin, _targets, error) => {
      if (!closed && isHangUp(error)) listeners?.hungUp?.(address);
    });
    peers.set(address, peer);
    if (peers.size > PEERS_MAX) dropIdle(peers);
    return peer;
  };

  const exchange = async (peer: Peer, sent: Exchange, onMoving?: OnMoving): Promise<PeerAnswer & Paged> => {
    if (closed) throw new ConcordError("peer-failed", "this node is stopping");
    if (peer.inFlight >= IN_FLIGHT_MAX) throw new ConcordError("overloaded", `${IN_FLIGHT_MAX} requests to the peer wait already`);
    peer.inFlight++;
    const patience = new Patience(options.timeoutMs + (sent.waitMs ?? 0), onMoving);
    try {
      if (peer.conversation === undefined) return await carryOnce(peer, sent, patience);
      const line = { method: sent.method, path: sent.path, from: sent.headers["from"] ?? "" };
      return await peer.conversation.exchange(line, sent.body, ({ method, path }, body, authorization) =>
        carryOnce(peer, { method, path, body, headers: { ...sent.headers, authorization } }, patience),
      );
    } finally {
      patience.end();
      peer.inFlight--;
    }
  };

  const carry = async (to: string, message: Message): Promise<void> => {
    const peer = peerAt(to);
    if (peer.isBase) return listeners?.speakBase(to, message);
    if (message.kind === "repair-request" && peer.pages !== undefined) {
      const page = await pageOnItsWay(peer, message);
      if (page === "given up") return;
      if (page !== undefined) return listeners?.receive(to, page);
    }
    const moving = (asked: number, heard: boolean): void => {
      if (heard) peer.heardMs = performance.now();
      listeners?.moving?.(to, asked, heard);
    };
    const ask = () =>
      retryStale(() => exchange(peer, requestOf(message, peer, options.address), (heard) => moving(message.exchange, heard)));
    let answer = await ask();
    if (answer.status === 400 && peer.readsExtras) {
      // Another version may run there now, one that does not know extras.
      peer.readsExtras = false;
      answer = await ask();
    }
    peer.isBase = BASE_STATUSES.has(answer.status);
    if (peer.isBase) return listeners?.speakBase(to, message);
    if (answer.status === 204 || (answer.status === 503 && answer.isBusy === true)) return;
    if (answer.status !== 200) return listeners?.unreachable(to, `it answered ${answer.status}${saidIn(answer.body)}`);
    if (answer.rest !== undefined) {
      peer.pages?.close();
      const pages = new PageStream(answer.rest, options.timeoutMs, (asked) => moving(asked, true));
      peer.pages = pages;
      return listeners?.receive(to, await pages.first(message.exchange));
    }
    const decoded = await inTurns(decodeSteps(answer.body), setImmediate);
    if (!decoded.ok) return listeners?.unreachable(to, `its answer cannot be read: ${decoded.problem}`);
    if (decoded.message.extras !== undefined) peer.readsExtras = true;
    if (decoded.message.kind === rowOf(message.kind).answer) return listeners?.receive(to, decoded.message);
    listeners?.unreachable(to, `it answered a ${message.kind} with a ${decoded.message.kind}`);
  };

  const carryOrTell = async (to: string, message: Message): Promise<void> => {
    const pushes = message.kind === "push" ? 1 : 0;
    pushesUnderWay += pushes;
    try {
      await carry(to, message);
    } catch (error) {
      const why = reasonOf(error);
      if (why !== undefined && !closed) listeners?.unreachable(to, why);
    } finally {
      pushesUnderWay -= pushes;
    }
  };

  return {
    get pushesUnderWay() {
      return pushesUnderWay;
    },
    attach(given) {
      listeners = given;
    },
    send(to, message) {
      if (!closed) void carryOrTell(to, message);
    },
    async request(to, { method, path, json, frame = { headers: json === undefined ? {} : JSON_HEADERS, body: json } }) {
      const peer = peerAt(to);
      try {
        return await retryStale(() => exchange(peer, { method, path, ...frame }));
      } catch (error) {
        // Only of a peer that went away is it worth asking again whether it has become one of ours.
        peer.isBase = false;
        throw new ConcordError("peer-failed", reasonOf(error) ?? "no answer in time", { cause: error });
      }
    },
    disconnect(to) {
      void peers.get(to)?.pool.close();
      peers.delete(to);
    },
    async close() {
      closed = true;
      await Promise.all([...peers.values()].map(({ pool }) => pool.destroy()));
    },
  };
}

/** And not a connection that this side has closed. */
function isHangUp(error: { readonly code?: string }): boolean {
  return error.code === "UND_ERR_SOCKET" || error.code === "ECONNRESET";
}

const JSON_HEADERS = { "content-type": "application/json" };
const NO_BODY = new Uint8Array(0);

/** Throws `invalid`: an address that was learned from a stranger's ping may be anything. */
function openPeer(address: string, { timeoutMs, keys, tls: tlsNow }: HttpTransportOptions): Peer {
  if (!/^https?:/i.test(address) || !URL.canParse(address)) throw new ConcordError("invalid", "its address is not a URL of HTTP");
  const url = new URL(address);
  const tls = tlsNow?.();
  if (tls !== undefined && url.protocol !== "https:")
    throw new ConcordError("invalid", "its address is one of http, and this node speaks TLS");
  const pool = new Pool(url.origin, {
    connections: CONNECTIONS_MAX,
    connect: connectorOf(tls, () => performance.now() - peer.heardMs < timeoutMs),
    // Its own limits would not see that a large request is still on its way (patience.ts).
    headersTimeout: 0,
    bodyTimeout: 0,
    keepAliveTimeout: KEEP_ALIVE_MS,
    keepAliveMaxTimeout: KEEP_ALIVE_MS,
  });
  const conversation = keys === undefined ? undefined : new Conversation(keys);
  const path = url.pathname.replace(/\/$/, "");
  const peer: Peer = { pool, path, conversation, tls, inFlight: 0, isBase: false, heardMs: -Infinity, pages: undefined };
  return peer;
}

async function carryOnce(peer: Peer, { method, path, headers, body }: Exchange, patience: Patience): Promise<SealedAnswer & Paged> {
  const { signal } = patience;
  const answer = await peer.pool.request({ method, path: peer.path + path, signal, ...inPieces(headers, body, patience) });
  const isBusy = answer.headers["retry-after"] !== undefined;
  const seal = String(answer.headers["authentication-info"] ?? "");
  const said = { status: answer.statusCode, isBusy, seal };
  peer.heardMs = performance.now();
  if (
    answer.statusCode === 200 &&
    headers["prefer"] !== undefined &&
    answer.headers["preference-applied"] === PAGES_FOLLOW["preference-applied"]
  )
    return { ...said, body: NO_BODY, rest: answer.body };
  return { ...said, body: await readWhole(answer.body, answer.headers["content-length"], patience) };
}

/** The longest known address that nothing is under way to. */
function dropIdle(peers: Map<string, Peer>): void {
  for (const [address, { pool, inFlight, pages }] of peers) {
    if (inFlight > 0 || pages?.isOver === false) continue;
    peers.delete(address);
    void pool.destroy();
    return;
  }
}

/**
 * A connection that the peer closed while it was idle breaks the request that is sent on it. Messages are idempotent, so once more on a
 * new connection; if that breaks as well the peer is gone.
 */
async function retryStale<T>(attempt: () => Promise<T>): Promise<T> {
  try {
    return await attempt();
  } catch (error) {
    if (!wasStale(error)) throw error;
    return attempt();
  }
}

/** The reason that our own nodes give, in short. */
function saidIn(body: Uint8Array): string {
  const said = /"error":"([^"\\]{1,200})/.exec(Buffer.from(body).toString("latin1", 0, 300))?.[1];
  return said === undefined ? "" : `: ${said}`;
}
