/** Step 1: one node that stores pairs in memory. */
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

const store = new Map<string, unknown>();

async function pairIn(c: Context): Promise<{ key: string; value: unknown }> {
  const { key, value } = (await c.req.json<{ key?: unknown; value?: unknown } | null>().catch(() => null)) ?? {};
  if (typeof key === "string" && value !== undefined) return { key, value };
  throw new HTTPException(400, { res: c.json({ error: 'the body must be {"key":"…","value":…}' }, 400) });
}

const app = new Hono();

app.get("/ping", (c) => c.json({ message: "pong" }));

app.post("/store", async (c) => {
  const { key, value } = await pairIn(c);
  store.set(key, value);
  return c.json({ key, stored: true });
});

app.get("/store/key", (c) => {
  const key = c.req.query("key") ?? "";
  return store.has(key) ? c.json({ value: store.get(key) }) : c.json({ error: "Key not found" }, 404);
});

serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(flags.port) }, ({ port }) => consola.info(`Listening on port ${port}`));
