/** Watches and mirrors that lose their stream while nodes are at their limit of watches. */
import test from "ava";
import type { Fetch } from "../../../lib/client/sdk/connect.ts";
import { backoffMs } from "../../../lib/client/sdk/watch.ts";
import { compared } from "../../support/explained.ts";
import { longTest } from "../../support/long.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { problem } from "./support.ts";

longTest("mirrors that all nodes refuse are not live, and catch up on the first node with room", async (t) => {
  const nodes = await startCluster(t, 2);
  const urls = nodes.map(({ url }) => url);
  const full = new Set<string>();
  let refusals = 0;
  let streams = new AbortController();
  const limited: Fetch = async (input, init) => {
    if (!input.includes("/v1/watch")) return fetch(input, init);
    if (!full.has(new URL(input).origin)) return fetch(input, { ...init, signal: AbortSignal.any([init.signal!, streams.signal]) });
    refusals++;
    return new Response(problem("overloaded", 503), { status: 503 });
  };
  const store = connect({ nodes: urls, fetch: limited });
  // Four get a stream of their own, and two share one.
  const mirrors = Array.from({ length: 6 }, () => store.mirror({ prefix: "a/" }));
  t.teardown(() => mirrors.forEach((mirror) => mirror.close()));
  await Promise.all(mirrors.map(({ ready }) => ready));

  for (const url of urls) full.add(url);
  streams.abort();
  streams = new AbortController();
  await until("all have lost their stream", () => mirrors.every(({ state }) => state === "reconnecting"));
  const states = new Set<string>();
  for (const mirror of mirrors) mirror.subscribe(() => states.add(mirror.state));
  await store.put("a/missed", 1);
  await until("five streams have tried both nodes twice", () => refusals >= 20);
  t.deepEqual(new Set([...states, ...mirrors.map(({ state }) => state)]), new Set(["reconnecting"]));

  full.delete(urls[1]!);
  await until("all have caught up", () => mirrors.every((mirror) => mirror.state === "live" && mirror.has("a/missed")), nodes);
  await store.put("a/later", 2);
  await until("all follow again", () => mirrors.every((mirror) => mirror.has("a/later")), nodes);
});

test("a mirror whose stream breaks before its first event loads the keys again", async (t) => {
  const node = await startTestNode(t);
  let cut: (() => void) | undefined;
  const firstIsSilent: Fetch = async (input, init) => {
    if (cut !== undefined || !input.includes("/v1/watch")) return fetch(input, init);
    return new Response(new ReadableStream({ start: (body) => (cut = () => body.close()) }));
  };
  const store = connect({ nodes: [node.url], fetch: firstIsSilent });
  const mirror = store.mirror();
  t.teardown(() => mirror.close());
  await mirror.ready;
  await store.put("missed", 1);
  cut!();
  await until("the mirror has the key", () => mirror.has("missed"));
  t.is(mirror.get("missed"), 1);
});

test("the pauses between attempts grow up to a limit, and differ among clients", (t) => {
  const pausesAfter = (failures: number): number[] => Array.from({ length: 20 }, () => backoffMs(failures));
  t.true(...compared(Math.max(...pausesAfter(0)), "<", Math.min(...pausesAfter(2))));
  t.true(...compared(Math.max(...pausesAfter(5_000)), "<=", 3_000));
  t.true(...compared(new Set(pausesAfter(5_000)).size, ">", 1));
});
