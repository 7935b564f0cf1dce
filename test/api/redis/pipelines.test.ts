/** A fast sender waits instead of being refused, and the commands of a pipeline share syncs without changing what each one does. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { INBOX_MAX } from "../../../lib/cluster/node/node.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { longTest } from "../../support/long.ts";
import { holds } from "../../support/property.ts";
import { startQuietPair, startTestNode, until } from "../../support/nodes.ts";
import { testInModes } from "./modes.ts";
import { connectLines, connectResp, type SendLine } from "./resp-client.ts";

const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
const pipeline = (send: SendLine, lines: readonly string[]): Promise<string[]> => Promise.all(lines.map(send));

/** Its syncs take time, as on a disk, so that requests pile up behind them. */
async function startOnSlowDisk(t: ExecutionContext, syncMs: number) {
  const storage = createMemoryStorage();
  const write = storage.write.bind(storage);
  const disk = { syncs: 0 };
  storage.write = async (batch) => {
    disk.syncs++;
    await sleep(syncMs);
    return write(batch);
  };
  return { disk, port: (await startTestNode(t, { storage })).port };
}

async function checkFlood(t: ExecutionContext, { port }: { readonly port: number }): Promise<void> {
  const clients = await Promise.all(times(Math.ceil(INBOX_MAX / 1_000) + 3, () => connectLines(t, port)));
  const replies = await Promise.all(clients.map((send, client) => Promise.all(times(1_000, () => send(`HINCRBY k${client} f 1`)))));
  t.is(
    replies.flat().find((reply, at) => reply !== `:${(at % 1_000) + 1}`),
    undefined,
  );
}

const FLOOD = "more pipelined writes than the inbox holds are all stored, in order";
testInModes(FLOOD, checkFlood, longTest);
longTest(`${FLOOD}, on a slow disk`, async (t) => checkFlood(t, await startOnSlowDisk(t, 100)));

const ROUNDS = {
  "HINCRBY with EXPIRE": (n: number) => [`HINCRBY w${n} spam 1`, `EXPIRE w${n} 60`],
  "INCR with EXPIRE": (n: number) => [`INCR k${n % 3}`, `PEXPIRE k${n % 3} 60000`],
  "SET with SADD": (n: number) => [`SET k${n} v`, `SADD all k${n}`],
};

for (const [name, round] of Object.entries(ROUNDS)) {
  test(`100 pipelined rounds of ${name} share their syncs`, async (t) => {
    const { disk, port } = await startOnSlowDisk(t, 1);
    const send = await connectLines(t, port);
    const lines = times(100, round).flat();
    const replies = await pipeline(send, lines);
    t.deepEqual(
      replies.filter((reply) => reply.startsWith("-")),
      [],
    );
    t.true(disk.syncs > 0 && disk.syncs < 20, `${disk.syncs} syncs`);
  });
}

const WRITES = ["SET @ 5", "SET @ x", "INCR @", "DECRBY @ 2", "HINCRBY @ f 1", "HDEL @ f", "LPUSH @ x", "SADD @ m", "SREM @ m", "DEL @"];
const EXPIRIES = ["EXPIRE @ 5000", "EXPIRE @ 0", "PEXPIREAT @ 1", "EXPIRE @ 9000 NX", "PERSIST @", "TYPE @"];

testInModes("each command of a pipeline has the reply that it has alone", async (t, { port }) => {
  const send = await connectLines(t, port);
  let keys = 0;
  const commands = fc.array(fc.constantFrom(...WRITES, ...EXPIRIES), { minLength: 2, maxLength: 12 });
  const property = fc.asyncProperty(commands, async (chosen) => {
    const on = (key: number) => [...chosen, "PERSIST @", "TYPE @"].map((line) => line.replace("@", `k${key}`));
    const alone: string[] = [];
    for (const line of on(++keys)) alone.push(await send(line));
    assert.deepEqual(await pipeline(send, on(++keys)), alone);
  });
  await holds(t, property);
});

test("EXPIRE takes an empty object for absent, unless a write before it in the pipeline fills it", async (t) => {
  const node = await startTestNode(t, { merge: [{ prefix: "", policy: "fields" }] });
  const send = await connectLines(t, node.port);
  await fetch(`${node.url}/v1/kv/h`, { method: "PUT", body: "{}", headers: { "content-type": "application/json" } });
  t.is(await send("EXPIRE h 5000"), ":0");
  t.is(node.kv.get("h")?.expiresInMs, undefined);
  t.not(node.kv.get("h"), undefined);
  t.deepEqual(await pipeline(send, ["HSET h f 1", "EXPIRE h 5000", "PERSIST h"]), [":1", ":1", ":1"]);
});

test("EXPIRE finds no key under an impossible name, and an absent one needs no disk space", async (t) => {
  let isFull = false;
  const node = await startTestNode(t, { storage: Object.assign(createMemoryStorage(), { hasSpace: () => !isFull }) });
  const send = await connectLines(t, node.port);
  const impossible = ["", "k".repeat(5_000)].flatMap((key) => [`EXPIRE ${key} 5`, `EXPIRE ${key} 0`]);
  t.deepEqual(await pipeline(send, ["SET k 1", ...impossible]), ["+OK", ":0", ":0", ":0", ":0"]);
  isFull = true;
  t.is(await send("EXPIRE absent 5"), ":0");
  t.regex(await send("EXPIRE k 5"), /^-MISCONF /);
});

test("a key that one pipeline creates and removes gives events, and aborts a transaction that watches it", async (t) => {
  const node = await startTestNode(t);
  const [send, watcher] = [await connectLines(t, node.port), await connectLines(t, node.port)];
  const events: string[] = [];
  node.kv.watch("", ({ kind }) => events.push(kind));
  await watcher("WATCH k");
  t.deepEqual(await pipeline(send, ["INCR k", "EXPIRE k 60", "DEL k"]), [":1", ":1", ":1"]);
  t.deepEqual(await pipeline(watcher, ["MULTI", "SET other 1", "EXEC"]), ["+OK", "+QUEUED", "nil *"]);
  t.deepEqual(events, ["put", "put", "delete"]);
});

// The subscribers share the nodes' event loop, so each reads one TCP window per iteration, and the kernel may keep that window at 93 kB.
// A single one would then be disconnected as a slow reader. So the 50 MB go to ten channels, and nobody gets the 8 MiB that may be unread.
test("a burst of messages that is larger than a peer's queue reaches the subscribers there, in order", async (t) => {
  const [here, there] = await startQuietPair(t);
  const subscribers = times(10, (n) => ({ channel: `c${n}`, socket: connect(there.port, "127.0.0.1"), received: "" }));
  for (const one of subscribers) {
    t.teardown(() => one.socket.destroy());
    one.socket.setEncoding("latin1").on("data", (text: string) => (one.received += text));
    one.socket.write(`SUBSCRIBE ${one.channel}\r\n`);
  }
  await until("all have subscribed", () => subscribers.every(({ received }) => received.endsWith(":1\r\n")));
  const messages = times(100, (n) => `#${n}`.padEnd(50_000, "m"));
  const send = await connectResp(t, here.port);
  await Promise.all(messages.flatMap((message) => subscribers.map(({ channel }) => send("PUBLISH", channel, message))));
  t.false(here.lines.some((line) => line.includes("cannot keep up")));
  await until("all have arrived", () => subscribers.every(({ received }) => received.length > messages.length * 50_000));
  const numbers = times(messages.length, (n) => `#${n}`);
  for (const { received } of subscribers) t.deepEqual(received.match(/#\d+/g), numbers);
});

test("a consumer that arrives together with a record does not take it from one that waits", async (t) => {
  const { port } = await startOnSlowDisk(t, 5);
  const [send, early, late] = [await connectLines(t, port), await connectLines(t, port), await connectLines(t, port)];
  const read = (client: SendLine, name: string) => client(`XREADGROUP GROUP g ${name} COUNT 1 BLOCK 0 STREAMS s >`);
  await send("XGROUP CREATE s g $ MKSTREAM");
  const waiting = read(early, "early");
  await until("it waits", async () => (await send("INFO clients")).includes("blocked_clients:1"));
  t.regex(await send("XINFO CONSUMERS s g"), /early/);
  const [, second] = [send("XADD s * job first"), read(late, "late")];
  await until("one has the record", async () => (await send("XPENDING s g")).startsWith("[:1"));
  await send("XADD s * job second");
  t.regex(await waiting, /first/);
  t.regex(await second, /second/);
});
