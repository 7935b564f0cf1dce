/**
 * One branch of a shop: a web server with an embedded Concord node under /kv. All branches share their prices.
 *
 *   node examples/08-embedding/shop.ts 8001 8002     this branch's port, and another branch's port
 *
 * In your own program, import from "concord".
 */
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { createNode } from "../../lib/index.ts";

const [port = "8001", other = "8002"] = process.argv.slice(2);

const node = await createNode({
  name: `shop-${port}`,
  address: `http://localhost:${port}/kv`,
  peers: [`http://localhost:${other}/kv`],
  folder: `data/lesson-8/shop-${port}`,
  pingEveryMs: 1_000,
  timeoutMs: 5_000,
});

const store = node.connect();

const app = new Hono();
app.route("/kv", node.app);

app.put("/prices/:item", async (c) => {
  const price = Number(await c.req.text());
  if (!Number.isFinite(price)) return c.text("a price is a number\n", 400);
  await store.put(`price/${c.req.param("item")}`, price);
  return c.text("noted\n");
});

app.get("/prices", async (c) => {
  // After a start, wait until the node has caught up with the other branch, or has found it unreachable.
  await node.ready;
  const entries = await Array.fromAsync(store.list<number>({ prefix: "price/" }));
  const lines = entries.map(({ key, value }) => `${key.slice("price/".length)} ${value}\n`);
  return c.text(lines.join(""));
});

const server = serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(port) }, () => console.log(`open on port ${port}`));
process.once("SIGINT", () => {
  server.close();
  void node.stop().then(() => process.exit(0));
});
