/** A starter: it reads the four flags, and answers a ping. */
import { serve } from "@hono/node-server";
import { parseArgs } from "citty";
import { Hono } from "hono";

const flags = parseArgs(process.argv.slice(2), {
  port: { type: "string", default: "8001" },
  peers: { type: "string", default: "" },
  pingfreq: { type: "string", default: "10" },
  timeout: { type: "string", default: "15" },
});
const peers = String(flags.peers)
  .split(",")
  .filter((peer) => peer !== "");

const app = new Hono();

app.get("/ping", (c) => c.json({ message: "pong" }));

// Add your routes here. `await c.req.json()` reads a body, and rejects if it is not JSON.
// `c.req.query("key")` reads a parameter, and `c.json(body, 404)` sets the status.

serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(flags.port) }, ({ port }) => {
  console.log(`Listening on port ${port}, with ${peers.length} peers`);
});
