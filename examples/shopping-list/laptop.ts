/**
 * A shopping list on a laptop: a page in the browser, and behind it a node of Concord in the same process. It works without a network, and
 * what was changed on other laptops meanwhile comes in when they meet.
 *
 *   node --import=tsx examples/shopping-list/laptop.ts ada 8001 http://localhost:8003 http://localhost:8004
 *
 * The name of the laptop; its port; where the others reach it; where it reaches the other one.
 * In a program of your own the imports are "concord" and "concord/client".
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
  folder: `data/list-${name}`,
  // An array is a set: what one puts in and what another takes out at the same time both count.
  merge: [{ prefix: "list/", policy: "union" }],
  pingEveryMs: 1_000,
  timeoutMs: 5_000,
});

/** The client, without a network between it and the node. */
const store = connect<{ "list/home": string[] }>({
  nodes: [`${here}/kv`],
  fetch: (url, init) => node.fetch(new Request(url, init)),
});

const app = new Hono();
app.route("/kv", node.app);

const page = await readFile(new URL("page.html", import.meta.url), "utf8");
app.get("/", (call) => call.html(page));

app.get("/items", async (call) => {
  // A set has no order of its own.
  return call.json(((await store.get("list/home")) ?? []).sort((a, b) => a.localeCompare(b)));
});

app.put("/items/:item", async (call) => {
  await store.add("list/home", [call.req.param("item")]);
  return call.body(null, 204);
});

app.delete("/items/:item", async (call) => {
  await store.remove("list/home", [call.req.param("item")]);
  return call.body(null, 204);
});

const server = serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(port) }, () => {
  console.log(`the list is at http://localhost:${port}`);
});
process.once("SIGINT", () => {
  server.close();
  void node.stop().then(() => process.exit(0));
});
