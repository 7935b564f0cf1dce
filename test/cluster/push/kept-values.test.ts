/** A push leaves out the large values that a change has left in place. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { encodeSiblings, siblingsIn } from "../../../lib/core/data/codec.ts";
import { dotsOf, merge } from "../../../lib/core/data/entry.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { Deltas } from "../../../lib/core/policy/delta.ts";
import { encodeFrame } from "../../../lib/core/wire/frame.ts";
import { CommandNodes } from "../../core/collections/command-nodes.ts";
import { anySchedule, NODES } from "../../core/collections/schedules.ts";
import { createDrivenCluster, flushMicrotasks, policiesOf, type DrivenNode } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";

const LARGE = "v".repeat(20_000);

async function pair() {
  const { nodes, tick } = await createDrivenCluster(["a", "b"]);
  for (let round = 0; round < 3; round++) await tick();
  return nodes as [DrivenNode, DrivenNode];
}

/** Whether each push that the work causes is `short` or `full`. */
async function pushesOf({ sent }: DrivenNode, work: () => Promise<unknown>): Promise<string[]> {
  sent.length = 0;
  await work();
  await flushMicrotasks();
  const sizes = sent.filter(({ message }) => message.kind === "push").map(({ message }) => encodeFrame(message).length);
  return sizes.map((bytes) => (bytes < 500 ? "short" : bytes > LARGE.length ? "full" : `${bytes} bytes`));
}

function run({ kv }: DrivenNode, line: string): Promise<unknown> {
  const [name, ...words] = line.split(" ");
  const runner = createCommandRunner({ kv, policies: policiesOf([]), nowMs: () => 0, toPeers: () => undefined });
  return runner.run(name!, words, THIS_PROCESS);
}

const rootOf = ({ node }: DrivenNode): unknown => node.replica.store.summary().root;

for (const [write, ...extensions] of [
  [`SET k ${LARGE} EX 100`, "EXPIRE k 200", "GETEX k EX 300", "PERSIST k"],
  [`HSET k f ${LARGE}`, "HEXPIRE k 100 FIELDS 1 f", "HEXPIRE k 200 FIELDS 1 f", "HPERSIST k FIELDS 1 f", "EXPIRE k 300"],
])
  test(`a new TTL travels without the value: ${extensions.join(", ")}`, async (t) => {
    const [a, b] = await pair();
    t.deepEqual(await pushesOf(a, () => run(a, write!)), ["full"]);
    for (const [at, line] of extensions.entries()) {
      const writer = at % 2 === 0 ? a : b;
      t.deepEqual(await pushesOf(writer, () => run(writer, line)), ["short"], line);
      t.deepEqual(rootOf(a), rootOf(b));
    }
  });

const PUT = { key: "k", value: Buffer.from(LARGE), contentType: "text/plain", ttlMs: 100_000 };
const TOUCH = { key: "k", value: undefined, touch: true, ttlMs: 200_000 };

test("a peer that lacks the value gets it before the touch is acknowledged", async (t) => {
  const [a, b] = await pair();
  await a.kv.write([PUT], { local: true });
  t.deepEqual(await pushesOf(a, () => a.kv.write([TOUCH], { copies: 2 })), ["short", "full"]);
  t.deepEqual(b.kv.get("k"), a.kv.get("k"));
});

test("a value and its touch in one push need no second push", async (t) => {
  const [a, b] = await pair();
  // The two wait behind the push of another write.
  const operations = [{ key: "other", value: Buffer.from("1") }, PUT, TOUCH];
  t.deepEqual(await pushesOf(a, () => Promise.all(operations.map((one) => a.kv.write([one])))), ["short", "full"]);
  t.deepEqual(rootOf(a), rootOf(b));
});

test("a peer that has replaced the value needs no second push", async (t) => {
  const [a, b] = await pair();
  await a.kv.write([PUT], { copies: 2 });
  await b.kv.write([{ key: "k", value: Buffer.from("1") }], { local: true });
  t.deepEqual(await pushesOf(a, () => a.kv.write([TOUCH], { copies: 2 })), ["short"]);
  t.is(String(b.kv.get("k")!.value), "1");
});

test("beside the last release, which could not fill it in, the value is sent at once", async (t) => {
  const [a] = await pair();
  await a.kv.write([PUT], { copies: 2 });
  a.node.replica.store.level = { isCurrent: false };
  t.deepEqual(await pushesOf(a, () => a.kv.write([TOUCH])), ["full"]);
});

test("a record without any of its values merges as the full one does, or is refused for a value that was never seen", async (t) => {
  const value = "v".repeat(300);
  const lines = [`SET k ${value}`, `SET k ${value} PX 20`, "PEXPIRE k 9", "PEXPIRE k 500", "PERSIST k", "DEL k", "SET k 1", "INCR k"];
  const property = fc.asyncProperty(anySchedule(fc.constantFrom(...lines)), fc.nat(255), async (steps, omitted) => {
    const nodes = await CommandNodes.create(NODES);
    for (const step of steps) {
      if ("action" in step) {
        await nodes.run(step.at, step.action).catch((error: Error) => assert.match(error.message, /not an integer/));
        continue;
      }
      const [from, to] = [step.from, step.at].map((at) => nodes.nodes[at]!.node.replica.store);
      const { record } = from!.wireEntry("k", []);
      const kept = dotsOf(siblingsIn(record)).filter((_, at) => (omitted >> at) % 2 === 0);
      const deltas = new Deltas(from!.context);
      const restored = deltas.restore("k", deltas.shorten(record, kept), to!);
      const merged = (theirs: Uint8Array) => merge(to!.read("k"), to!.context, siblingsIn(theirs), from!.context);
      if (restored === undefined) assert.ok(kept.some((dot) => !to!.context.has(dot)));
      else assert.deepEqual(encodeSiblings(merged(restored)), encodeSiblings(merged(record)));
      await nodes.send(step.from, step.at);
    }
  });
  await holds(t, property, { numRuns: 200 });
});
