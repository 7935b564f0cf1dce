/** What clients see when the primary waits for its follower, hands its role over, or fails. */
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../../../cmd/commands/doctor.ts";
import type { Storage } from "../../../../lib/core/ports.ts";
import { FORWARD_PATH } from "../../../../lib/server/forwarding/calls.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { startLossyProxy } from "../../../agree/keys/support.ts";
import { connectLines, type SendLine } from "../../../api/redis/resp-client.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { freePorts } from "../../../support/ports.ts";
import { primaryOf, startProcessCluster } from "../../../support/process-clusters.ts";
import { startRing } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { put, serversOf, watchAt } from "../../forwarding/support.ts";
import { PRIMARY, primaryFirst, primaryStatus, range, startBehindProxies, startWithPrimary } from "../support.ts";
import { including } from "../../../support/explained.ts";

async function blockedAt(t: ExecutionContext, { port }: { readonly port: number }, count: number): Promise<void> {
  const client = await connectLines(t, port);
  await until(`${count} blocked clients`, async () => (await client("INFO clients")).includes(`blocked_clients:${count}\r`));
}

/** Each write first waits for what `stall` returns. */
function storageAfter(stall: () => Promise<void> | undefined): Storage {
  const storage = createMemoryStorage();
  const write = storage.write.bind(storage);
  storage.write = async (batch) => {
    await stall();
    return write(batch);
  };
  return storage;
}

test.serial("a node is not ready while it has no primary for long", async (t) => {
  const stalls: Promise<void>[] = [];
  const node = await startTestNode(t, { primary: true, failoverMs: 500, storage: storageAfter(() => stalls[0]) });
  const readiness = async () => (await send(node.url, "GET", "/readyz")).text;
  t.is(await node.command("INCR n"), "(integer) 1");
  // A primary whose disk stalls stops serving, and no other node can take over.
  let release!: () => void;
  stalls.push(new Promise((resolve) => (release = resolve)));
  t.teardown(() => release());
  const stalled = node.command("INCR n");
  await until("the reason", async () => (await readiness()).includes("not ready: this node reaches no primary"), [node]);
  release();
  await stalled;
  await until("the node to be ready", async () => (await readiness()) === '{"ready":true}', [node]);
});

test.serial("no reply or event shows a write before a follower has it", async (t) => {
  const stalls = new Map<string, Promise<void>>();
  // The primary must not give up on the stalled follower, however slow the machine is.
  const patient = { failoverMs: 600_000, timeoutMs: 600_000 };
  const nodes = await startWithPrimary(t, 2, (at) => ({ ...patient, storage: storageAfter(() => stalls.get(`node${at + 1}`)) }));
  const [primary, follower] = nodes;
  const lines = ["GET k", "SET k 2 NX", "EVAL return(redis.call('get','k')) 0", "LPOP k", "KEYS *", "DBSIZE", "WATCH k"];
  const asking = await Promise.all(nodes.flatMap(({ port }) => lines.map(async (line) => [await connectLines(t, port), line] as const)));
  const [writer, other] = [await connectLines(t, primary.port), await connectLines(t, primary.port)];
  const events = await watchAt(t, primary);
  await writer("EVAL return(1) 0");

  let release!: () => void;
  stalls.set(follower.name, new Promise((resolve) => (release = resolve)));
  t.teardown(() => release());
  const answered: string[] = [];
  const note = <T>(what: string, reply: Promise<T>): Promise<T> => reply.finally(() => answered.push(what));
  const written = note("the write", writer("SET k 1"));
  await until("the primary has stored the write", () => primary.kv.get("k"));
  const replies = asking.map(([client, line]) => note(line, client(line)));
  const overHttp = nodes.flatMap(({ url }) => [
    note("GET", send(url, "GET", "/v1/kv/k")),
    note("list", send(url, "GET", "/v1/kv")),
    note("PUT", send(url, "PUT", "/v1/kv/k", { body: "2", headers: { "if-none-match": "*" } })),
  ]);
  // Enough round trips for a reply that does not wait to arrive first.
  for (const _ of range(10)) await Promise.all([other("PING"), send(follower.url, "GET", "/livez")]);
  t.deepEqual([answered, events], [[], []]);

  release();
  t.is(await written, "+OK");
  const expected = ["$1", "nil $", "$1", "-WRONGTYPE", "[$k]", ":1", "+OK"];
  t.deepEqual(
    (await Promise.all(replies)).map((reply) => reply.replace(/(?<=^-\w+) .*/, "")),
    [...expected, ...expected],
  );
  t.deepEqual(
    (await Promise.all(overHttp)).map(({ status }) => status),
    [200, 200, 412, 200, 200, 412],
  );
  await until("the event", () => events.includes("put k"));
});

test.serial("a job returns to its queue if its worker leaves before the reply, at the primary or at a follower", async (t) => {
  const stalls = new Map<string, Promise<void>>();
  const patient = { failoverMs: 600_000, timeoutMs: 600_000 };
  const nodes = await startWithPrimary(t, 2, (at) => ({ ...patient, storage: storageAfter(() => stalls.get(`node${at + 1}`)) }));
  const [primary, follower] = nodes;
  const producer = await connectLines(t, primary.port);
  await producer("SELECT 3");
  const list = { push: "RPUSH q a b c", read: "LRANGE q 0 -1", content: "[$a $b $c]" };
  const zset = { push: "ZADD q 1.5 a 2 b inf c", read: "ZRANGE q 0 -1 WITHSCORES", content: "[$a $1.5 $b $2 $c $inf]" };
  const pops = [
    ...["BLPOP q 0", "BRPOP other q 0", "BLMPOP 0 1 q LEFT COUNT 2", "BLMPOP 0 2 other q right COUNT 2"].map((pop) => ({ pop, ...list })),
    ...["BZPOPMIN q 0", "BZPOPMAX q 0", "BZMPOP 0 1 q MIN COUNT 2"].map((pop) => ({ pop, ...zset })),
  ];
  for (const node of nodes)
    for (const { pop, push, read, content } of pops) {
      const worker = connect(node.port, "127.0.0.1");
      worker.write(`*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n${pop}\r\n`);
      await blockedAt(t, primary, 1);
      let release!: () => void;
      stalls.set(follower.name, new Promise((resolve) => (release = resolve)));
      t.teardown(() => release());
      const pushed = producer(push);
      await blockedAt(t, primary, 0);
      await new Promise<void>((resolve) => worker.end(resolve));
      // Enough round trips for the node to see that the worker has closed its side.
      for (const _ of range(3)) await send(node.url, "GET", "/livez");
      release();
      await pushed;
      t.deepEqual([await text(worker), await producer(read)], ["+OK\r\n*-1\r\n", content], `${pop} at ${node.name}`);
      await producer("DEL q");
    }
});

/** Keeps a pipeline of each kind of command running, and checks every reply. Returns a function that stops it, and counts the rounds. */
function keepBusy(t: ExecutionContext, client: SendLine, node: TestNode): { rounds: () => number; stop: () => Promise<void> } {
  const { name, url } = node;
  const script = `EVAL return(redis.call('incr',KEYS[1])+0*redis.call('incr','undeclared')) 1 n:${name}`;
  let [rounds, isStopped] = [0, false];
  const run = async (): Promise<void> => {
    for (; !isStopped; rounds++) {
      const [i, list] = [3 * rounds, `list:${name}`];
      const pushes = [`RPUSH ${list} a${i}`, `RPUSH ${list} b${i}`, `LPOP ${list}`, `LPOP ${list}`];
      const lines = [...pushes, `INCR n:${name}`, script, "MULTI", `INCR n:${name}`, "EXEC", `GET n:${name}`];
      const [replies, increment] = await Promise.all([Promise.all(lines.map(client)), send(url, "POST", `/v1/kv/http:${name}/increment`)]);
      t.deepEqual(replies, [":1", ":2", `$a${i}`, `$b${i}`, `:${i + 1}`, `:${i + 2}`, "+OK", "+QUEUED", `[:${i + 3}]`, `$${i + 3}`]);
      t.like(increment.json, { value: rounds + 1 });
      t.is((await send(url, "GET", "/v1/kv?limit=2")).status, 200);
    }
  };
  const running = run().finally(() => (rounds = Infinity));
  return { rounds: () => rounds, stop: () => ((isStopped = true), running) };
}

test.serial("clients see no error through a handover, a stop and a leave; pops, watches and scans go on", async (t) => {
  const nodes = await startWithPrimary(t, 4);
  const [first, second, third, last] = nodes as [TestNode, TestNode, TestNode, TestNode];
  const busy = await Promise.all(nodes.map(async (node) => keepBusy(t, await connectLines(t, node.port), node)));
  const progress = async (some: typeof busy): Promise<void> => {
    const before = some.map(({ rounds }) => rounds());
    await until("the clients to go on", () => some.every(({ rounds }, at) => rounds() >= before[at]! + 2), nodes);
  };
  const client = await connectLines(t, last.port);
  const events = await watchAt(t, last);
  const pops = [first, last, last].map(async ({ port }) => (await connectLines(t, port))("BLPOP jobs 0"));
  await blockedAt(t, first, 3);
  await client("MSET scan:a 1 scan:b 1");
  const [, cursor] = /^\[\$(\d+) \[\$scan:a\]\]$/.exec(await client("SCAN 0 MATCH scan:* COUNT 1")) ?? [];
  await client("WATCH scan:a");
  await progress(busy);

  t.is((await send(last.url, "POST", "/v1/primary?to=nobody")).status, 400);
  t.like((await send(last.url, "POST", `/v1/primary?to=${second.name}`)).json, { name: second.name });
  t.is((await Promise.all(["MULTI", "SET never 1", "EXEC"].map(client))).at(-1), "nil *");
  t.is(await client(`SCAN ${cursor} MATCH scan:* COUNT 5`), "[$0 [$scan:b]]");
  await blockedAt(t, second, 3);
  await progress(busy);

  await busy[1]!.stop();
  const atStopped = (await connectLines(t, second.port))("BLPOP jobs 0");
  await blockedAt(t, second, 4);
  await second.stop();
  t.regex(await atStopped, /^(?:nil \*|-\w+ .*nothing was popped)$/);
  await primaryFirst([first, third, last]);
  await progress([busy[0]!, busy[2]!, busy[3]!]);

  t.like((await send(first.url, "POST", `/v1/primary?to=${third.name}`)).json, { name: third.name });
  await until("the primary to leave", () => third.leave(), nodes);
  t.not((await primaryStatus(third)).role, "primary");
  await busy[2]!.stop();
  await third.stop();
  await progress([busy[0]!, busy[3]!]);

  await Promise.all(busy.map(({ stop }) => stop()));
  await client("RPUSH jobs 1 2 3");
  t.deepEqual((await Promise.all(pops)).sort(), ["[$jobs $1]", "[$jobs $2]", "[$jobs $3]"]);
  await client("SET end 1");
  await until("the last event", () => events.includes("put end"), [first, last]);
  t.false(...including(events, "reset"));
});

test.serial("a write whose answer is lost is applied once and reported as unknown, and a read is repeated", async (t) => {
  const [primary, follower] = await startBehindProxies(t, 2, (port) => startLossyProxy(t, `http://127.0.0.1:${port}`));
  const client = await connectLines(t, follower.port);
  primary.proxy.loseNext(FORWARD_PATH, "answer");
  t.regex(await client("INCR n"), /^-UNKNOWN the write was sent to node\d/);
  primary.proxy.loseNext(FORWARD_PATH, "answer");
  t.is(await client("GET n"), "$1");
});

test.serial("on a ring, the next holder decides when the preferred one has stopped", async (t) => {
  const nodes = await startRing(t, 3, () => PRIMARY);
  const [preferred, next] = await serversOf(nodes, "k");
  const others = nodes.filter((node) => node !== preferred);
  t.deepEqual(await Promise.all(others.map(async ({ keys }) => (await keys.write([put("k")], { copies: 2 })).copies)), [2, 2]);
  t.is((await next!.keys.get("k"))?.writer, preferred!.name);
  await preferred!.stop();
  for (const { keys } of others) {
    await keys.write([put("k")]);
    t.is((await keys.get("k"))?.writer, next!.name);
  }
});

test.serial("a cluster gains and drops the setting by rolling restarts", async (t) => {
  const [ports, home] = [await freePorts(3), await temporaryFolder(t)];
  const peers = ports.map((port) => `http://localhost:${port}`);
  const start = (at: number, setting: object) =>
    startTestNode(t, { port: ports[at]!, peers, name: `node${at}`, folder: `${home}/${at}`, timeoutMs: PRIMARY.timeoutMs, ...setting });
  const nodes = await Promise.all(range(3).map((at) => start(at, {})));
  let count = 0;
  // A node that has never held data stops beside a primary that it was not told of.
  await nodes[0]!.keys.write([put(`key${count++}`)]);
  await until("all nodes to have a key", () => nodes.every(({ kv }) => kv.status().keys === count), nodes);
  for (const setting of [PRIMARY, { primary: false }]) {
    for (const at of range(3)) {
      await nodes[at]!.stop();
      nodes[at] = await start(at, setting);
      for (const node of nodes) await node.keys.write([put(`key${count++}`)]);
      await until("all nodes to have all keys", () => nodes.every(({ kv }) => kv.status().keys === count), nodes);
    }
    if (setting === PRIMARY) await primaryFirst(nodes);
    const statuses = await Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/primary")).status));
    t.deepEqual(statuses.sort(), setting === PRIMARY ? [200, 503, 503] : [404, 404, 404]);
  }
});

test.serial("after a pause and a kill of the primary, reads go on, and no number is given twice", async (t) => {
  const { nodes: all } = await startProcessCluster(t, { count: 3, memory: true, timeout: 60, flags: ["--primary", "--failover=5"] });
  const numbers: number[] = [];
  const increment = async (client: SendLine): Promise<string> => {
    const reply = await client("INCR n");
    if (reply.startsWith(":")) numbers.push(Number(reply.slice(1)));
    return reply;
  };

  const [paused, follower] = await primaryFirst(all);
  const clients = await Promise.all([paused, follower, follower].map(({ port }) => connectLines(t, port)));
  const [atPaused, writer, reader] = clients as [SendLine, SendLine, SendLine];
  t.deepEqual([await increment(writer), await atPaused("SET k old")], [":1", "+OK"]);
  process.kill(paused.pid, "SIGSTOP");
  const [lost, read] = await Promise.all([writer("INCR lost"), reader("GET n")]);
  t.regex(lost, /^-UNKNOWN .*no longer the primary/);
  t.deepEqual([read, await increment(writer), await writer("SET k new")], ["$1", ":2", "+OK"]);
  const late = atPaused("GET k");
  process.kill(paused.pid, "SIGCONT");
  t.regex(await late.catch(String), /^\$new$|closed the connection/);

  await primaryOf(all);
  const [killed, survivor] = await primaryFirst(all);
  t.is(await (await connectLines(t, paused.port))("GET k"), "$new");
  const client = await connectLines(t, survivor.port);
  const script = (await client("SCRIPT LOAD return(redis.call('get',KEYS[1]))")).slice(1);
  let ended: Promise<unknown> | undefined;
  for (let round = 0; numbers.length < 30; round++) {
    if (round === 10) ended = killed.end("SIGKILL");
    t.regex(await increment(client), /^(?::\d+$|-UNKNOWN )/);
  }
  await ended;
  t.true(
    numbers.every((number, at) => at === 0 || number > numbers[at - 1]!),
    numbers.join(),
  );
  t.is(await client(`EVALSHA ${script} 1 k`), "$new");
});

test.serial("a deposed primary does not acknowledge a write that no follower has, which takes effect later", async (t) => {
  const flags = ["--primary", "--failover=8"];
  const { nodes, proxies } = await startProcessCluster(t, { count: 2, proxied: true, memory: true, timeout: 60, flags });
  const [deposed, successor] = await primaryFirst(nodes);
  const [writer, other] = [await connectLines(t, deposed.port), await connectLines(t, successor.port)];
  for (const proxy of proxies) proxy.begin({ kind: "hang" });
  const written = writer("INCR n");
  await until("the primary to store the write", async () => (await deposed.status())?.keys === 1);
  process.kill(deposed.pid, "SIGSTOP");
  await until("the takeover", async () => (await send(successor.url, "GET", "/primary")).status === 200);
  t.is(await other("INCR n"), ":1");
  for (const proxy of proxies) proxy.end();
  process.kill(deposed.pid, "SIGCONT");
  await t.throwsAsync(written, { message: /closed the connection/ });
  await until("the write to take effect after all", async () => (await other("GET n")) === "$2");
});

test.serial("while there are two primaries, that is doctor's first finding", async (t) => {
  const { nodes, proxies } = await startProcessCluster(t, { count: 2, proxied: true, memory: true, flags: ["--primary"] });
  await primaryOf(nodes);
  for (const proxy of proxies) proxy.begin({ kind: "refuse requests", matching: /^\w+ \/(?:peer|ping)\b/ });
  for (const node of nodes) await primaryOf([node]);
  // On a busy machine, a node can miss the short deadline of doctor's probe.
  const examine = async () => {
    const { stdout } = await runCommand(doctor, [`--node=${nodes[0]!.url}`]);
    return !stdout.includes("not reached") && stdout.includes("cut off") && stdout;
  };
  const report = await waitFor("doctor to reach both sides", examine, { nodes });
  t.regex(/^! .*/m.exec(report)![0], /^! \S+ and \S+ are primaries at the same time/);
  t.regex(report.split("\n\n")[0]!, /are\sprimaries/);
});
