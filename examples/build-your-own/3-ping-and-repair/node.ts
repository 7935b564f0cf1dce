/** Step 3: a peer that comes back with another hash is sent all pairs. */
import { hash } from "node:crypto";
import { serve } from "@hono/node-server";
import { parseArgs } from "citty";
import { consola } from "consola";
import { Hono, type Context } from "hono";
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

const store = new Map<string, unknown>();

/** Concord's formula, so that real nodes report the same hash. A sum does not depend on the order of its terms. */
function storeHash(): string {
  let sum = 0n;
  for (const [key, value] of store) sum += hashOfPair(Buffer.from(key), Buffer.from(sortedJson(value)));
  const root = Buffer.from(BigInt.asUintN(128, sum).toString(16).padStart(32, "0"), "hex").reverse();
  return objectHash({ root: root.toString("hex"), count: store.size }, { respectType: false });
}

function hashOfPair(key: Buffer, json: Buffer): bigint {
  const parts = [Buffer.from("concord-no-key-1"), Buffer.of(1, key.length, key.length >> 8), key, Buffer.of(0, 0), json];
  return BigInt(`0x${hash("sha256", Buffer.concat(parts), "buffer").subarray(0, 16).reverse().toString("hex")}`);
}

function sortedJson(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(sortedJson).join()}]`;
  const fields = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${sortedJson(field)}`).join()}}`;
}

async function pairIn(c: Context): Promise<{ key: string; value: unknown }> {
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

/** A peer counts as down until it has answered. */
const up = new Set<string>();

async function ping(peer: string): Promise<void> {
  try {
    await call(peer, "GET", "/ping");
    if (up.has(peer)) return;
    consola.info(`Peer ${peer} is up`);
    await repair(peer);
    up.add(peer);
  } catch (error) {
    if (up.delete(peer)) consola.warn(`Peer ${peer} is down: ${(error as Error).message}`);
  }
}

async function repair(peer: string): Promise<void> {
  const theirs = (await call(peer, "GET", "/store/hash")) as { hash: string };
  if (theirs.hash === storeHash()) return consola.info(`${peer}: store hashes match, no replication needed`);
  consola.info(`${peer}: store hashes differ, replicating`);
  for (const [key, value] of store) await call(peer, "POST", "/replicate", { key, value });
}

const app = new Hono();

app.get("/ping", (c) => c.json({ message: "pong" }));

app.post("/store", async (c) => {
  const { key, value } = await pairIn(c);
  store.set(key, value);
  push("POST", "/replicate", { key, value });
  return c.json({ key, stored: true });
});

app.get("/store/key", (c) => {
  const key = c.req.query("key") ?? "";
  return store.has(key) ? c.json({ value: store.get(key) }) : c.json({ error: "Key not found" }, 404);
});

app.post("/replicate", async (c) => {
  const { key, value } = await pairIn(c);
  store.set(key, value);
  return c.json({ message: "Key-value pair replicated successfully" });
});

app.get("/store/hash", (c) => c.json({ hash: storeHash() }));

serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(flags.port) }, ({ port }) => consola.info(`Listening on port ${port}`));

cron.schedule(`*/${flags.pingfreq} * * * * *`, () => Promise.all(peers.map(ping)), { noOverlap: true });
