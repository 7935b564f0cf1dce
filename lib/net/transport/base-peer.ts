/**
 * Replication to peers that only support the base protocol: GET /ping, GET /store/hash and POST /replicate.
 *
 * Such a peer has no context and no dots, and its hash algorithm is unknown. Its hash can only be compared with the one that it reported
 * after our last push. A different hash means that it was restarted or modified. It is then sent the whole store again, one pair per
 * request, which even the simplest peers accept. Local changes are pushed as they happen, and the hash is read again after each batch.
 *
 * The base protocol names no process, so a restart between a push and the reading of the hash is noticed only if a request fails.
 *
 * The base protocol cannot express deletions or non-JSON values. They are skipped, with one warning in the log.
 *
 * A proxy may answer 404 for a while in front of a Concord node, which such pushes would harm: deleted keys would return. So a peer counts
 * as a base peer only if it answers as a store and then still refuses `/peer`, and only until a request fails.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Kv, KvValue } from "../../core/interface/kv.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Log } from "../../core/ports.ts";
import { isGatewayStatus } from "../auth/proxy-reason.ts";
import type { BaseMemory } from "./base-memory.ts";
import { BASE_STATUSES, type PeerResponse, type PeerRequest } from "./http.ts";
import { problemOf, problemOfResponse, TIMED_OUT } from "./http-reason.ts";
import { wrongAnswer, type PeerProblem } from "../../core/interface/problems.ts";

export interface BasePeersDeps {
  readonly kv: Pick<Kv, "get" | "list" | "watch" | "hash">;
  readonly memory: Pick<BaseMemory, "recordSent">;
  readonly log: Log;
  /** While this is true nothing is pushed, because the node may have only half of a collection, or an outdated value. */
  isFilling(): boolean;
  /** Whether a Concord node has answered at this address, also before a restart. */
  hadId(address: string): boolean;
  /** Rejects with `peer-failed`. */
  request(to: string, request: PeerRequest): Promise<PeerResponse>;
  /** Reports that the peer has replied to a ping. It sends no summary. */
  answered(from: string): void;
  /** Delivers the acknowledgement of a push. */
  receive(from: string, message: Message): void;
  unreachable(to: string, problem: PeerProblem): void;
}

export interface BasePeers {
  /** True while a peer is being updated. */
  readonly isWorking: boolean;
  isBase(address: string): boolean;
  /** Translates a ping or a push into the base protocol. Other messages are dropped. */
  send(to: string, message: Message): void;
  /** Reports a dropped push. The peer is sent the whole store at the next ping. */
  forget(peer: string): void;
  close(): void;
}

/** The number of concurrent requests to one peer. */
const CONCURRENCY = 4;

/** The number of pairs read from the store at once. */
const PAGE_ROWS = 100;

/** The maximum number of keys waiting to be pushed. Beyond it, the whole store is pushed instead. */
const DIRTY_MAX = 10_000;

/** The maximum number of unacknowledged pushes. The replica times out each of them. */
const WAITING_MAX = 100;

const NO_ROUTE = "it has refused POST /peer for a moment; a proxy may have sent that";

interface BasePeer {
  readonly address: string;
  /** The peer's hash when it was last up to date. */
  hash: string;
  /** The peer needs the whole store. */
  needsAll: boolean;
  /** The keys that have changed since the last push. */
  readonly dirty: Set<string>;
  /** The exchange numbers of the pushes to acknowledge once no key is dirty. */
  readonly waiting: number[];
  /** An update is running. */
  working: boolean;
  refused: number;
  warnedOfSkips: boolean;
  /** It has passed the test for a base peer, and no request has failed since. */
  isBase: boolean;
  isLogged: boolean;
}

export function createBasePeers(deps: BasePeersDeps): BasePeers {
  const peers = new Map<string, BasePeer>();
  let unwatch: (() => void) | undefined;
  let closed = false;

  const peerAt = (address: string): BasePeer => {
    let peer = peers.get(address);
    if (peer === undefined) {
      const fresh = { hash: "", needsAll: true, working: false, refused: 0, warnedOfSkips: false, isBase: false, isLogged: false };
      peer = { address, dirty: new Set(), waiting: [], ...fresh };
      peers.set(address, peer);
    }
    unwatch ??= deps.kv.watch("", ({ key }) => {
      for (const each of peers.values()) markDirty(each, key);
    });
    return peer;
  };

  /** After a failure, the peer is sent the whole store when it is back. */
  const fail = (peer: BasePeer, error: unknown): void => {
    peer.isBase = false;
    peer.needsAll = true;
    peer.dirty.clear();
    peer.waiting.length = 0;
    if (!closed) deps.unreachable(peer.address, problemOf(error) ?? TIMED_OUT);
  };

  const ping = async (peer: BasePeer): Promise<void> => {
    await checkPing(deps, peer);
    if (!peer.isBase || deps.hadId(peer.address)) await checkBase(deps, peer);
    deps.answered(peer.address);
    if (peer.working) return;
    const hash = await hashOf(deps, peer.address);
    if (peer.working) return;
    if (hash !== peer.hash) peer.needsAll = true;
    await update(peer);
  };

  /** Pushes until the peer is up to date, and records its hash. */
  const update = async (peer: BasePeer): Promise<void> => {
    if (peer.working || deps.isFilling()) return;
    peer.working = true;
    try {
      while (!closed && (peer.needsAll || peer.dirty.size > 0)) {
        if (peer.needsAll) await compare(deps, peer);
        else await pushDirty(deps, peer);
        peer.hash = await hashOf(deps, peer.address);
      }
      acknowledge(deps, peer);
    } finally {
      peer.working = false;
    }
  };

  const run = (peer: BasePeer, work: Promise<void>): void => {
    work.catch((error: unknown) => fail(peer, error));
  };

  return {
    get isWorking() {
      return [...peers.values()].some(({ working }) => working);
    },
    isBase: (address) => peers.get(address)?.isBase === true,
    send(to, message) {
      if (closed) return;
      const peer = peerAt(to);
      if (message.kind === "ping") return run(peer, ping(peer));
      if (!peer.isBase) return deps.unreachable(to, wrongAnswer(NO_ROUTE));
      if (message.kind !== "push" || peer.waiting.length >= WAITING_MAX) return;
      peer.waiting.push(message.exchange);
      run(peer, update(peer));
    },
    forget(address) {
      const peer = peers.get(address);
      if (peer !== undefined) peer.needsAll = true;
    },
    close() {
      closed = true;
      unwatch?.();
    },
  };
}

/** Many web servers return an HTML page for any path. Check the response, so that such a server is never sent the store. */
async function checkPing(deps: BasePeersDeps, peer: BasePeer): Promise<void> {
  const { status, body } = await deps.request(peer.address, { method: "GET", path: "/ping" });
  const isPage = Buffer.from(body).toString("latin1", 0, 100).trimStart().startsWith("<");
  if (isGatewayStatus(status)) throw new ConcordError("peer-failed", problemOfResponse({ status, body }).why);
  if (status !== 200 || isPage) {
    const response = isPage && status === 200 ? "a page" : String(status);
    throw new ConcordError("peer-failed", `the server at this address is not a Concord node; it answers GET /ping with ${response}`);
  }
}

/** Resolves with the peer's hash. The last request has no body, which a Concord node answers with 400. */
async function checkBase(deps: BasePeersDeps, peer: BasePeer): Promise<string> {
  const hash = await hashOf(deps, peer.address);
  const { status } = await deps.request(peer.address, { method: "POST", path: "/peer" });
  if (!BASE_STATUSES.has(status)) throw new ConcordError("peer-failed", NO_ROUTE);
  if (!peer.isLogged) deps.log.write("info", `Peer ${peer.address} speaks only the base protocol`);
  peer.isBase = peer.isLogged = true;
  return hash;
}

function markDirty(peer: BasePeer, key: string): void {
  if (peer.dirty.size < DIRTY_MAX) peer.dirty.add(key);
  else {
    peer.dirty.clear();
    peer.needsAll = true;
  }
}

/** Pushes the whole store, unless the peer's hash equals this node's. */
async function compare(deps: BasePeersDeps, peer: BasePeer): Promise<void> {
  // Reset before reading the hash, so that a push dropped in the meantime triggers another round.
  peer.needsAll = false;
  peer.dirty.clear();
  const isEqual = (await checkBase(deps, peer)) === deps.kv.hash();
  const outcome = isEqual ? "store hashes match, no replication needed" : "store hashes differ, replicating";
  deps.log.write("info", `${peer.address}: ${outcome}`);
  if (!isEqual) await pushAll(deps, peer);
}

async function pushAll(deps: BasePeersDeps, peer: BasePeer): Promise<void> {
  const startedMs = performance.now();
  let pairs = 0;
  for (let after: string | undefined = ""; after !== undefined;) {
    const page = deps.kv.list({ limit: PAGE_ROWS, ...(after === "" ? {} : { after }) });
    await pushPairs(deps, peer, page.entries);
    pairs += page.entries.length;
    after = page.cursor;
  }
  const tookMs = Math.round(performance.now() - startedMs);
  deps.log.write(
    "info",
    `${peer.address}: ${pairs} ${pairs === 1 ? "pair" : "pairs"} pushed in ${tookMs} ms${peer.refused > 0 ? `, ${peer.refused} refused` : ""}`,
  );
  peer.refused = 0;
}

async function pushDirty(deps: BasePeersDeps, peer: BasePeer): Promise<void> {
  const pairs: Pair[] = [];
  for (const key of peer.dirty) {
    peer.dirty.delete(key);
    const value = deps.kv.get(key);
    if (value === undefined) warnOfSkip(deps, peer);
    else pairs.push({ key, value });
    if (pairs.length >= PAGE_ROWS) break;
  }
  await pushPairs(deps, peer, pairs);
}

interface Pair {
  readonly key: string;
  readonly value: KvValue;
}

async function pushPairs(deps: BasePeersDeps, peer: BasePeer, pairs: readonly Pair[]): Promise<void> {
  // Copy the values first: those of a listing are only valid until the next await.
  const texts: (readonly [key: string, text: string])[] = [];
  for (const { key, value } of pairs) {
    if (value.contentType === "") texts.push([key, Buffer.from(value.value).toString("utf8")]);
    else warnOfSkip(deps, peer);
  }
  const worker = async (): Promise<void> => {
    for (let next = texts.pop(); next !== undefined; next = texts.pop()) {
      const [key, text] = next;
      const json = `{"key":${JSON.stringify(key)},"value":${text}}`;
      const { status } = await deps.request(peer.address, { method: "POST", path: "/replicate", json });
      if (status >= 500) throw new ConcordError("peer-failed", `it answered ${status} to POST /replicate`);
      if (status >= 300) peer.refused++;
      else deps.memory.recordSent(peer.address, key, text);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
}

function acknowledge(deps: BasePeersDeps, peer: BasePeer): void {
  const accepted = peer.refused === 0;
  peer.refused = 0;
  for (const exchange of peer.waiting.splice(0)) deps.receive(peer.address, { kind: "push-ack", exchange, accepted });
}

function warnOfSkip(deps: BasePeersDeps, peer: BasePeer): void {
  if (peer.warnedOfSkips) return;
  peer.warnedOfSkips = true;
  deps.log.write(
    "warn",
    `${peer.address}: the base protocol does not support deletions or binary values, so they are not sent to this peer`,
  );
}

/** Reads the peer's hash. Any other response body is used as it is, because only changes matter. */
async function hashOf(deps: BasePeersDeps, address: string): Promise<string> {
  const text = Buffer.from(await get(deps, address, "/store/hash"))
    .toString("latin1")
    .trim();
  return /^\{\s*"hash"\s*:\s*"([^"\\]*)"\s*\}$/.exec(text)?.[1] ?? text;
}

async function get(deps: BasePeersDeps, address: string, path: string): Promise<Uint8Array> {
  const { status, body } = await deps.request(address, { method: "GET", path });
  if (status !== 200) throw new ConcordError("peer-failed", `it answered ${status} to GET ${path}`);
  return body;
}
