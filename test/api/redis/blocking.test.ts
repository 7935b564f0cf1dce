/** Blocking pops over real sockets, and the group commit of pops. */
import { once } from "node:events";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { NULL_ARRAY } from "../../../lib/api/commands/reply.ts";
import { COMMANDS } from "../../../lib/api/commands/commands.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { Policies } from "../../../lib/core/policy/names.ts";
import { createDrivenNode, createHeldStorage, flushMicrotasks } from "../../support/driven-nodes.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { createDouble, routerOver } from "../../support/remote-double.ts";
import { testInModes } from "./modes.ts";
import { connectLines, type SendLine } from "./resp-client.ts";

async function untilBlocked(t: ExecutionContext, send: SendLine, clients: number): Promise<void> {
  await until(`${clients} clients wait`, async () => (await send("INFO clients")).includes(`blocked_clients:${clients}\r`));
}

/** Each line is sent by its own client, once the one before it waits. */
async function block(t: ExecutionContext, { port }: TestNode, lines: readonly string[]): Promise<{ readonly replies: Promise<string>[] }> {
  const watcher = await connectLines(t, port);
  const replies: Promise<string>[] = [];
  for (const line of lines) {
    replies.push((await connectLines(t, port))(line));
    await untilBlocked(t, watcher, replies.length);
  }
  return { replies };
}

test("waiting clients are served in order, before one that arrives with the push", async (t) => {
  const node = await startTestNode(t);
  const { replies } = await block(t, node, ["BZPOPMIN q 0", "BLPOP q 0", "BLPOP other q 0", "BLMOVE q done LEFT LEFT 0", "BLPOP done 0"]);
  const send = await connectLines(t, node.port);
  t.deepEqual(await Promise.all([send("RPUSH q a b c d"), send("BLPOP q 0")]), [":4", "[$q $d]"]);
  t.deepEqual(await Promise.all(replies.slice(1)), ["[$q $a]", "[$q $b]", "$c", "[$done $c]"]);
  await send("ZADD q 1.5 m");
  t.is(await replies[0], "[$q $m $1.5]");
});

test("waiting consumers of a group are served in order, before one that arrives with the records", async (t) => {
  const node = await startTestNode(t);
  const send = await connectLines(t, node.port);
  await send("XGROUP CREATE s g $ MKSTREAM");
  const read = (consumer: string): string => `XREADGROUP GROUP g ${consumer} COUNT 1 BLOCK 0 STREAMS s >`;
  const { replies } = await block(t, node, ["a", "b"].map(read));
  const lines = ["MULTI", "XADD s 1 f v", "XADD s 2 f v", "XADD s 3 f v", "EXEC", read("late")];
  const late = (await Promise.all(lines.map(send))).at(-1);
  t.deepEqual(
    [...(await Promise.all(replies)), late],
    [1, 2, 3].map((id) => `[[$s [[$${id}-0 [$f $v]]]]]`),
  );
});

test("a push on another node wakes a client, in its own database only", async (t) => {
  const nodes = await startCluster(t, 2, { timeoutMs: 60_000 });
  const [popper, watcher, pusher] = await Promise.all([0, 0, 1].map((at) => connectLines(t, nodes[at]!.port)));
  await until("the other node stores lists", async () => (await pusher!("RPUSH q zero")) === ":1", nodes);
  await until("the list has arrived", async () => (await popper!("LLEN q")) === ":1", nodes);
  await Promise.all([popper!("SELECT 3"), pusher!("SELECT 3")]);
  const popped = popper!("BRPOP q 0");
  await untilBlocked(t, watcher!, 1);
  await pusher!("RPUSH q three");
  t.is(await popped, "[$q $three]");
  t.is(await watcher!("LLEN q"), ":1");
});

test("a client that has gone takes nothing, also with commands behind its pop", async (t) => {
  const { port } = await startTestNode(t);
  const send = await connectLines(t, port);
  const socket = connect(port, "127.0.0.1").resume();
  socket.write("BLPOP q 0\r\n");
  await untilBlocked(t, send, 1);
  socket.end("PING\r\n".repeat(50_000));
  await untilBlocked(t, send, 0);
  t.deepEqual([await send("RPUSH q a"), await send("LRANGE q 0 -1")], [":1", "[$a]"]);
  if (!socket.closed) await once(socket, "close");
});

/** Ends the wait of a pop of the first of "a", "b" and "c" during its commit. From then on, writes get the refusal. */
async function abortDuringCommit(t: ExecutionContext, refusal?: ConcordError, count = 2) {
  const storage = createHeldStorage();
  const node = createDrivenNode("a", { storage });
  await flushMicrotasks();
  while (storage.waiting > 0) await storage.release();
  const gone = new AbortController();
  const { kv: open } = await node;
  const apply: typeof open.apply = (...args) => (gone.signal.aborted && refusal ? Promise.reject(refusal) : open.apply(...args));
  const kv = { ...open, apply };
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: Date.now, toPeers: () => undefined });
  const pushed = runner.run("RPUSH", ["q", "a", "b", "c"], THIS_PROCESS);
  await flushMicrotasks();
  await storage.release();
  await pushed;
  const expiring = runner.run("EXPIRE", ["q", "90000"], THIS_PROCESS);
  await flushMicrotasks();
  await storage.release();
  await expiring;
  const args = `0 1 q LEFT COUNT ${count}`.split(" ").map((word) => Buffer.from(word));
  const popped = COMMANDS.get("BLMPOP")!.run({ ...runner.store, client: { ...THIS_PROCESS, signal: gone.signal } }, args);
  await flushMicrotasks();
  t.is(storage.waiting, 1);
  gone.abort();
  await storage.stopHolding();
  const reply = await popped;
  return {
    reply,
    hasTtl: Number(await runner.run("TTL", ["q"], THIS_PROCESS)) > 0,
    left: ((await runner.run("LRANGE", ["q", "0", "-1"], THIS_PROCESS)) as Buffer[]).join(),
  };
}

test("a pop whose client leaves during the commit is put back, with the deadline of its list", async (t) => {
  for (const count of [2, 3]) t.deepEqual(await abortDuringCommit(t, undefined, count), { reply: NULL_ARRAY, hasTtl: true, left: "a,b,c" });
});

for (const code of ["stopping", "elsewhere"] as const)
  test(`a pop that cannot be put back still has its reply: ${code}`, async (t) => {
    const { reply, left } = await abortDuringCommit(t, new ConcordError(code, "refused"));
    t.deepEqual([(reply as Buffer[]).join(), left], ["q,a,b", "c"]);
  });

testInModes("members that are put back keep the deadline of the key that they had emptied", async (t, { port }) => {
  const send = await connectLines(t, port);
  await send("SELECT 2");
  for (const [fill, pop] of [
    ["RPUSH KEY a", "BLPOP KEY 0"],
    ["ZADD KEY 1 a 2 b", "BZMPOP 0 1 KEY MIN COUNT 2"],
  ] as const)
    // On a ring, some of these keys are at other nodes.
    for (const key of ["a", "b", "c", "d", "e", "f"])
      for (const hasTtl of [true, false]) {
        for (const line of ["DEL KEY", fill, ...(hasTtl ? ["EXPIRE KEY 90000"] : [])]) await send(line.replace("KEY", key));
        const socket = connect(port, "127.0.0.1").end(`SELECT 2\r\n${pop.replace("KEY", key)}\r\n`);
        const wasDelivered = (await text(socket)).includes("\r\na\r\n");
        t.regex(await send(`TTL ${key}`), wasDelivered ? /^:-2$/ : hasTtl ? /^:(?:89\d{3}|90000)$/ : /^:-1$/, `${pop} of ${key}`);
      }
});

test("each element goes to exactly one of many clients, while pushes go on", async (t) => {
  const { port } = await startTestNode(t);
  const [pusher, ...poppers] = await Promise.all(Array.from({ length: 9 }, () => connectLines(t, port)));
  const popped = poppers.map(async (send, at) => {
    const got: string[] = [];
    while (got.length < 25) got.push(await send(at % 2 === 0 ? "BLPOP q 0" : "BRPOP q 0"));
    return got;
  });
  const elements = Array.from({ length: 200 }, (_, i) => `e${i}`);
  for (const element of elements) await pusher!(`LPUSH q ${element}`);
  t.deepEqual((await Promise.all(popped)).flat().sort(), elements.map((element) => `[$q $${element}]`).sort());
  t.is(await pusher!("EXISTS q"), ":0");
});

test("pipelined pops share one write, and a refused command fails alone", async (t) => {
  const { port, kv } = await startTestNode(t);
  const send = await connectLines(t, port);
  await Promise.all([send("RPUSH q a b c d"), send("SET text x")]);
  const events: string[] = [];
  kv.watch("", ({ key }) => events.push(key));
  const replies = await Promise.all(["LPOP q", "LPOP text", "RPOP q", "LPOP q"].map(send));
  t.deepEqual([replies.map((reply) => reply.split(" ")[0]), events], [["$a", "-WRONGTYPE", "$d", "$b"], ["q"]]);
  const [set, large, read] = await Promise.all(["LSET q 0 new", `RPUSHX q ${"x".repeat(2 ** 22)}`, "RPUSHX q last"].map(send));
  t.deepEqual([set, large!.slice(0, 4), read, await send("LRANGE q 0 -1")], ["+OK", "-ERR", ":2", "[$new $last]"]);
});

test("a wait ends with an error when the node stops", async (t) => {
  const node = await startTestNode(t);
  const { replies } = await block(t, node, ["BLPOP q 0"]);
  await node.stop();
  t.regex(await replies[0]!, /^-UNBLOCKED this node is stopping/);
});

test("a forwarded pop waits at the holder, and ends there when its client leaves", async (t) => {
  const double = createDouble((await startTestNode(t)).kv, "ring");
  const { port } = await startTestNode(t, { router: routerOver([double], () => double) });
  const [popper, pusher] = [await connectLines(t, port), await connectLines(t, port)];
  const leaver = connect(port, "127.0.0.1").resume();
  leaver.write("BLPOP q 0\r\n");
  await until("the first pop is forwarded", () => double.calls.length === 1);
  await once(leaver.end(), "close");
  const popped = popper("BLPOP q 0");
  await until("the second pop is forwarded", () => double.calls.length === 2);
  await pusher("RPUSH q a");
  t.is(await popped, "[$q $a]");
});

test("a record from another node wakes every reader whose id it follows, and no other", async (t) => {
  const [first, second] = (await startCluster(t, 2, { timeoutMs: 60_000 })) as [TestNode, TestNode];
  const [send, watcher] = [await connectLines(t, second.port), await connectLines(t, first.port)];
  await until("the nodes have met", () => [first, second].every(({ kv }) => kv.status().peers[0]?.status === "alive"), [first, second]);
  t.is(await watcher("XADD events 1 f old"), "$1-0");
  const lines = ["XREAD BLOCK 0 STREAMS events 5", "XREAD BLOCK 0 STREAMS events $", "XREAD COUNT 1 BLOCK 0 STREAMS other events 0 1"];
  const { replies } = await block(t, first, lines);
  await send("XADD events 2 f new");
  const news = "[[$events [[$2-0 [$f $new]]]]]";
  t.deepEqual(await Promise.all(replies.slice(1)), [news, news]);
  await untilBlocked(t, watcher, 1);
  await send("SET events text");
  await send("DEL events");
  await send("XADD events 6 f again");
  t.is(await replies[0], "[[$events [[$6-0 [$f $again]]]]]");
});
