/** Step 5: each write has a dot, and each node a context. Nothing deleted or replaced comes back. */
import { randomUUID } from "node:crypto";
import { serve } from "@hono/node-server";
import { parseArgs } from "citty";
import { consola } from "consola";
import { Hono, type Context as Request } from "hono";
import { HTTPException } from "hono/http-exception";
import cron from "node-cron";
import objectHash from "object-hash";

const flags = parseArgs(process.argv.slice(2), {
  port: { type: "string", default: "8001" },
  peers: { type: "string", default: "" },
  pingfreq: { type: "string", default: "10" },
  timeout: { type: "string", default: "15" },
});
const peers = String(flags.peers)
  .split(",")
  .filter((peer) => peer !== "");

/** The name of one write: who made it, and how many that writer had made by then. */
interface Dot {
  readonly writer: string;
  readonly counter: number;
}

/** One value of a key. A key has several after concurrent writes. */
interface Sibling {
  readonly dot: Dot;
  readonly value: unknown;
}

/** A set of dots. For each writer, it has all counters up to `upTo`, and those in `extra`, which have arrived out of order. */
type Context = Record<string, { upTo: number; extra: number[] }>;

/** A node's whole state, or the small part of it that one write has changed. */
interface State {
  readonly entries: [key: string, siblings: Sibling[]][];
  readonly context: Context;
}

function has(context: Context, { writer, counter }: Dot): boolean {
  const { upTo = 0, extra = [] } = context[writer] ?? {};
  return counter <= upTo || extra.includes(counter);
}

function join(into: Context, other: Context): void {
  for (const [writer, theirs] of Object.entries(other)) {
    const ours = into[writer] ?? { upTo: 0, extra: [] };
    const extra = new Set([...ours.extra, ...theirs.extra]);
    let upTo = Math.max(ours.upTo, theirs.upTo);
    while (extra.has(upTo + 1)) upTo++;
    into[writer] = { upTo, extra: [...extra].filter((counter) => counter > upTo) };
  }
}

function contextOf(dots: readonly Dot[]): Context {
  const context: Context = {};
  for (const { writer, counter } of dots) join(context, { [writer]: { upTo: 0, extra: [counter] } });
  return context;
}

/** A restarted node has forgotten its counter, so it writes under a new name. */
const writer = randomUUID();
let counter = 0;

const entries = new Map<string, Sibling[]>();
/** Every dot that this node has seen. One that is in here and not in `entries` was replaced or deleted. */
const context: Context = {};

/** A value stays if both sides hold it, or if the side that lacks it has never seen it. */
function mergeSiblings(ours: Sibling[], theirs: Sibling[], theirContext: Context): Sibling[] {
  const theyHold = contextOf(theirs.map(({ dot }) => dot));
  const kept = ours.filter(({ dot }) => has(theyHold, dot) || !has(theirContext, dot));
  const added = theirs.filter(({ dot }) => !has(context, dot));
  return [...kept, ...added];
}

function merge(state: State): void {
  const theirs = new Map(state.entries);
  for (const key of new Set([...entries.keys(), ...theirs.keys()])) {
    const siblings = mergeSiblings(entries.get(key) ?? [], theirs.get(key) ?? [], state.context);
    if (siblings.length === 0) entries.delete(key);
    else entries.set(key, siblings);
  }
  join(context, state.context);
}

/** Replaces all values that the key has here; undefined deletes them. Returns what the peers need to do the same. */
function write(key: string, value: unknown): State {
  const replaced = (entries.get(key) ?? []).map(({ dot }) => dot);
  const dot = { writer, counter: ++counter };
  const change: State = { entries: value === undefined ? [] : [[key, [{ dot, value }]]], context: contextOf([...replaced, dot]) };
  merge(change);
  return change;
}

/** Any rule will do that gives the same on every node. */
function shownOf(siblings: readonly Sibling[]): unknown {
  return siblings.toSorted((a, b) => (a.dot.writer < b.dot.writer ? -1 : 1))[0]?.value;
}

/** It covers the dots too, because two nodes can show one value and hold different siblings. */
function storeHash(): string {
  return objectHash(new Map(Array.from(entries, ([key, siblings]) => [key, new Set(siblings)])));
}

async function pairIn(c: Request): Promise<{ key: string; value: unknown }> {
  const { key, value } = (await c.req.json<{ key?: unknown; value?: unknown } | null>().catch(() => null)) ?? {};
  if (typeof key === "string" && value !== undefined) return { key, value };
  throw new HTTPException(400, { res: c.json({ error: 'the body must be {"key":"…","value":…}' }, 400) });
}

/** Rejects if the peer is down, slow, or refuses the request. */
async function call(peer: string, method: string, path: string, json?: unknown): Promise<unknown> {
  const signal = AbortSignal.timeout(1000 * Number(flags.timeout));
  const response = await fetch(peer + path, { method, signal, body: JSON.stringify(json) ?? null });
  if (!response.ok) throw new Error(`it answered ${response.status}`);
  return response.json();
}

/** The client does not wait for this, so a dead peer cannot fail its write. */
function push(method: string, path: string, json: unknown): void {
  for (const peer of peers)
    call(peer, method, path, json).catch((error: Error) => consola.warn(`A push to ${peer} failed: ${error.message}`));
}

const up = new Set<string>();

/** Merging is always safe now, so every ping compares the hashes. That also repairs a lost push, and a restart that nobody noticed. */
async function ping(peer: string): Promise<void> {
  try {
    const theirs = (await call(peer, "GET", "/store/hash")) as { hash: string };
    if (!up.has(peer)) consola.info(`Peer ${peer} is up`);
    up.add(peer);
    if (theirs.hash !== storeHash()) await call(peer, "POST", "/merge", { entries: [...entries], context });
  } catch (error) {
    if (up.delete(peer)) consola.warn(`Peer ${peer} is down: ${(error as Error).message}`);
  }
}

const app = new Hono();

app.get("/ping", (c) => c.json({ message: "pong" }));

app.post("/store", async (c) => {
  const { key, value } = await pairIn(c);
  push("POST", "/merge", write(key, value));
  return c.json({ key, stored: true });
});

app.get("/store/key", (c) => {
  const siblings = entries.get(c.req.query("key") ?? "");
  return siblings === undefined ? c.json({ error: "Key not found" }, 404) : c.json({ value: shownOf(siblings) });
});

app.delete("/store/key", (c) => {
  const key = c.req.query("key") ?? "";
  if (!entries.has(key)) return c.json({ error: "Key not found" }, 404);
  push("POST", "/merge", write(key, undefined));
  return c.json({ key, deleted: true });
});

app.post("/merge", async (c) => {
  merge(await c.req.json<State>());
  return c.json({ merged: true });
});

// A pair without a dot can only be taken as a new write.
app.post("/replicate", async (c) => {
  const { key, value } = await pairIn(c);
  write(key, value);
  return c.json({ message: "Key-value pair replicated successfully" });
});

app.get("/store/hash", (c) => c.json({ hash: storeHash() }));

serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(flags.port) }, ({ port }) => consola.info(`Listening on port ${port}`));

cron.schedule(`*/${flags.pingfreq} * * * * *`, () => Promise.all(peers.map(ping)), { noOverlap: true });
