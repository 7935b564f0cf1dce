/**
 * A shopping list on a laptop: a web page, served by a process with an embedded Concord node. It works offline, and receives the other
 * laptops' changes when they reconnect.
 *
 *   node examples/shopping-list/laptop.ts ada 8001 http://localhost:8003 http://localhost:8004
 *
 * The arguments are the laptop's name, its port, the address at which others reach it, and the other laptop's address. In your own program,
 * import from "concord" and "concord/client".
 */
import { readFile } from "node:fs/promises";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { connect } from "../../lib/client/sdk/connect.ts";
import { createNode } from "../../lib/index.ts";

const [name = "laptop", port = "8001", here = `http://localhost:${port}`, ...others] = process.argv.slice(2);

const node = await createNode({
  name,
  address: `${here}/kv`,
  peers: others.map((other) => `${other}/kv`),
  folder: `data/shopping-list/${name}`,
  // Treat arrays as sets, so that concurrent additions and removals are all applied.
  merge: [{ prefix: "list/", policy: "union" }],
  pingEveryMs: 1_000,
  timeoutMs: 5_000,
});

/** This client calls the embedded node directly, without the network. */
const store = connect<{ "list/home": string[] }>({
  text: "string",
  nodes: [`${here}/kv`],
  fetch: (url, init) => node.fetch(new Request(url, init)),
});

const app = new Hono();
app.route("/kv", node.app);

const page = await readFile(new URL("page.html", import.meta.url), "utf8");
app.get("/", (c) => c.html(page));

app.get("/items", async (c) => {
  // A set has no order, so sort it for display.
  return c.json(((await store.get("list/home")) ?? []).sort((a, b) => a.localeCompare(b)));
});

app.put("/items/:item", async (c) => {
  await store.add("list/home", [c.req.param("item")]);
  return c.body(null, 204);
});

app.delete("/items/:item", async (c) => {
  await store.remove("list/home", [c.req.param("item")]);
  return c.body(null, 204);
});

const server = serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(port) }, () => {
  console.log(`the list is at http://localhost:${port}`);
});
process.once("SIGINT", () => {
  server.close();
  void node.stop().then(() => process.exit(0));
});
