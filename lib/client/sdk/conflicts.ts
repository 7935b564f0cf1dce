/** Keys that hold several values, which were written without knowledge of each other: finding them, seeing them all, and making one of them. */
import { jsonIn, type Reply } from "./exchange.ts";
import type { Nodes } from "./nodes.ts";
import { timeLeft } from "./parts.ts";
import type { Calls, CallOptions, Conflict, ConflictCalls, Prefixed, Sibling } from "./types.ts";
import { encodeKey, encodeText, isForBody, jsonOf, typeOf, type Carried, type ValueForm } from "./value.ts";

interface Listed extends Carried {
  readonly dot: string;
  readonly node: string;
  readonly time: string;
  readonly expiresIn?: number;
}

interface Entry {
  readonly token?: string;
  /** Only of a key that holds several. */
  readonly values?: readonly Listed[];
}

interface Several {
  readonly token: string;
  readonly siblings: readonly Sibling<unknown>[];
}

interface Page {
  readonly conflicts: readonly Conflict[];
  readonly cursor?: string;
}

export function createConflictCalls(
  nodes: Nodes,
  store: Pick<Calls<Record<string, unknown>>, "put">,
): ConflictCalls<Record<string, unknown>> {
  const readAll = async (key: string, signal: AbortSignal | undefined): Promise<Several | undefined> => {
    if (isForBody(key)) {
      const headers = { "content-type": "application/json" };
      const ask = {
        method: "POST",
        path: "/v1/read",
        headers,
        body: jsonOf({ keys: [key], siblings: true }),
        signal,
        accepted: [200],
      } as const;
      const { entries } = jsonIn(await nodes.ask({ kind: "read", ask }), nodes.form) as { readonly entries: readonly Entry[] };
      const { token = "", values } = entries[0] ?? {};
      return values === undefined ? undefined : { token, siblings: values.map((listed) => siblingOf(listed, nodes.form)) };
    }
    const path = `/v1/kv/${encodeKey(key)}?siblings=true`;
    const reply = await nodes.ask({ kind: "read", ask: { method: "GET", path, signal, accepted: [200, 300, 404] } });
    return reply.status === 300 ? siblingsIn(reply, nodes.form) : undefined;
  };
  return {
    siblings: async (key, { signal } = {}) => ((await readAll(key, signal))?.siblings ?? []) as never,
    async *conflicts({ prefix = "", signal }: Prefixed<CallOptions, string> = {}) {
      const base = `/v1/conflicts?prefix=${encodeText(prefix)}`;
      let cursor: string | undefined;
      do {
        const path = cursor === undefined ? base : `${base}&cursor=${encodeText(cursor)}`;
        const page = jsonIn(await nodes.ask({ kind: "read", ask: { method: "GET", path, signal, accepted: [200] } })) as Page;
        yield* page.conflicts as readonly Conflict<never>[];
        cursor = page.cursor;
      } while (cursor !== undefined);
    },
    async resolve(key, choose, options = {}) {
      const askedMs = performance.now();
      const found = await readAll(key, options.signal);
      if (found === undefined) return undefined;
      const { token, siblings } = found;
      const chosen = await choose(
        siblings.map(({ value }) => value),
        siblings,
      );
      const contentType = siblings.find(({ value }) => value === chosen)?.contentType;
      const longest = Math.max(...siblings.map(({ expiresInMs }) => expiresInMs ?? Infinity));
      const ttlMs = options.ttlMs ?? timeLeft(longest === Infinity ? undefined : longest, askedMs);
      return store.put(key, chosen, { ...(contentType === undefined ? {} : { contentType }), ...options, token, ttlMs });
    },
  };
}

/** Under the policy `siblings` a node answers a read with all values of a key that has several: to single reads they show the first, as elsewhere. */
export function showingFirstValue(nodes: Nodes): Nodes {
  return {
    ...nodes,
    async ask(attempt) {
      const { ask } = attempt;
      if (ask.method !== "GET" || !ask.path.startsWith("/v1/kv/")) return nodes.ask(attempt);
      const reply = await nodes.ask({ ...attempt, ask: { ...ask, accepted: [...ask.accepted, 300] } });
      const [first] = reply.status === 300 ? siblingsIn(reply, nodes.form).siblings : [];
      if (first === undefined) return reply;
      const { contentType, body } = nodes.form.encode(first.value, first.contentType);
      const headers = { get: (name: string) => (name === "content-type" ? contentType : reply.headers.get(name)) };
      return { ...reply, status: 200, headers, bytes: typeof body === "string" ? new TextEncoder().encode(body) : body };
    },
  };
}

function siblingsIn(reply: Reply, form: ValueForm): Several {
  const { token, siblings } = jsonIn(reply, form) as { readonly token: string; readonly siblings: readonly Listed[] };
  return { token, siblings: siblings.map((listed) => siblingOf(listed, form)) };
}

function siblingOf(listed: Listed, form: ValueForm): Sibling<unknown> {
  const { dot, node, time, expiresIn } = listed;
  const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
  return { value: form.valueOf(listed), contentType: typeOf(listed), dot, writtenAt: node, time, expiresInMs };
}
