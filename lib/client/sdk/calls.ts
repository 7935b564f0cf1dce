/**
 * Implements the single-key methods as HTTP requests and adds the multi-key methods (many.ts). With a session memory (session.ts), the
 * methods give session guarantees.
 *
 * In a session, an unconditional write carries the token, so it replaces exactly what the session has seen. Conditional writes, touches and
 * increments cannot carry one, nor can writes of a named type. They are preceded by a read with the token on the same node, which makes that node catch up.
 */
import { ClientError } from "./error.ts";
import { parseJsonReply, type NodeRequest, type Reply } from "./node-request.ts";
import { listKeys } from "./list.ts";
import { createBatch, createMany, createReadMany, encodeOperation, staleError, readInSession } from "./many.ts";
import type { KeyType } from "./member-types.ts";
import type { Nodes } from "./nodes.ts";
import { AT_ONCE } from "./order.ts";
import type { Turn } from "./queue.ts";
import type { SessionMemory } from "./session.ts";
import type {
  BatchOperation,
  BatchResult,
  Calls,
  ConditionOptions,
  Found,
  Incremented,
  IncrementOperation,
  IncrementOptions,
  ManyCalls,
  RangeOptions,
  PutOptions,
  ReadOptions,
  Receipt,
  WriteOptions,
} from "./types.ts";
import { encodeKey, needsKeyInBody, queryOf, utf8Text } from "./value.ts";
import { createWatch } from "./watch.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

type Headers = Record<string, string>;

/** For calls that are built on `put`. `keepsTtl` replaces `ttlMs`, except for a key that must be sent in a batch. */
export type PutWithHeaders = PutOptions & { readonly headers?: Headers; readonly keepsTtl?: boolean };

/**
 * A method encodes its arguments before it waits for its turn, because the caller may then change them. It throws if they are invalid
 * (connection.ts makes that a rejection): as an async function, each waiting write would take a third more memory.
 */
export function createCalls(nodes: Nodes, memory: SessionMemory | undefined, order = AT_ONCE): Calls<Record<string, unknown>> & ManyCalls {
  const unconfirmed = createUnconfirmed();
  const batch = createBatch(nodes, memory);
  const readMany = createReadMany(nodes);

  const readNow = async (key: string, options: ReadOptions): Promise<Found<unknown> | undefined> => {
    if (needsKeyInBody(key)) return (await readInSession(readMany, memory, [key], options)).get(key);
    const { copies, signal } = options;
    const seen = memory?.seenOf(key);
    const headers = tokenHeader(options.token ?? seen?.token);
    const path = pathOf(key, "", { r: copies });
    const check = (reply: Reply): ClientError | undefined => (seen?.gone === true ? checkStale(reply, seen.token) : undefined);
    const reply = await nodes.request({ kind: "read", request: { method: "GET", path, headers, signal, accepted: [200, 404] }, check });
    if (isMissing(reply)) {
      memory?.sawMissing(key);
      return undefined;
    }
    const found = foundIn(nodes, reply);
    memory?.saw(key, found.token);
    return found;
  };

  const read = (key: string, options: ReadOptions = {}) => order.run([key], "read", options.signal, () => readNow(key, options));

  /** Sends a single-key write and records its token in the session. Returns undefined if the key does not exist. */
  const writeNow = async (key: string, options: PutOptions, given: KeyWrite, turn: Turn | undefined): Promise<Reply | undefined> => {
    const { method, path, body } = given;
    const { signal } = options;
    const token = options.token ?? memory?.seenOf(key)?.token;
    // A touch and an increment take no token.
    const takesToken = method !== "POST";
    const sendsToken = takesToken && (options.token !== undefined || (!isConditional(options) && options.type === undefined));
    const headers = { ...conditionHeaders(options), ...(sendsToken && tokenHeader(token)), ...given.headers };
    const request = { method, path, headers, body, signal, turn, accepted: body === undefined ? [200, 404] : [200] };
    const kind = method === "DELETE" && "concord-token" in headers && !isConditional(options) ? "repeatable write" : "write";
    const before = sendsToken || token === undefined ? undefined : catchUpRequest(key, token, signal);
    const send = (sent: NodeRequest): Promise<Reply> =>
      nodes.request({ request: sent, kind, before, waitsForCopies: needsCopies(options) });
    const tracksRetries = takesToken && isConditional(options) && options.token === undefined;
    try {
      const reply = await (tracksRetries ? unconfirmed.confirm(key, request, send) : send(request));
      if (isMissing(reply)) {
        memory?.sawMissing(key);
        return undefined;
      }
      const newToken = reply.headers.get("concord-token");
      if (newToken !== null) memory?.saw(key, newToken);
      return reply;
    } catch (error) {
      if (error instanceof ClientError && error.token !== undefined) memory?.saw(key, error.token);
      throw error;
    }
  };

  const write = <T>(key: string, options: PutOptions, given: KeyWrite, resultOf: (reply: Reply | undefined) => T): Promise<T> =>
    order.run([key], isPlain(options) ? "plain write" : "other", options.signal, (turn) =>
      writeNow(key, options, given, turn).then(resultOf),
    );

  /** For a key that no URL can name. */
  const writeInBatch = (operation: BatchOperation, options: WriteOptions): Promise<BatchResult> => {
    const encoded = encodeOperation(operation, nodes.codec);
    return order.run([operation.key], "other", options.signal, async () => (await batch([encoded], options))[0]!);
  };

  const incrementInBatch = (operation: IncrementOperation, options: IncrementOptions): Promise<Incremented> =>
    order.run([operation.key], "other", options.signal, async () => {
      const { key, token, etag } = (await batch([encodeOperation(operation, nodes.codec)], options))[0]!;
      const value = (await readNow(key, options))?.value;
      return { key, value: value === undefined ? undefined : Number(value), copies: options.copies ?? 1, token, etag };
    });

  return {
    get: async (key: string, options?: ReadOptions) => (await read(key, options))?.value as never,
    read: read as never,
    put(key, value, options: PutWithHeaders = NO_OPTIONS) {
      // A batch cannot name a type, so such a key is refused below.
      if (needsKeyInBody(key) && options.type === undefined) {
        const written = writeInBatch({ ...options, op: "put", key, value }, options);
        return written.then((result) => ({ copies: options.copies ?? 1, etag: undefined, ...result }));
      }
      const { contentType, body } = nodes.codec.encode(value, options.contentType);
      const ttl = options.keepsTtl === true ? "keep" : secondsOf(options.ttlMs);
      const path = pathOf(key, "", { w: options.copies, ttl, type: options.type });
      const headers = { "content-type": contentType, ...options.headers };
      return write(key, options, { method: "PUT", path, headers, body }, receiptIn);
    },
    delete(key, options = NO_OPTIONS) {
      if (needsKeyInBody(key)) return writeInBatch({ ...options, op: "delete", key }, options).then(({ changed }) => changed);
      return write(key, options, { method: "DELETE", path: pathOf(key, "", { w: options.copies }) }, Boolean);
    },
    touch(key, ttlMs, options: ConditionOptions = NO_OPTIONS) {
      if (needsKeyInBody(key)) return writeInBatch({ ...options, op: "touch", key, ttlMs }, options).then(({ changed }) => changed);
      const path = pathOf(key, "/touch", { ttl: secondsOf(ttlMs) ?? "none", w: options.copies });
      return write(key, options, { method: "POST", path }, Boolean);
    },
    increment(key, by = 1, options: IncrementOptions = NO_OPTIONS) {
      if (!Number.isFinite(by)) throw new ClientError("invalid", `cannot increment by ${by}; give a finite number`);
      if (needsKeyInBody(key)) return incrementInBatch({ ...options, op: "increment", key, by }, options);
      const path = pathOf(key, "/increment", { ttl: secondsOf(options.ttlMs), w: options.copies });
      return write(key, options, { method: "POST", path, headers: JSON_HEADERS, body: `{"by":${by}}` }, incrementedIn);
    },
    ...createMany({ nodes, memory, order, readMany, batch }),
    list: (options?: RangeOptions) => listKeys(nodes, options) as never,
    watch: createWatch(nodes),
  };
}

type KeyWrite = Pick<NodeRequest, "method" | "path" | "headers" | "body">;

const JSON_HEADERS = { "content-type": "application/json" };

const NO_OPTIONS = {};

function incrementedIn(reply: Reply | undefined): Incremented {
  const result = parseJsonReply(reply!) as Omit<Incremented, "value" | "etag" | "token">;
  return { value: undefined, etag: undefined, ...result, token: reply!.headers.get("concord-token") ?? undefined };
}

function receiptIn(reply: Reply | undefined): Receipt {
  return parseJsonReply(reply!) as Receipt;
}

/** Whether the node decides the write in one step, and the client sends it at most once. */
function isPlain(options: PutOptions): boolean {
  return !isConditional(options) && !needsCopies(options) && options.token === undefined && options.type === undefined;
}

/** `If-None-Match: *` suppresses the value. HEAD would too, but its error responses have no body. */
function catchUpRequest(key: string, token: string, signal: AbortSignal | undefined): NodeRequest {
  return {
    method: "GET",
    path: pathOf(key, "", {}),
    headers: { ...tokenHeader(token), "if-none-match": "*" },
    signal,
    accepted: [304, 404],
  };
}

/** Throws `invalid` if the key cannot be encoded in a URL. */
function pathOf(key: string, suffix: string, query: Readonly<Record<string, string | number | undefined>>): string {
  return `/v1/kv/${encodeKey(key)}${suffix}${queryOf(query)}`;
}

function secondsOf(ttlMs: number | undefined): string | undefined {
  if (ttlMs === undefined) return undefined;
  if (!(ttlMs > 0 && ttlMs < 1e13))
    throw new ClientError("invalid", `the time to live must be above 0 and below 10,000,000,000 s, got ${ttlMs} ms`);
  return (ttlMs / 1000).toFixed(6);
}

function tokenHeader(token: string | undefined): Headers {
  return token === undefined ? {} : { "concord-token": token };
}

function conditionHeaders({ ifMatch, ifAbsent }: WriteOptions): Headers {
  if (ifMatch !== undefined && ifAbsent === true) throw new ClientError("invalid", "ifMatch and ifAbsent cannot be used together");
  return ifMatch !== undefined ? { "if-match": ifMatch } : ifAbsent === true ? { "if-none-match": "*" } : {};
}

function isConditional({ ifMatch, ifAbsent }: WriteOptions): boolean {
  return ifMatch !== undefined || ifAbsent === true;
}

function needsCopies({ copies = 1 }: WriteOptions): boolean {
  return copies > 1;
}

/** True for a node's "key not found". Any other 404 means that the server does not know the route, and throws `not-a-node`. */
export function isMissing({ status, node, bytes }: Reply): boolean {
  if (status !== 404) return false;
  const text = utf8Text(bytes);
  if (text.includes('"/docs#key-not-found"')) return true;
  throw new ClientError("not-a-node", `the server at ${node} is not a Concord node`, { status, node });
}

function checkStale(reply: Reply, goneToken: string): ClientError | undefined {
  return reply.status === 200 && reply.headers.get("concord-token") === goneToken ? staleError(reply) : undefined;
}

function foundIn({ codec }: Nodes, { node, headers, bytes }: Reply): Found<unknown> {
  const contentType = headers.get("content-type") ?? "application/octet-stream";
  const seconds = headers.get("concord-expires-in");
  return {
    value: codec.decode(bytes, contentType),
    type: (headers.get("concord-type") ?? undefined) as KeyType | undefined,
    contentType,
    etag: originalEtag(headers.get("etag") ?? ""),
    token: headers.get("concord-token") ?? "",
    siblings: Number(headers.get("concord-siblings") ?? 1),
    expiresInMs: seconds === null ? undefined : Number(seconds) * 1000,
    node,
  };
}

/**
 * Restores the ETag that the node sent. A compressing proxy makes it weak (W/"…") or appends the encoding's name.
 */
function originalEtag(etag: string): string {
  const strong = etag.replace(/^W\//, "");
  return strong.replace(/^"([\w-]{11})[-;:]+(?:gzip|br|zstd|deflate)"$/, '"$1"');
}

/**
 * Tracks conditional writes that too few nodes confirmed. Such a write is stored anyway, so a retry would fail its condition against its
 * own first attempt. The node returns a token that identifies the write, and the retry sends that token.
 */
interface Unconfirmed {
  /** Sends the request, adding the saved token if it repeats an unconfirmed write. */
  confirm<T>(key: string, request: NodeRequest, send: (request: NodeRequest) => Promise<T>): Promise<T>;
}

const UNCONFIRMED_MAX = 100;

/** Larger bodies are not kept for comparison. The caller must pass the error's token when retrying. */
const BODY_MAX = 65_536;

function createUnconfirmed(): Unconfirmed {
  const pending = new BoundedMap<string, { readonly request: NodeRequest; readonly token: string }>(UNCONFIRMED_MAX);
  return {
    async confirm(key, request, send) {
      const earlier = pending.get(key);
      const isRetry = earlier !== undefined && isSameRequest(earlier.request, request);
      try {
        const result = await send(isRetry ? { ...request, headers: { ...request.headers, "concord-token": earlier.token } } : request);
        pending.delete(key);
        return result;
      } catch (error) {
        if (error instanceof ClientError && error.token !== undefined && (request.body?.length ?? 0) <= BODY_MAX) {
          pending.renew(key, { request, token: error.token });
        }
        throw error;
      }
    },
  };
}

function isSameRequest(a: NodeRequest, b: NodeRequest): boolean {
  const [one, other] = [a, b].map(({ method, path, headers }) => JSON.stringify([method, path, headers]));
  return one === other && (a.body === b.body || areSameBytes(a.body, b.body));
}

export function areSameBytes(a: NodeRequest["body"], b: NodeRequest["body"]): boolean {
  return a instanceof Uint8Array && b instanceof Uint8Array && a.length === b.length && a.every((byte, i) => byte === b[i]);
}
