/** Step 2: each write is pushed to the peers. */
import { serve } from "@hono/node-server";
import { parseArgs } from "citty";
import { consola } from "consola";
import { Hono, type Context } from "hono";
import { HTTPException } from "hono/http-exception";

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

serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(flags.port) }, ({ port }) => consola.info(`Listening on port ${port}`));
