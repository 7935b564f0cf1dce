/**
 * The calls for one key as requests, together with those for many (many.ts); with a memory they are those of a session (session.ts).
 *
 * In a session a write without conditions carries the token, and so replaces exactly what the session has seen. What cannot carry one (a
 * condition, a touch, an increment) is preceded by a look at the same node with the token: it then has seen what the session has.
 */
import { ClientError } from "./error.ts";
import { jsonIn, type Ask, type Reply } from "./exchange.ts";
import { listKeys } from "./list.ts";
import { createBatch, gatherReads, createMany, createReadMany, staleError, readInSession } from "./many.ts";
import type { Attempt, Nodes } from "./nodes.ts";
import type { Memory } from "./session.ts";
import type {
  Calls,
  ConditionOptions,
  Found,
  Incremented,
  IncrementOptions,
  ManyCalls,
  RangeOptions,
  ReadOptions,
  Receipt,
  WriteOptions,
} from "./types.ts";
import { encodeKey, isForBody, jsonOf } from "./value.ts";
import { createWatch } from "./watch.ts";

type Headers = Record<string, string>;

export function createCalls(nodes: Nodes, memory: Memory | undefined): Calls<Record<string, unknown>> & ManyCalls {
  const unconfirmed = createUnconfirmed();
  const inOrder = <T>(key: string, work: () => Promise<T>): Promise<T> => (memory === undefined ? work() : memory.inOrder([key], work));

  const readOne = (key: string, options: ReadOptions = {}): Promise<Found<unknown> | undefined> =>
    inOrder(key, async () => {
      const { copies, signal } = options;
      const seen = memory?.seenOf(key);
      const headers = tokenHeader(options.token ?? seen?.token);
      const path = pathOf(key, "", { r: copies });
      const check = (reply: Reply): ClientError | undefined => (seen?.gone === true ? checkStale(reply, seen.token) : undefined);
      const reply = await nodes.ask({ kind: "read", ask: { method: "GET", path, headers, signal, accepted: [200, 404] }, check });
      if (isMissing(reply)) {
        memory?.sawNothing(key);
        return undefined;
      }
      const found = foundIn(nodes, reply);
      memory?.saw(key, found.token);
      return found;
    });

  const batch = createBatch(nodes, memory);
  const readMany = createReadMany(nodes);
  const readGathered = gatherReads((key, signal) => readOne(key, { signal }), readMany);
  const read = async (key: string, options: ReadOptions = {}): Promise<Found<unknown> | undefined> => {
    const { copies = 1, token, signal } = options;
    if (isForBody(key)) return (await readInSession(readMany, memory, [key], options)).get(key);
    return memory === undefined && copies === 1 && token === undefined ? readGathered(key, signal) : readOne(key, options);
  };

  /** Sends a write of one key, and remembers what it wrote; undefined when the key is not there. */
  const write = (
    key: string,
    options: WriteOptions,
    make: (headers: Headers) => Omit<Attempt, "kind" | "before">,
  ): Promise<Reply | undefined> =>
    inOrder(key, async () => {
      const token = options.token ?? memory?.seenOf(key)?.token;
      const carriesToken = options.token !== undefined || !isConditional(options);
      const headers = { ...conditionHeaders(options), ...(carriesToken ? tokenHeader(token) : {}) };
      const attempt = make(headers);
      const repeatable = attempt.ask.method === "DELETE" && "concord-token" in headers && !isConditional(options);
      const before =
        "concord-token" in (attempt.ask.headers ?? {}) || token === undefined ? undefined : catchUpWithOne(key, token, options.signal);
      const send = (ask: Ask): Promise<Reply> => nodes.ask({ ...attempt, ask, kind: repeatable ? "repeatable write" : "write", before });
      const isOwnCall = isConditional(options) && options.token === undefined;
      const reply = await (isOwnCall ? unconfirmed.confirm(key, attempt.ask, send) : send(attempt.ask)).catch((error: unknown) => {
        if (error instanceof ClientError && error.token !== undefined) memory?.saw(key, error.token);
        throw error;
      });
      if (isMissing(reply)) {
        memory?.sawNothing(key);
        return undefined;
      }
      const left = reply.headers.get("concord-token");
      if (left !== null) memory?.saw(key, left);
      return reply;
    });

  return {
    get: async (key: string, options?: ReadOptions) => (await read(key, options))?.value as never,
    read: read as never,
    async put(key, value, options = {}) {
      if (isForBody(key)) {
        const [written] = await batch([{ ...options, op: "put", key, value }], options);
        return { copies: options.copies ?? 1, etag: undefined, ...written! };
      }
      const { contentType, body } = nodes.form.encode(value, options.contentType);
      const path = pathOf(key, "", { w: options.copies, ttl: secondsOf(options.ttlMs) });
      const ask = (headers: Headers): Ask => ({
        method: "PUT",
        path,
        headers: { ...headers, "content-type": contentType },
        body,
        signal: options.signal,
        accepted: [200],
      });
      const reply = await write(key, options, (headers) => ({ ask: ask(headers), waitsForCopies: waits(options) }));
      return jsonIn(reply!) as Receipt;
    },
    async delete(key, options = {}) {
      if (isForBody(key)) return (await batch([{ ...options, op: "delete", key }], options))[0]!.changed;
      const path = pathOf(key, "", { w: options.copies });
      const ask = (headers: Headers): Ask => ({ method: "DELETE", path, headers, signal: options.signal, accepted: [200, 404] });
      return (await write(key, options, (headers) => ({ ask: ask(headers), waitsForCopies: waits(options) }))) !== undefined;
    },
    async touch(key, ttlMs, options: ConditionOptions = {}) {
      if (isForBody(key)) return (await batch([{ ...options, op: "touch", key, ttlMs }], options))[0]!.changed;
      const path = pathOf(key, "/touch", { ttl: secondsOf(ttlMs) ?? "none", w: options.copies });
      const headers = conditionHeaders(options);
      const ask = { method: "POST", path, headers, signal: options.signal, accepted: [200, 404] } as const;
      return (await write(key, options, () => ({ ask, waitsForCopies: waits(options) }))) !== undefined;
    },
    async increment(key, by = 1, options: IncrementOptions = {}): Promise<Incremented> {
      if (!Number.isFinite(by)) throw new ClientError("invalid", `cannot increment by ${by}; give a finite number`);
      if (isForBody(key)) {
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
      const ask = { method: "POST", path, headers, body: jsonOf({ by }), signal: options.signal, accepted: [200] } as const;
      const reply = await write(key, options, () => ({ ask, waitsForCopies: waits(options) }));
      const told = jsonIn(reply!) as Omit<Incremented, "value" | "etag" | "token">;
      return { value: undefined, etag: undefined, ...told, token: reply!.headers.get("concord-token") ?? undefined };
    },
    batch,
    ...createMany({ nodes, memory, readMany, batch }),
    list: (options?: RangeOptions) => listKeys(nodes, options) as never,
    watch: createWatch(nodes),
  };
}

/** Without the value; not with HEAD, whose refusals say nothing. */
function catchUpWithOne(key: string, token: string, signal: AbortSignal | undefined): Ask {
  return {
    method: "GET",
    path: pathOf(key, "", {}),
    headers: { ...tokenHeader(token), "if-none-match": "*" },
    signal,
    accepted: [304, 404],
  };
}

/** Throws `invalid`. */
function pathOf(key: string, behind: string, query: Readonly<Record<string, string | number | undefined>>): string {
  const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${value}`]));
  return `/v1/kv/${encodeKey(key)}${behind}${given.length === 0 ? "" : `?${given.join("&")}`}`;
}

function secondsOf(ttlMs: number | undefined): string | undefined {
  if (ttlMs === undefined) return undefined;
  if (!(ttlMs > 0 && ttlMs < 1e13))
    throw new ClientError("invalid", `a time to live of ${ttlMs} ms; it is over 0 and below 10,000,000,000 s`);
  return (ttlMs / 1000).toFixed(6);
}

function tokenHeader(token: string | undefined): Headers {
  return token === undefined ? {} : { "concord-token": token };
}

function conditionHeaders({ ifMatch, ifAbsent }: WriteOptions): Headers {
  if (ifMatch !== undefined && ifAbsent === true)
    throw new ClientError("invalid", "ifMatch and ifAbsent together: a key holds something or nothing");
  return ifMatch !== undefined ? { "if-match": ifMatch } : ifAbsent === true ? { "if-none-match": "*" } : {};
}

function isConditional({ ifMatch, ifAbsent }: WriteOptions): boolean {
  return ifMatch !== undefined || ifAbsent === true;
}

function waits({ copies = 1 }: WriteOptions): boolean {
  return copies > 1;
}

/** Not any 404: a server that is no node has never heard of the path. Throws `not-a-node`. */
function isMissing({ status, node, bytes }: Reply): boolean {
  if (status !== 404) return false;
  const text = new TextDecoder().decode(bytes);
  if (text.includes('"/docs#key-not-found"')) return true;
  throw new ClientError("not-a-node", `what answers at ${node} is not a Concord node, or an older one`, { status, node });
}

function checkStale(reply: Reply, goneToken: string): ClientError | undefined {
  return reply.status === 200 && reply.headers.get("concord-token") === goneToken ? staleError(reply) : undefined;
}

function foundIn({ form }: Nodes, { node, headers, bytes }: Reply): Found<unknown> {
  const contentType = headers.get("content-type") ?? "application/octet-stream";
  const seconds = headers.get("concord-expires-in");
  return {
    value: form.decode(bytes, contentType),
    contentType,
    etag: asGiven(headers.get("etag") ?? ""),
    token: headers.get("concord-token") ?? "",
    siblings: Number(headers.get("concord-siblings") ?? 1),
    expiresInMs: seconds === null ? undefined : Number(seconds) * 1000,
    node,
  };
}

/**
 * As the node gave it. A proxy that compresses an answer changes its tag, since the bytes on the wire are others: it makes it weak (W/"…") or adds
 * the name of the encoding. The first nodes that were released let no such tag match in a condition, so nothing could be written with it.
 */
function asGiven(etag: string): string {
  const strong = etag.replace(/^W\//, "");
  return strong.replace(/^"([\w-]{11})[-;:]+(?:gzip|br|zstd|deflate)"$/, '"$1"');
}

/**
 * Conditional writes that too few nodes have confirmed. They are stored all the same, so that the same call made once more would be refused by its
 * own write. The node has given a token by which it recognises that write; here it is kept until the call comes again.
 */
interface Unconfirmed {
  /** Makes the request, and once more what was left unconfirmed as what it is. */
  confirm<T>(key: string, ask: Ask, send: (ask: Ask) => Promise<T>): Promise<T>;
}

const UNCONFIRMED_MAX = 100;

/** What is larger is not compared: its caller gives the token of the error. */
const BODY_MAX = 65_536;

function createUnconfirmed(): Unconfirmed {
  const left = new Map<string, { readonly ask: Ask; readonly token: string }>();
  return {
    async confirm(key, ask, send) {
      const earlier = left.get(key);
      const again = earlier !== undefined && isSame(earlier.ask, ask);
      try {
        const result = await send(again ? { ...ask, headers: { ...ask.headers, "concord-token": earlier.token } } : ask);
        left.delete(key);
        return result;
      } catch (error) {
        if (error instanceof ClientError && error.token !== undefined && (ask.body?.length ?? 0) <= BODY_MAX) {
          left.delete(key);
          left.set(key, { ask, token: error.token });
          if (left.size > UNCONFIRMED_MAX) left.delete([...left.keys()][0]!);
        }
        throw error;
      }
    },
  };
}

function isSame(a: Ask, b: Ask): boolean {
  const [one, other] = [a, b].map(({ method, path, headers }) => JSON.stringify([method, path, headers]));
  return one === other && a.body?.length === b.body?.length && (a.body === b.body || areSame(a.body, b.body));
}

function areSame(a: Ask["body"], b: Ask["body"]): boolean {
  return a instanceof Uint8Array && b instanceof Uint8Array && a.every((byte, i) => byte === b[i]);
}
