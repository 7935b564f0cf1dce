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
import { createBatch, coalesceReads, createMany, createReadMany, staleError, readInSession } from "./many.ts";
import type { KeyType } from "./member-types.ts";
import type { Attempt, Nodes } from "./nodes.ts";
import type { SessionMemory } from "./session.ts";
import type {
  Calls,
  ConditionOptions,
  Found,
  Incremented,
  IncrementOptions,
  ManyCalls,
  RangeOptions,
  PutOptions,
  ReadOptions,
  Receipt,
  WriteOptions,
} from "./types.ts";
import { encodeKey, needsKeyInBody, jsonOf, queryOf } from "./value.ts";
import { createWatch } from "./watch.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

type Headers = Record<string, string>;

/** For calls that are built on `put`. `keepsTtl` replaces `ttlMs`, except for a key that must be sent in a batch. */
export type PutWithHeaders = PutOptions & { readonly headers?: Headers; readonly keepsTtl?: boolean };

export function createCalls(nodes: Nodes, memory: SessionMemory | undefined): Calls<Record<string, unknown>> & ManyCalls {
  const unconfirmed = createUnconfirmed();
  const inOrder = <T>(key: string, work: () => Promise<T>): Promise<T> => (memory === undefined ? work() : memory.inOrder([key], work));

  const readOne = (key: string, options: ReadOptions = {}): Promise<Found<unknown> | undefined> =>
    inOrder(key, async () => {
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
    });

  const batch = createBatch(nodes, memory);
  const readMany = createReadMany(nodes);
  const readCoalesced = coalesceReads((key, signal) => readOne(key, { signal }), readMany);
  const read = async (key: string, options: ReadOptions = {}): Promise<Found<unknown> | undefined> => {
    const { copies = 1, token, signal } = options;
    if (needsKeyInBody(key)) return (await readInSession(readMany, memory, [key], options)).get(key);
    return memory === undefined && copies === 1 && token === undefined ? readCoalesced(key, signal) : readOne(key, options);
  };

  /** Sends a single-key write and records its token in the session. Returns undefined if the key does not exist. */
  const write = (
    key: string,
    options: PutOptions,
    make: (headers: Headers) => Omit<Attempt, "kind" | "before">,
  ): Promise<Reply | undefined> =>
    inOrder(key, async () => {
      const token = options.token ?? memory?.seenOf(key)?.token;
      const sendsToken = options.token !== undefined || (!isConditional(options) && options.type === undefined);
      const headers = { ...conditionHeaders(options), ...(sendsToken ? tokenHeader(token) : {}) };
      const attempt = make(headers);
      const repeatable = attempt.request.method === "DELETE" && "concord-token" in headers && !isConditional(options);
      const before =
        "concord-token" in (attempt.request.headers ?? {}) || token === undefined ? undefined : catchUpRequest(key, token, options.signal);
      const send = (request: NodeRequest): Promise<Reply> =>
        nodes.request({ ...attempt, request, kind: repeatable ? "repeatable write" : "write", before });
      // A touch and an increment take no token.
      const tracksRetries = isConditional(options) && options.token === undefined && attempt.request.method !== "POST";
      const reply = await (tracksRetries ? unconfirmed.confirm(key, attempt.request, send) : send(attempt.request)).catch(
        (error: unknown) => {
          if (error instanceof ClientError && error.token !== undefined) memory?.saw(key, error.token);
          throw error;
        },
      );
      if (isMissing(reply)) {
        memory?.sawMissing(key);
        return undefined;
      }
      const newToken = reply.headers.get("concord-token");
      if (newToken !== null) memory?.saw(key, newToken);
      return reply;
    });

  return {
    get: async (key: string, options?: ReadOptions) => (await read(key, options))?.value as never,
    read: read as never,
    async put(key, value, options: PutWithHeaders = {}) {
      // A batch cannot name a type, so such a key is refused below.
      if (needsKeyInBody(key) && options.type === undefined) {
        const [written] = await batch([{ ...options, op: "put", key, value }], options);
        return { copies: options.copies ?? 1, etag: undefined, ...written! };
      }
      const { contentType, body } = nodes.codec.encode(value, options.contentType);
      const path = pathOf(key, "", {
        w: options.copies,
        ttl: options.keepsTtl === true ? "keep" : secondsOf(options.ttlMs),
        type: options.type,
      });
      const request = (headers: Headers): NodeRequest => ({
        method: "PUT",
        path,
        headers: { ...headers, ...options.headers, "content-type": contentType },
        body,
        signal: options.signal,
        accepted: [200],
      });
      const reply = await write(key, options, (headers) => ({ request: request(headers), waitsForCopies: needsCopies(options) }));
      return parseJsonReply(reply!) as Receipt;
    },
    async delete(key, options = {}) {
      if (needsKeyInBody(key)) return (await batch([{ ...options, op: "delete", key }], options))[0]!.changed;
      const path = pathOf(key, "", { w: options.copies });
      const request = (headers: Headers): NodeRequest => ({
        method: "DELETE",
        path,
        headers,
        signal: options.signal,
        accepted: [200, 404],
      });
      return (await write(key, options, (headers) => ({ request: request(headers), waitsForCopies: needsCopies(options) }))) !== undefined;
    },
    async touch(key, ttlMs, options: ConditionOptions = {}) {
      if (needsKeyInBody(key)) return (await batch([{ ...options, op: "touch", key, ttlMs }], options))[0]!.changed;
      const path = pathOf(key, "/touch", { ttl: secondsOf(ttlMs) ?? "none", w: options.copies });
      const headers = conditionHeaders(options);
      const request = { method: "POST", path, headers, signal: options.signal, accepted: [200, 404] } as const;
      return (await write(key, options, () => ({ request, waitsForCopies: needsCopies(options) }))) !== undefined;
    },
    async increment(key, by = 1, options: IncrementOptions = {}): Promise<Incremented> {
      if (!Number.isFinite(by)) throw new ClientError("invalid", `cannot increment by ${by}; give a finite number`);
      if (needsKeyInBody(key)) {
        const [added] = await batch([{ ...options, op: "increment", key, by }], options);
        const value = (await read(key, options))?.value;
        return {
          key,
          value: value === undefined ? undefined : Number(value),
          copies: options.copies ?? 1,
          token: added!.token,
          etag: added!.etag,
        };
      }
      const path = pathOf(key, "/increment", { ttl: secondsOf(options.ttlMs), w: options.copies });
      const headers = { ...conditionHeaders(options), "content-type": "application/json" };
      const request = { method: "POST", path, headers, body: jsonOf({ by }), signal: options.signal, accepted: [200] } as const;
      const reply = await write(key, options, () => ({ request, waitsForCopies: needsCopies(options) }));
      const result = parseJsonReply(reply!) as Omit<Incremented, "value" | "etag" | "token">;
      return { value: undefined, etag: undefined, ...result, token: reply!.headers.get("concord-token") ?? undefined };
    },
    batch,
    ...createMany({ nodes, memory, readMany, batch }),
    list: (options?: RangeOptions) => listKeys(nodes, options) as never,
    watch: createWatch(nodes),
  };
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
  const text = new TextDecoder().decode(bytes);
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
