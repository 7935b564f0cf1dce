/**
 * A client of one node for programs of Node.js, and for the command line: `import { createClient } from "concord"`.
 *
 * `store` is the client of connect.ts, with JSON as its text. The other calls are those that the first release had, and what an operator asks of a node.
 */
import type { BackupsView, BrokerView, ClockView, Comparison, CompactionView } from "../../core/interface/status.ts";
import type { NodeStatus, RepairOptions, RepairUnderWay } from "../../core/interface/kv.ts";
import type { RepairReceipt } from "../../core/interface/output.ts";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import { validateJson } from "../../core/json/json.ts";
import { textOfType } from "../../core/json/text.ts";
import { createConnection } from "./connection.ts";
import { ClientError } from "./error.ts";
import { jsonIn, type Ask, type Reply } from "./exchange.ts";
import { createHttp } from "./http.ts";
import { elementsIn } from "./json-text.ts";
import { createNodes, type Nodes } from "./nodes.ts";
import { onAbort } from "./signals.ts";
import type { Connection, RangeOptions } from "./types.ts";
import { AS_TEXT, encodeText, typeOf, type Carried, type TextOrBytes } from "./value.ts";
import { followEvents, type StreamEvent } from "./watch.ts";

export type { Comparison, SideGain } from "../../core/interface/status.ts";
export type { RepairReceipt } from "../../core/interface/output.ts";
export type { NodeStatus, RepairUnderWay } from "../../core/interface/kv.ts";
export type JsonValue = string | number | boolean | null | readonly JsonValue[] | { readonly [name: string]: JsonValue };

/** What GET /status answers. */
export interface NodeReport extends NodeStatus {
  /** What a person has to decide or to mend, a sentence each. Missing in the answer of an older version. */
  readonly attention?: readonly string[];
  readonly version: string;
  /** Since this process began to serve. */
  readonly uptimeMs: number;
  /** Clients may be sent there. */
  readonly ready: boolean;
  readonly refused: {
    /** By reason. */
    readonly requests: Readonly<Record<string, number>>;
    /** What peers sent, by reason. */
    readonly peers: Readonly<Record<string, number>>;
    /** Values that a peer would have removed without an explanation, and that stayed. */
    readonly valuesKept: number;
    /** Values whose time was too far ahead to be followed. */
    readonly valuesFarAhead: number;
  };
  /** The first nodes that were released tell nothing of what follows. */
  readonly clock?: ClockView;
  /** Of a node that is at an MQTT broker. */
  readonly mqtt?: BrokerView;
  /** What clients have asked for since the process began, over HTTP and the Redis protocol. */
  readonly requests?: { readonly reads: number; readonly writes: number; readonly refused: number; readonly slowMs?: number };
  /** Of a node that makes them by itself. */
  readonly backups?: BackupsView;
  /** Missing in memory. */
  readonly compaction?: CompactionView;
  /** Missing in memory. */
  readonly disk?: {
    /** By this node's data. */
    readonly usedBytes: number;
    /** By how much that has grown since the process began. */
    readonly grownBytes: number;
    readonly freeBytes: number;
    readonly sizeBytes: number;
  };
}

/** One entry of a listing. */
export interface ClientEntry {
  readonly key: string;
  /** JSON text; a text of a media type as a string, and what is no text as base64 in quotes. */
  readonly text: string;
  /** Absent for JSON. */
  readonly contentType?: string;
  /** `base64`, or absent. */
  readonly encoding?: string;
  /** Seconds until the value is gone; absent when it stays. */
  readonly ttl?: number;
}

export interface WatchEvent {
  /** `reset`: what was missed is not known; whoever keeps a copy reads it anew. */
  readonly kind: "put" | "delete" | "expire" | "reset";
  readonly id: string;
  /** The event's data as the node sent it: JSON text. */
  readonly text: string;
}

export interface ClientOptions {
  /** The base URL of a node, such as http://127.0.0.1:8001. */
  readonly node: string;
  /** Others of the same cluster, which are asked when that one does not answer. */
  readonly others?: readonly string[] | undefined;
  /** Shown with each request. */
  readonly token?: string | undefined;
  /** The certificates, in PEM, of the CA that is believed when the node is at https; those that Node.js knows by default. */
  readonly ca?: string | undefined;
  /** Silence after which a request is given up: at the start, and between any two parts of an answer. */
  readonly timeoutMs?: number | undefined;
}

export interface Answer {
  readonly status: number;
  readonly text: string;
}

/** Every method rejects with ConcordError: `peer-failed` when the node cannot be reached, else why it refused. */
export interface Client {
  readonly node: string;
  /** Everything that programs can do with keys. JSON is given and taken as its text; what fails is a ClientError. */
  readonly store: Connection<Record<string, TextOrBytes>>;
  /** The value exactly as it was written, with its media type. Undefined when the key is not there. */
  read(key: string): Promise<ClientEntry | undefined>;
  get(key: string): Promise<JsonValue | undefined>;
  getText(key: string): Promise<string | undefined>;
  /** Resolves with the node's receipt when the value is stored. */
  put(key: string, value: JsonValue): Promise<JsonValue>;
  putText(key: string, text: string): Promise<JsonValue>;
  /** False when the key was not there. */
  delete(key: string): Promise<boolean>;
  /** All entries in the order of their keys, as they come, or a part of them. */
  entries(range?: RangeOptions): AsyncIterable<ClientEntry>;
  /**
   * What changes from now on. A connection that breaks is opened again, and goes on where it was; only what keeps the first one from
   * being opened is thrown, and what the node refuses for good.
   */
  watch(options: { readonly prefix?: string; readonly onBreak?: (why: ConcordError) => void }): AsyncIterable<WatchEvent>;
  /** A request of the API under /v1, and its answer's text, whatever its status is up to 399, or 404. */
  request(method: string, path: string, body?: string | Uint8Array, headers?: Record<string, string>): Promise<Answer>;
  /** The answer to a GET of the API, of any size, as it comes. */
  stream(path: string): AsyncIterable<Uint8Array>;
  status(): Promise<NodeReport>;
  /** Repairs the node from this peer of its now. When it takes long, the status tells of its end. */
  repair(peer: string, options?: RepairOptions): Promise<RepairReceipt | RepairUnderWay>;
  /** What that would do on both sides. */
  compare(peer: string): Promise<Comparison>;
  /** The node begins to look over all that it has stored, or is at it. Resolves with the number by which its status speaks of that. */
  scrub(): Promise<number>;
  /** The pieces of a backup, which is whole when the last of them says so (storage/backup-format.ts). */
  backup(options: { readonly signal: AbortSignal }): AsyncIterable<Uint8Array>;
  /** The node begins to make its data file smaller, or is at it. Resolves with the number by which its status speaks of that. */
  compact(): Promise<number>;
  /** Equal on all nodes that hold the same data. */
  hash(): Promise<string>;
  /** Lets go of kept connections. */
  close(): void;
}

/** What a person waits for before they think that it hangs; a node answers in milliseconds or not at all. */
const TIMEOUT_MS = 10_000;

/** Silence ends a request here (http.ts), and no deadline: the longest that a timer takes. */
const NO_DEADLINE_MS = 2 ** 31 - 1;

export function createClient({ node, others = [], token, ca, timeoutMs = TIMEOUT_MS }: ClientOptions): Client {
  const http = createHttp({ ca, silenceMsMax: timeoutMs });
  const nodes = createNodes([node, ...others].map(baseOf), { fetch: http.fetch, token, timeoutMs: NO_DEADLINE_MS }, AS_TEXT);
  const store = createConnection(nodes) as unknown as Client["store"];
  const ask = (method: string, path: string, more: Partial<Ask> = {}): Promise<Reply> => askNode(nodes, method, path, more);
  const read = (key: string): Promise<ClientEntry | undefined> => toldAsConcordError(readEntry(nodes, store, key));
  const putText = async (key: string, text: string): Promise<JsonValue> => {
    const body = `{"key":${JSON.stringify(key)},"value":${text}}`;
    return jsonIn(await ask("POST", "/store", { body })) as JsonValue;
  };
  return {
    node: nodes.addresses[0]!,
    store,
    read,
    async getText(key) {
      const found = await read(key);
      return found === undefined ? undefined : onOneLine(found.text);
    },
    async get(key) {
      const found = await read(key);
      return found === undefined ? undefined : (JSON.parse(found.text) as JsonValue);
    },
    putText: (key, text) => toldAsConcordError(putText(key, text)),
    put: (key, value) => toldAsConcordError(putText(key, JSON.stringify(value))),
    delete: (key) => toldAsConcordError(deleteKey(nodes, store, key)),
    async *entries(range = {}) {
      for await (const entry of eachToldAsConcordError(listEntries(nodes, store, range))) yield { ...entry, text: onOneLine(entry.text) };
    },
    watch({ prefix = "", onBreak }) {
      const broke = (why: unknown): void => onBreak?.(asConcordError(why ?? new ClientError("unreachable", "the node ended the stream")));
      return eachToldAsConcordError(followEvents(nodes, { prefix, onBreak: broke }, eventOf));
    },
    async request(method, path, body, headers = {}) {
      const given = body === undefined ? {} : { body: body as string | Uint8Array<ArrayBuffer> };
      const reply = await toldAsConcordError(ask(method, path, { ...given, headers, accepted: ANSWERS }));
      return { status: reply.status, text: textIn(reply) };
    },
    stream: (path) => eachToldAsConcordError(chunksOf(nodes, path)),
    status: () => toldAsConcordError(ask("GET", "/status").then(jsonIn)) as Promise<NodeReport>,
    async repair(peer, { acceptRemovals = false } = {}) {
      const path = `/repair?peer=${encodeText(peer)}${acceptRemovals ? "&acceptRemovals=true" : ""}`;
      const told = toldAsConcordError(
        ask("POST", path, { accepted: [200, 202] }).then((reply) => partOf(reply, reply.status === 202 ? "after" : "peer")),
      );
      return (await told) as unknown as RepairReceipt | RepairUnderWay;
    },
    compare: (peer) => toldAsConcordError(ask("POST", `/repair?peer=${encodeText(peer)}&dryRun=true`).then(jsonIn)) as Promise<Comparison>,
    async scrub() {
      const { scrub } = await toldAsConcordError(ask("POST", "/scrub", { accepted: [202] }).then((reply) => partOf(reply, "scrub")));
      return scrub as number;
    },
    backup: ({ signal }) => eachToldAsConcordError(readBackup(nodes, signal)),
    async compact() {
      const { compaction } = await toldAsConcordError(
        ask("POST", "/compact", { accepted: [202] }).then((reply) => partOf(reply, "compaction")),
      );
      return compaction as number;
    },
    async hash() {
      const { hash } = await toldAsConcordError(ask("GET", "/store/hash").then((reply) => partOf(reply, "hash")));
      return hash as string;
    },
    close: () => http.close(),
  };
}

async function* chunksOf(nodes: Nodes, path: string): AsyncGenerator<Uint8Array> {
  const stream = await nodes.open({ method: "GET", path, accepted: [200] }, NO_DEADLINE_MS);
  try {
    yield* stream.chunks;
  } finally {
    stream.close();
  }
}

/** A route of the node that was copied along with its URL; any other path is that of a mount. */
const ROUTE = /\/(?:store|ping|peer|replicate|status|v1|healthz|readyz|metrics)(?:\/|$)/;

/** Throws `invalid`. */
function baseOf(node: string): string {
  const url = URL.canParse(node) ? new URL(node) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || ROUTE.test(url.pathname) || url.search !== "" || url.username !== "") {
    const shown = JSON.stringify(node.replace(/\/\/.*@/s, "//…@"));
    throw new ConcordError("invalid", `${shown} is not the URL of a node, such as http://127.0.0.1:8001`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

/** Statuses that a request of one's own may end with. */
const ANSWERS = [200, 201, 202, 204, 300, 304, 404];

function askNode(nodes: Nodes, method: string, path: string, { headers, body, accepted = [200] }: Partial<Ask>): Promise<Reply> {
  const typed = { ...(body === undefined ? {} : { "content-type": "application/json" }), ...lowered(headers) };
  const ask = { method: method as Ask["method"], path, headers: typed, ...(body === undefined ? {} : { body }), accepted };
  return nodes.ask({ kind: method === "GET" || method === "HEAD" ? "read" : "write", ask });
}

/** Two spellings of one name would be two headers. */
function lowered(headers: Readonly<Record<string, string>> = {}): Record<string, string> {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]));
}

function textIn({ bytes }: Reply): string {
  return new TextDecoder().decode(bytes);
}

/** An answer that is an object with this member. Throws `not-a-node`. */
function partOf(reply: Reply, name: string): Readonly<Record<string, unknown>> {
  const told = jsonIn(reply);
  if (typeof told === "object" && told !== null && name in told) return told as Record<string, unknown>;
  throw strange(reply);
}

function strange({ node, status }: Pick<Reply, "node" | "status">): ClientError {
  return new ClientError("not-a-node", `what answers at ${node} is not a Concord node`, { node, status });
}

// Nodes that others have written know the routes of the base protocol alone, and nothing of /v1. What is no node at all knows neither.

type Store = Client["store"];

function hasNoSuchRoute(error: unknown): boolean {
  return error instanceof ClientError && error.status === 404;
}

async function readEntry(nodes: Nodes, store: Store, key: string): Promise<ClientEntry | undefined> {
  try {
    const found = await store.read(key);
    if (found?.token === "") throw new ClientError("not-a-node", `what answers at ${found.node} is not a Concord node`);
    return found === undefined ? undefined : entryOf({ key, ...found });
  } catch (error) {
    if (!hasNoSuchRoute(error)) throw error;
    const reply = await askNode(nodes, "GET", `/store/key?key=${encodeText(key)}`, { accepted: [200, 404] });
    return isMissing(reply) ? undefined : entryIn({ key, ...(AS_TEXT.parse(textIn(reply)) as Carried) });
  }
}

async function deleteKey(nodes: Nodes, store: Store, key: string): Promise<boolean> {
  try {
    return await store.delete(key);
  } catch (error) {
    if (!hasNoSuchRoute(error)) throw error;
    return !isMissing(await askNode(nodes, "DELETE", `/store/key?key=${encodeText(key)}`, { accepted: [200, 404] }));
  }
}

/** All of them come in one answer, which costs a node less than pages do; unless nobody wants the values. */
async function* listEntries(nodes: Nodes, store: Store, range: RangeOptions): AsyncGenerator<ClientEntry> {
  const isAll = Object.keys(range).every((name) => name === "values");
  try {
    if (isAll && range.values !== false) yield* allEntries(nodes, store);
    else for await (const entry of store.list(range)) yield entryOf(entry);
  } catch (error) {
    if (!hasNoSuchRoute(error) || range.values !== false || !isAll) throw error;
    yield* streamEntries(nodes);
  }
}

/** A node closes a connection on which nobody reads for a while, as when a pager waits. Then the others come in pages, behind the last that was there. */
async function* allEntries(nodes: Nodes, store: Store): AsyncGenerator<ClientEntry> {
  let last: string | undefined;
  try {
    for await (const entry of streamEntries(nodes)) {
      last = entry.key;
      yield entry;
    }
    return;
  } catch (error) {
    if (last === undefined || (error instanceof ClientError && error.code === "not-a-node")) throw error;
  }
  for await (const entry of store.list({ start: last })) if (entry.key !== last) yield entryOf(entry);
}

async function* streamEntries(nodes: Nodes): AsyncGenerator<ClientEntry> {
  const stream = await nodes.open({ method: "GET", path: "/store", accepted: [200] }, NO_DEADLINE_MS);
  try {
    for await (const pair of elementsIn(stream.chunks)) yield entryIn(AS_TEXT.parse(pair) as Pair);
  } catch (error) {
    throw error instanceof SyntaxError ? strange({ node: stream.node, status: 200 }) : error;
  } finally {
    stream.close();
  }
}

async function* readBackup(nodes: Nodes, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const stream = await nodes.open({ method: "POST", path: "/backup", accepted: [200], signal }, NO_DEADLINE_MS);
  const stop = onAbort(signal, () => stream.close());
  try {
    yield* stream.chunks;
  } catch (cause) {
    signal.throwIfAborted();
    throw new ClientError("unreachable", `the connection to ${stream.node} broke before all was there`, { node: stream.node, cause });
  } finally {
    stop();
    stream.close();
  }
}

/** Throws `not-a-node` for any other 404. */
function isMissing(reply: Reply): boolean {
  if (reply.status !== 404) return false;
  if (/"error":\s*"Key not found"/.test(textIn(reply))) return true;
  throw strange(reply);
}

/** As the base protocol has it. */
interface Pair extends Carried {
  readonly key: string;
  /** Seconds until the value is gone. */
  readonly ttl?: number;
}

function entryIn(pair: Pair): ClientEntry {
  const expiresInMs = pair.ttl === undefined ? undefined : pair.ttl * 1000;
  return entryOf({ key: pair.key, value: AS_TEXT.valueOf(pair) as TextOrBytes, contentType: typeOf(pair), expiresInMs });
}

interface Held {
  readonly key: string;
  readonly value: TextOrBytes | undefined;
  readonly contentType: string;
  readonly expiresInMs: number | undefined;
}

/** JSON as it is, without the white space between its parts. */
function onOneLine(json: string): string {
  if (!/\s/.test(json)) return json;
  const checked = validateJson(json);
  return checked.ok ? checked.text : json;
}

function entryOf({ key, value = "null", contentType, expiresInMs }: Held): ClientEntry {
  const ttl = expiresInMs === undefined ? {} : { ttl: expiresInMs / 1000 };
  if (typeof value === "string") return { key, text: value, ...ttl };
  const words = textOfType(contentType, value);
  if (words !== undefined) return { key, text: JSON.stringify(words), contentType, ...ttl };
  return { key, text: JSON.stringify(Buffer.from(value).toString("base64")), contentType, encoding: "base64", ...ttl };
}

const KINDS: ReadonlySet<string> = new Set(["put", "delete", "expire", "reset"] satisfies WatchEvent["kind"][]);

function eventOf({ event, id, data }: StreamEvent): WatchEvent | undefined {
  return KINDS.has(event) ? { kind: event as WatchEvent["kind"], id, text: data } : undefined;
}

// The first release had one class of errors, for nodes and their clients.

const CODES: Readonly<Record<number, ErrorCode>> = {
  400: "invalid",
  401: "not-allowed",
  403: "not-allowed",
  413: "too-large",
  414: "too-large",
  429: "overloaded",
  503: "stopping",
  507: "disk-full",
};

function asConcordError(error: unknown): ConcordError {
  if (error instanceof ConcordError) return error;
  if (!(error instanceof ClientError))
    return new ConcordError("peer-failed", error instanceof Error ? error.message : String(error), { cause: error });
  const code = error.status === undefined && error.code === "invalid" ? "invalid" : CODES[error.status ?? 0];
  return new ConcordError(code ?? "peer-failed", error.message, { cause: error });
}

async function toldAsConcordError<T>(promise: Promise<T>): Promise<T> {
  try {
    return await promise;
  } catch (error) {
    throw asConcordError(error);
  }
}

async function* eachToldAsConcordError<T>(items: AsyncIterable<T>): AsyncGenerator<T> {
  try {
    yield* items;
  } catch (error) {
    throw asConcordError(error);
  }
}
