/** Lists, reads and resolves conflicts: keys that have several concurrent values (siblings). */
import { parseJsonReply, type Reply } from "./exchange.ts";
import type { Nodes } from "./nodes.ts";
import { timeLeft } from "./parts.ts";
import type { Calls, Conflict, ConflictCalls, DatabasesOptions, Prefixed, Sibling } from "./types.ts";
import { encodeKey, needsKeyInBody, jsonOf, queryOf, typeOf, type WireValue, type ValueCodec } from "./value.ts";

interface ListedSibling extends WireValue {
  readonly dot: string;
  readonly node: string;
  readonly time: string;
  readonly expiresIn?: number;
}

interface Entry {
  readonly token?: string;
  /** Present only if the key has several values. */
  readonly values?: readonly ListedSibling[];
}

interface SiblingSet {
  readonly token: string;
  readonly siblings: readonly Sibling<unknown>[];
}

interface Page {
  readonly conflicts: readonly (Conflict<never> & { readonly db?: number })[];
  readonly cursor?: string;
}

export function createConflictCalls(
  nodes: Nodes,
  store: Pick<Calls<Record<string, unknown>>, "put">,
): ConflictCalls<Record<string, unknown>> {
  const readAll = async (key: string, signal: AbortSignal | undefined): Promise<SiblingSet | undefined> => {
    if (needsKeyInBody(key)) {
      const headers = { "content-type": "application/json" };
      const request = {
        method: "POST",
        path: "/v1/read",
        headers,
        body: jsonOf({ keys: [key], siblings: true }),
        signal,
        accepted: [200],
      } as const;
      const { entries } = parseJsonReply(await nodes.request({ kind: "read", request }), nodes.codec) as {
        readonly entries: readonly Entry[];
      };
      const { token = "", values } = entries[0] ?? {};
      return values === undefined ? undefined : { token, siblings: values.map((listed) => siblingOf(listed, nodes.codec)) };
    }
    const path = `/v1/kv/${encodeKey(key)}?siblings=true`;
    const reply = await nodes.request({ kind: "read", request: { method: "GET", path, signal, accepted: [200, 300, 404] } });
    return reply.status === 300 ? siblingsIn(reply, nodes.codec) : undefined;
  };
  return {
    siblings: async (key, { signal } = {}) => ((await readAll(key, signal))?.siblings ?? []) as never,
    async *conflicts({ prefix = "", allDatabases, signal }: Prefixed<DatabasesOptions, string> = {}) {
      let cursor: string | undefined;
      do {
        const path = `/v1/conflicts${queryOf({ prefix, db: allDatabases && "all", cursor })}`;
        const page = parseJsonReply(
          await nodes.request({ kind: "read", request: { method: "GET", path, signal, accepted: [200] } }),
        ) as Page;
        for (const { db = 0, ...conflict } of page.conflicts) yield { ...conflict, database: db };
        cursor = page.cursor;
      } while (cursor !== undefined);
    },
    async resolve(key, choose, options = {}) {
      const requestedMs = performance.now();
      const found = await readAll(key, options.signal);
      if (found === undefined) return undefined;
      const { token, siblings } = found;
      const choice = await choose(
        siblings.map(({ value }) => value),
        siblings,
      );
      const named = siblings.find((sibling) => sibling === choice);
      const chosen = named === undefined ? choice : named.value;
      const contentType = (named ?? siblings.find(({ value }) => value === chosen))?.contentType;
      // A node takes JSON that equals a hidden collection as the choice of that one. A set and a list can have the same JSON.
      const type = named === siblings[0] && (named?.type === "set" || named?.type === "hash") ? named.type : undefined;
      const longest = Math.max(...siblings.map(({ expiresInMs }) => expiresInMs ?? Infinity));
      const ttlMs = options.ttlMs ?? timeLeft(longest === Infinity ? undefined : longest, requestedMs);
      return store.put(key, chosen, { ...(contentType === undefined ? {} : { contentType }), type, ...options, token, ttlMs });
    },
  };
}

/**
 * Under the `siblings` merge policy, a node returns all concurrent values with status 300. This wrapper turns that response into a 200 with
 * the first value, as under other policies.
 */
export function showingFirstValue(nodes: Nodes): Nodes {
  return {
    ...nodes,
    async request(attempt) {
      const { request } = attempt;
      if (request.method !== "GET" || !request.path.startsWith("/v1/kv/")) return nodes.request(attempt);
      const reply = await nodes.request({ ...attempt, request: { ...request, accepted: [...request.accepted, 300] } });
      const [first] = reply.status === 300 ? siblingsIn(reply, nodes.codec).siblings : [];
      if (first === undefined) return reply;
      const { contentType, body } = nodes.codec.encode(first.value, first.contentType);
      const headers = { get: (name: string) => (name === "content-type" ? contentType : reply.headers.get(name)) };
      return { ...reply, status: 200, headers, bytes: typeof body === "string" ? new TextEncoder().encode(body) : body };
    },
  };
}

function siblingsIn(reply: Reply, codec: ValueCodec): SiblingSet {
  const { token, siblings } = parseJsonReply(reply, codec) as { readonly token: string; readonly siblings: readonly ListedSibling[] };
  return { token, siblings: siblings.map((listed) => siblingOf(listed, codec)) };
}

function siblingOf(listed: ListedSibling, codec: ValueCodec): Sibling<unknown> {
  const { dot, node, time, expiresIn } = listed;
  const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
  return { value: codec.valueOf(listed), type: listed.type, contentType: typeOf(listed), dot, writtenAt: node, time, expiresInMs };
}
