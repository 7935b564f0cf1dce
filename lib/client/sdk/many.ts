/**
 * Calls for many keys, as few requests as they fit into: POST /v1/read and POST /v1/batch, a thousand keys each, one after the other.
 *
 * Single reads go together as well, when there are many at once. The first few go out as they come. Those that come while these are under way wait for one
 * of them to end, and then go as one request: each reads what the node holds after it was called, as alone, and a thousand calls are a few requests.
 *
 * In a session (session.ts) each request carries what the session has seen of its keys, so that it is answered by a node that has seen as much.
 */
import { ClientError } from "./error.ts";
import { jsonIn, type Ask, type Reply } from "./exchange.ts";
import { listFolders } from "./list.ts";
import type { Nodes } from "./nodes.ts";
import type { Memory } from "./session.ts";
import { onAbort } from "./signals.ts";
import type { BatchOperation, BatchResult, CopiesOptions, Found, IncrementOperation, ManyCalls, SeenOfKey } from "./types.ts";
import { carry, encodeText, jsonOf, typeOf, type Carried, type ValueForm } from "./value.ts";

/** As many as a node takes in one request. */
const KEYS_MAX = 1_000;

/** Single reads under way, above which the others wait for company. */
const ALONE_MAX = 4;

/** Of values in one batch, roughly; a node takes 10 MiB of JSON, where bytes are a third longer. */
const BATCH_BYTES = 2 * 1024 * 1024;

const HEADERS = { "content-type": "application/json" } as const;

type Operation = BatchOperation | IncrementOperation;
type FoundByKey = ReadonlyMap<string, Found<unknown>>;

export interface ReadManyOptions extends CopiesOptions {
  /** What is to be seen at least, by key. */
  readonly seen?: ReadonlyMap<string, SeenOfKey>;
}

/** What is there of these keys. */
export type ReadMany = (keys: readonly string[], options?: ReadManyOptions) => Promise<FoundByKey>;

interface ReadAnswer {
  readonly entries: readonly (Carried & {
    readonly key: string;
    readonly siblings?: number;
    readonly expiresIn?: number;
    readonly etag: string;
    readonly token: string;
  })[];
  /** The answer was full before the key at this position. */
  readonly next?: number;
}

export function createReadMany(nodes: Nodes): ReadMany {
  return async (keys, { signal, copies = 1, seen = new Map<string, SeenOfKey>() } = {}) => {
    const found = new Map<string, Found<unknown>>();
    for (let from = 0; from < keys.length;) {
      const part = keys.slice(from, from + KEYS_MAX);
      const ask = { ...readAsk(part, seen), path: copies === 1 ? "/v1/read" : `/v1/read?r=${copies}`, signal };
      const gone = part.flatMap((key) => (seen.get(key)?.gone === true ? [seen.get(key)!.token] : []));
      const reply = await nodes.ask({ kind: "read", ask, check: (answer) => (shows(answer, gone) ? staleError(answer) : undefined) });
      const { entries, next = part.length } = jsonIn(reply, nodes.form) as ReadAnswer;
      for (const entry of entries) {
        const { key, siblings = 1, expiresIn, etag, token } = entry;
        const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
        const about = { contentType: typeOf(entry), etag, token, siblings, expiresInMs, node: reply.node };
        found.set(key, { value: nodes.form.valueOf(entry), ...about });
      }
      from += Math.max(1, next);
    }
    return found;
  };
}

function readAsk(keys: readonly string[], seen: ReadonlyMap<string, SeenOfKey>): Ask {
  const tokens = keys.map((key) => seen.get(key)?.token ?? null);
  const body = jsonOf(tokens.some((token) => token !== null) ? { keys, tokens } : { keys });
  return { method: "POST", path: "/v1/read", headers: HEADERS, body, accepted: [200] };
}

function shows({ bytes }: Reply, tokens: readonly string[]): boolean {
  if (tokens.length === 0) return false;
  const text = new TextDecoder().decode(bytes);
  return tokens.some((token) => text.includes(`"${token}"`));
}

/** Of a key that was deleted or has expired since, as the session knows, and that a node shows as it was. */
export function staleError({ node, status }: Reply): ClientError {
  return new ClientError("behind", `${node} still shows what this session knows to be gone`, {
    status,
    node,
    hint: "Try again a little later.",
  });
}

type ReadOne = (key: string, signal?: AbortSignal) => Promise<Found<unknown> | undefined>;

/** Refusals that may be about one key, or about the request itself, which the first nodes that were released do not know. */
const ABOUT_ONE: ReadonlySet<string> = new Set(["invalid", "too-large", "damaged", "no-such-route", "wrong-method", "not-allowed"]);

/** The same as `readOne`, for any number of calls at once. */
export function gatherReads(readOne: ReadOne, readMany: ReadMany): ReadOne {
  interface Waiting {
    readonly key: string;
    readonly signal: AbortSignal | undefined;
    readonly give: (found: Found<unknown> | undefined | Promise<Found<unknown> | undefined>) => void;
    readonly fail: (error: Error) => void;
  }
  let waiting: Waiting[] = [];
  let underWay = 0;

  const readTogether = async (together: readonly Waiting[]): Promise<void> => {
    try {
      const found = await readMany([...new Set(together.map(({ key }) => key))]);
      for (const { key, signal, give } of together) {
        const one = found.get(key);
        // Several values at once are what a read of the one key may answer otherwise.
        give(one !== undefined && one.siblings > 1 ? readOne(key, signal) : one);
      }
    } catch (error) {
      const isAboutOne = error instanceof ClientError && ABOUT_ONE.has(error.code);
      for (const { key, signal, give, fail } of together) {
        if (isAboutOne) give(readOne(key, signal));
        else fail(error as Error);
      }
    }
  };

  const ended = (): void => {
    underWay--;
    const together = waiting.slice(0, KEYS_MAX);
    if (together.length === 0) return;
    waiting = waiting.slice(KEYS_MAX);
    underWay++;
    void readTogether(together).finally(ended);
  };

  return (key, signal) => {
    if (underWay < ALONE_MAX) {
      underWay++;
      return readOne(key, signal).finally(ended);
    }
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) return reject(signal.reason as Error);
      const stop = onAbort(signal, () => {
        waiting = waiting.filter((one) => one !== self);
        reject(signal?.reason as Error);
      });
      const self: Waiting = {
        key,
        signal,
        give(found) {
          stop();
          resolve(found);
        },
        fail(error) {
          stop();
          reject(error);
        },
      };
      waiting.push(self);
    });
  };
}

export type Batch = (operations: readonly Operation[], options?: CopiesOptions) => Promise<readonly BatchResult[]>;

/** Several writes that become durable on one node together. In a session each carries the token of its key. */
export function createBatch(nodes: Nodes, memory: Memory | undefined): Batch {
  const send = async (operations: readonly Operation[], { signal, copies = 1 }: CopiesOptions): Promise<readonly BatchResult[]> => {
    const written = operations.map((operation) => writtenOf(operation, nodes.form, memory));
    const path = copies === 1 ? "/v1/batch" : `/v1/batch?w=${copies}`;
    const ask = { method: "POST", path, headers: HEADERS, body: jsonOf({ operations: written }), signal, accepted: [200] } as const;
    const before = catchUpWith(
      written.filter(({ token }) => token === undefined).map(({ key }) => key),
      memory,
      signal,
    );
    const { results } = jsonIn(await nodes.ask({ kind: "write", ask, before, waitsForCopies: copies > 1 })) as {
      readonly results: readonly BatchResult[];
    };
    for (const { key, changed, token } of results) {
      if (changed) memory?.saw(key, token);
      else memory?.sawNothing(key);
    }
    return results;
  };
  return (operations, options = {}) => {
    const keys = operations.map(({ key }) => key);
    return memory === undefined ? send(operations, options) : memory.inOrder(keys, () => send(operations, options));
  };
}

/**
 * What cannot carry a token (a condition, a touch, an increment) is preceded by a look at the same node with the token: it then has seen what the session
 * has. The first nodes that were released do not know the request, and go on without.
 */
function catchUpWith(keys: readonly string[], memory: Memory | undefined, signal: AbortSignal | undefined): Ask | undefined {
  const seen = new Map(
    keys.flatMap((key) => [[key, memory?.seenOf(key)] as const]).filter((one): one is [string, SeenOfKey] => one[1] !== undefined),
  );
  return seen.size === 0 ? undefined : { ...readAsk([...seen.keys()], seen), signal, accepted: [200, 404, 405] };
}

interface Written extends Carried {
  readonly op: string;
  readonly key: string;
  readonly token?: string | undefined;
  readonly [name: string]: unknown;
}

/** As a node takes it. Throws `invalid`. */
function writtenOf(operation: Operation, form: ValueForm, memory: Memory | undefined): Written {
  const { op, key, ifMatch, ifAbsent } = operation;
  if (ifMatch !== undefined && ifAbsent === true)
    throw new ClientError("invalid", `the operation on ${JSON.stringify(key)} has ifMatch and ifAbsent`);
  const condition = { ifMatch, ifNoneMatch: ifAbsent === true ? "*" : undefined };
  const isFree = ifMatch === undefined && ifAbsent !== true;
  const ttl = "ttlMs" in operation && operation.ttlMs !== undefined ? operation.ttlMs / 1000 : undefined;
  if (op === "touch") return { op, key, ttl, ...condition };
  if (op === "increment") return { op, key, by: operation.by, ttl, ...condition };
  const token = operation.token ?? (isFree ? memory?.seenOf(key)?.token : undefined);
  if (op === "delete") return { op, key, token, ...condition };
  if (op === "put") return { op, key, ...carry(operation.value, operation.contentType, form), ttl, token, ...condition };
  // A program without types may say anything: the node answers what there is.
  return { op, key };
}

interface ManyDeps {
  readonly nodes: Nodes;
  readonly memory: Memory | undefined;
  readonly readMany: ReadMany;
  readonly batch: Batch;
}

export function createMany({ nodes, memory, readMany, batch }: ManyDeps): ManyCalls {
  const inParts = async (operations: readonly BatchOperation[], options: CopiesOptions): Promise<readonly BatchResult[]> => {
    const results: BatchResult[] = [];
    for (const part of partsOf(operations)) results.push(...(await batch(part, options)));
    return results;
  };

  const deletePrefix = async (prefix: string, { signal, copies = 1 }: CopiesOptions): Promise<number> => {
    const base = `/v1/kv?prefix=${encodeText(prefix)}${copies === 1 ? "" : `&w=${copies}`}`;
    let deleted = 0;
    let cursor: string | undefined;
    do {
      const path: string = cursor === undefined ? base : `${base}&cursor=${cursor}`;
      const ask = { method: "DELETE", path, signal, accepted: [200] } as const;
      const reply = await nodes.ask({ kind: "write", ask, waitsForCopies: copies > 1 });
      const answer = jsonIn(reply) as { readonly deleted: number; readonly cursor?: string };
      deleted += answer.deleted;
      cursor = answer.cursor;
    } while (cursor !== undefined);
    return deleted;
  };

  return {
    async getMany(keys: readonly string[], { signal } = {}) {
      if (keys.length === 0) return [];
      const found = await readInSession(readMany, memory, [...new Set(keys)], { signal });
      return keys.map((key) => found.get(key)?.value) as never;
    },
    putMany: (entries, options = {}) =>
      inParts(
        entries.map((entry) => ({ op: "put", ...entry })),
        options,
      ),
    async deleteMany(keys, options = {}) {
      if ("prefix" in keys) return deletePrefix(keys.prefix, options);
      const operations = [...new Set(keys)].map((key) => ({ op: "delete", key }) as const);
      return (await inParts(operations, options)).filter(({ changed }) => changed).length;
    },
    folders: (options) => listFolders(nodes, options),
  };
}

/** With what the session has seen of the keys, if there is one; it then has seen what is found. */
export function readInSession(
  readMany: ReadMany,
  memory: Memory | undefined,
  keys: readonly string[],
  options: CopiesOptions & { readonly token?: string | undefined } = {},
): Promise<FoundByKey> {
  if (memory === undefined && options.token === undefined) return readMany(keys, options);
  const read = async (): Promise<FoundByKey> => {
    const seen = new Map<string, SeenOfKey>();
    for (const key of keys) {
      const known = options.token === undefined ? memory?.seenOf(key) : { token: options.token };
      if (known !== undefined) seen.set(key, known);
    }
    const found = await readMany(keys, { ...options, seen });
    for (const key of keys) {
      const one = found.get(key);
      if (one === undefined) memory?.sawNothing(key);
      else memory?.saw(key, one.token);
    }
    return found;
  };
  return memory === undefined ? read() : memory.inOrder(keys, read);
}

function* partsOf(operations: readonly BatchOperation[]): Generator<readonly BatchOperation[]> {
  let part: BatchOperation[] = [];
  let bytes = 0;
  for (const operation of operations) {
    const size = operation.op === "put" ? sizeOf(operation.value) : 0;
    if (part.length === KEYS_MAX || (part.length > 0 && bytes + size > BATCH_BYTES)) {
      yield part;
      [part, bytes] = [[], 0];
    }
    part.push(operation);
    bytes += size;
  }
  if (part.length > 0) yield part;
}

/** Of a value as it will be sent, roughly. What JSON cannot say is refused when it is sent. */
function sizeOf(value: unknown): number {
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return value.byteLength;
  if (typeof value === "string") return value.length;
  if (typeof value !== "object" || value === null) return 10;
  try {
    return JSON.stringify(value).length;
  } catch {
    return 0;
  }
}
