/** Lists, reads and resolves conflicts: keys that have several concurrent values (siblings). */
import { areSameBytes } from "./calls.ts";
import { parseJsonReply, type NodeRequest, type Reply } from "./node-request.ts";
import type { Nodes } from "./nodes.ts";
import type { Order } from "./order.ts";
import { withOriginalParts } from "./original-parts.ts";
import { timeLeft } from "./parts.ts";
import type { Calls, Conflict, ConflictCalls, DatabasesOptions, Prefixed, Receipt, Sibling } from "./types.ts";
import { AS_TEXT, encodeKey, needsKeyInBody, jsonOf, queryOf, typeOf, type TextOrBytes, type WireValue, type ValueCodec } from "./value.ts";

interface ListedSibling extends WireValue {
  readonly dot: string;
  readonly node: string;
  readonly time: string;
  readonly expiresIn?: number;
}

interface Listed {
  readonly token: string;
  readonly contested?: readonly string[];
  readonly partial?: boolean;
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
  order: Order,
): ConflictCalls<Record<string, unknown>> {
  const readAll = (key: string, signal: AbortSignal | undefined): Promise<Reply> => {
    const headers = { "content-type": "application/json" };
    const request: NodeRequest = needsKeyInBody(key)
      ? { method: "POST", path: "/v1/read", headers, body: jsonOf({ keys: [key], siblings: true }), signal, accepted: [200] }
      : { method: "GET", path: `/v1/kv/${encodeKey(key)}?siblings=true`, signal, accepted: [200, 300, 404] };
    return nodes.request({ kind: "read", request });
  };
  const conflictIn = (key: string, reply: Reply, codec: ValueCodec): SiblingSet | undefined => {
    if (!needsKeyInBody(key)) return reply.status === 300 ? siblingsIn(reply, codec) : undefined;
    const { entries } = parseJsonReply(reply, codec) as { readonly entries: readonly (Listed & { readonly values?: ListedSibling[] })[] };
    const [entry] = entries;
    return entry?.values && siblingSetOf(entry, entry.values, codec);
  };
  const calls: ConflictCalls<Record<string, unknown>> = {
    siblings: (key, { signal } = {}) =>
      order.run([key], "read", signal, async () => (conflictIn(key, await readAll(key, signal), nodes.codec)?.siblings ?? []) as never),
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
      let receipt: Receipt | undefined;
      // A large collection is resolved in rounds, until it has no conflict, or one that the last choice has left.
      for (let last: string | undefined; ;) {
        const requestedMs = performance.now();
        const reply = await readAll(key, options.signal);
        const { token, siblings = [] } = conflictIn(key, reply, nodes.codec) ?? {};
        const [first] = siblings;
        if (first === undefined || (last !== undefined && last === JSON.stringify(first.contested))) return receipt;
        const choice = await choose(
          siblings.map(({ value }) => value),
          siblings,
        );
        const originals = conflictIn(key, reply, AS_TEXT)!.siblings as readonly Sibling<TextOrBytes>[];
        const { bytes, kept, ...about } = chosenAmong(siblings, originals, choice, nodes.codec, options.contentType);
        const leftMs = (kept ?? siblings.reduce(longerLived)).expiresInMs;
        const keepsTtl = leftMs !== undefined && (kept !== undefined || first.contested !== undefined);
        const expiry = options.ttlMs === undefined && { keepsTtl, ttlMs: timeLeft(leftMs, requestedMs) };
        receipt = await store.put(key, bytes, { ...about, ...options, ...expiry, token });
        if (first.isPartial !== true) return receipt;
        last = JSON.stringify(first.contested);
      }
    },
  };
  return {
    ...calls,
    resolve: (key, choose, options) =>
      order.update(key, options?.signal, (invoke) => calls.resolve(key, (...given) => invoke(() => choose(...given)), options)),
  };
}

/** What to write for a choice. `kept`: the sibling whose bytes those are, if the application has not changed it. */
function chosenAmong(
  siblings: readonly Sibling<unknown>[],
  originals: readonly Sibling<TextOrBytes>[],
  choice: unknown,
  codec: ValueCodec,
  givenType: string | undefined,
) {
  const named = siblings.find((sibling) => sibling === choice);
  const chosen = named ?? siblings.find(({ value }) => value === choice);
  const { body, contentType } = codec.encode(named === undefined ? choice : named.value, givenType ?? chosen?.contentType);
  const original = originals[chosen === undefined ? 0 : siblings.indexOf(chosen)]!;
  const wasParsed = typeof body === "string" && contentType === original.contentType && contentType === "application/json";
  const bytes = bytesOf(wasParsed ? withOriginalParts(new TextDecoder().decode(bytesOf(original.value)), body) : body);
  // A node takes JSON that equals a hidden collection as the choice of that one. A set and a list can have the same JSON.
  const type = named === siblings[0] && (named?.type === "set" || named?.type === "hash") ? named.type : undefined;
  return { bytes, contentType, type, kept: chosen && areSameBytes(bytes, bytesOf(original.value)) ? chosen : undefined };
}

function longerLived(a: Sibling<unknown>, b: Sibling<unknown>): Sibling<unknown> {
  return (b.expiresInMs ?? Infinity) > (a.expiresInMs ?? Infinity) ? b : a;
}

export function bytesOf(value: TextOrBytes): Uint8Array<ArrayBuffer> {
  return typeof value === "string" ? new TextEncoder().encode(value) : value;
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
      const [first] = reply.status === 300 ? siblingsIn(reply, AS_TEXT).siblings : [];
      if (first === undefined) return reply;
      // The suffix says that the caller has seen all values. Without it, a write leaves the others in place.
      const replaced: Record<string, string | undefined> = {
        "content-type": first.contentType,
        "concord-token": reply.headers.get("concord-token")?.replace(/\.all$/, ""),
      };
      const headers = { get: (name: string) => replaced[name] ?? reply.headers.get(name) };
      return { ...reply, status: 200, headers, bytes: bytesOf(first.value as TextOrBytes) };
    },
  };
}

function siblingsIn(reply: Reply, codec: ValueCodec): SiblingSet {
  const listed = parseJsonReply(reply, codec) as Listed & { readonly siblings: readonly ListedSibling[] };
  return siblingSetOf(listed, listed.siblings, codec);
}

function siblingSetOf({ token, contested, partial }: Listed, values: readonly ListedSibling[], codec: ValueCodec): SiblingSet {
  const about = contested && { contested, isPartial: partial === true };
  const siblings = values.map((listed) => {
    const { dot, node, time, expiresIn, type } = listed;
    const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
    return { value: codec.valueOf(listed), type, contentType: typeOf(listed), dot, writtenAt: node, time, expiresInMs, ...about };
  });
  return { token, siblings };
}
