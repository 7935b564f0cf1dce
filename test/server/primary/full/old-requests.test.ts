/** A node that wakes from a pause finds requests in its sockets. Some of their clients have gone on through another node. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { grpcClient } from "../../../api/grpc/support.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { allUp, createProcessCluster, primaryOf, startProcessCluster } from "../../../support/process-clusters.ts";
import type { NodeProcess } from "../../../support/processes.ts";
import { startStar } from "../../../support/star.ts";
import { waitFor } from "../../../support/wait.ts";
import { primaryStatus, range } from "../support.ts";

const http = (target: string, body = "") => `${target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

/** Each creates KEY, or removes it if its name starts with "delete". */
const WRITES: Readonly<Record<string, (key: string) => string>> = {
  set: (key) => `SET ${key} 1\r\n`,
  increment: (key) => `INCR ${key}\r\n`,
  push: (key) => `RPUSH ${key} 1\r\n`,
  split: (key) => `MSET ${key} 1 other 1\r\n`,
  pipeline: (key) => `PING\r\nSET other 1\r\nGET other\r\nSET ${key} 1\r\n`,
  multi: (key) => `MULTI\r\nSET ${key} 1\r\nEXEC\r\n`,
  script: (key) => `EVAL "redis.call('SET', KEYS[1], 1)" 1 ${key}\r\n`,
  delete: (key) => `DEL ${key}\r\n`,
  put: (key) => http(`PUT /v1/kv/${key}`, "1"),
  typed: (key) => http(`PUT /v1/kv/${key}?type=counter`, "1"),
  store: (key) => http("POST /store", `{"key":"${key}","value":"1"}`),
  import: (key) => http("POST /v1/import", `{"key":"${key}","value":"1"}`),
  members: (key) => http(`POST /v1/collections/${key}`, '{"type":"set","set":[{"name":"a"}]}'),
  lock: (key) => http(`PUT /v1/locks/${key}?holder=a&ttl=3600`),
  deleteKey: (key) => http(`DELETE /v1/kv/${key}`),
  deleteLock: (key) => http(`DELETE /v1/locks/${key}?holder=a`),
  deletePrefix: (key) => http(`DELETE /v1/kv?prefix=${key}`),
};

const ALL = Object.keys(WRITES);

async function open(t: ExecutionContext, { port }: NodeProcess): Promise<{ socket: Socket; closed: Promise<unknown> }> {
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  t.teardown(() => socket.destroy());
  const closed = new Promise((resolve) => socket.once("close", resolve));
  await once(socket.resume(), "connect");
  return { socket, closed };
}

/** One client for each kind of write. */
async function clientsOf(t: ExecutionContext, node: NodeProcess, group: string, kinds = ALL) {
  const keyOf = (kind: string): string => `${group}:${kind}:`;
  const prepare = await connectLines(t, node.port);
  for (const kind of kinds) if (kind.startsWith("delete")) await prepare(`SET ${keyOf(kind)} {"holder":"a"}`);
  let clients: Awaited<ReturnType<typeof open>>[] | undefined;
  const connectAll = async () => (clients ??= await Promise.all(kinds.map(() => open(t, node))));
  return {
    connect: connectAll,
    async send(how: "write" | "end"): Promise<void> {
      for (const [at, { socket }] of (await connectAll()).entries()) socket[how](WRITES[kinds[at]!]!(keyOf(kinds[at]!)));
    },
    /** The node closes a connection only when it has dealt with its requests. */
    closed: () => Promise.all(clients!.map(({ closed }) => closed)),
    async applied(): Promise<string[]> {
      const send = await connectLines(t, node.port);
      const found = await Promise.all(kinds.map((kind) => send(`EXISTS ${keyOf(kind)}`)));
      return kinds.filter((kind, at) => found[at] !== (kind.startsWith("delete") ? ":1" : ":0"));
    },
  };
}

async function start(t: ExecutionContext, role: string, flags: readonly string[]) {
  const { nodes } = await startProcessCluster(t, { count: 3, timeout: 60, flags: ["--primary", ...flags] });
  const allCount = async () => (await Promise.all(nodes.map(primaryStatus))).every(({ voters }) => voters?.spare === 1);
  if (flags.some((flag) => flag.startsWith("--voters"))) await waitFor("all voters to count", allCount, { nodes });
  const primary = await primaryOf(nodes);
  return { nodes, primary, node: role === "primary" ? primary : nodes.find((one) => one !== primary)! };
}

async function whilePaused({ pid }: NodeProcess, ms: number, work: () => Promise<unknown>): Promise<void> {
  process.kill(pid, "SIGSTOP");
  try {
    await work();
    await sleep(ms);
  } finally {
    process.kill(pid, "SIGCONT");
  }
}

for (const role of ["follower", "primary"]) {
  test(`after a short pause, a ${role} refuses the writes of clients that have left, and runs the others`, async (t) => {
    const { node } = await start(t, role, ["--failover=600"]);
    const group = (name: string) => clientsOf(t, node, name);
    const [early, late, patient] = await Promise.all([group("early"), group("late"), group("patient")]);
    const grpc = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
    await Promise.all([early.connect(), grpc.call("Put", { key: "other", value: "1" })]);
    let put: Promise<unknown> | undefined;
    await whilePaused(node, 500, async () => {
      await Promise.all([early.send("end"), late.send("end"), patient.send("write")]);
      await t.throwsAsync(grpc.call("Put", { key: "cancelled", value: "1" }, {}, 200));
      put = grpc.call("Put", { key: "awaited", value: "1" });
    });
    await Promise.all([early.closed(), late.closed(), put]);
    t.deepEqual([await early.applied(), await late.applied()], [[], []]);
    await waitFor("the writes of the clients that stay", async () => (await patient.applied()).length === ALL.length);
    t.is(await (await connectLines(t, node.port))("MGET cancelled awaited"), "[nil $ $1]");
    await waitFor("the log", () => node.lines.filter((line) => line.includes("refused an old write")).length >= 2 * ALL.length);
  });

  test(`after a long pause, a ${role} runs no earlier write, also on a connection that is still open`, async (t) => {
    const { nodes, node } = await start(t, role, []);
    const [early, late] = await Promise.all([clientsOf(t, node, "early"), clientsOf(t, node, "late")]);
    const grpc = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
    await Promise.all([early.connect(), grpc.call("Put", { key: "other", value: "1" })]);
    await whilePaused(node, 4_000, () => Promise.all([early.send("write"), late.send("write")]));
    await Promise.all([early.closed(), late.closed()]);
    await primaryOf(nodes);
    t.deepEqual([await early.applied(), await late.applied()], [[], []]);
  });
}

async function allReady(nodes: readonly NodeProcess[]): Promise<void> {
  for (const { url } of nodes) await waitFor("all nodes to be ready", async () => (await fetch(`${url}/readyz`)).ok, { nodes });
}

/** Only agreed keys can be locks there. */
const WITHOUT_LOCKS = ALL.filter((kind) => !/lock/i.test(kind));

for (const [mode, flags] of Object.entries({ "the default mode": [], "a ring": ["--copies=2"] })) {
  test(`in ${mode}, a node that wakes refuses the writes of clients that have left, and runs the others`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, timeout: 60, flags });
    const node = nodes[0]!;
    await allReady(nodes);
    const group = (name: string) => clientsOf(t, node, name, WITHOUT_LOCKS);
    const [early, late, patient] = await Promise.all([group("early"), group("late"), group("patient")]);
    const [impatient, producer] = [await open(t, node), await connectLines(t, nodes[1]!.port)];
    await early.connect();
    await whilePaused(node, 1_100, async () => {
      impatient.socket.end("SET order paid\r\n");
      await Promise.all([early.send("end"), late.send("end"), patient.send("write")]);
    });
    await Promise.all([early.closed(), late.closed(), impatient.closed]);
    t.deepEqual([await early.applied(), await late.applied(), await producer("GET order")], [[], [], "nil $"]);
    await waitFor("the writes of the clients that stay", async () => (await patient.applied()).length === WITHOUT_LOCKS.length);
  });
}

test("a node refuses such writes as soon as a peer has answered, before that peer's next ping", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 2, pingfreq: 600, timeout: 1_200 });
  for (const node of nodes) await node.start();
  await allUp(nodes);
  const clients = await clientsOf(
    t,
    nodes[0]!,
    "early",
    WITHOUT_LOCKS.filter((kind) => !kind.startsWith("delete")),
  );
  await whilePaused(nodes[0]!, 1_100, () => clients.send("end"));
  await clients.closed();
  t.deepEqual(await clients.applied(), []);
});

for (const flag of ["--copies=1", "--primary"]) {
  test(`with ${flag}, a job whose worker has left during a pause is not lost`, async (t) => {
    const flags = flag === "--primary" ? [flag, "--failover=600"] : [flag];
    const { nodes } = await startProcessCluster(t, { count: 2, timeout: 60, flags });
    const holder = flag === "--primary" ? await primaryOf(nodes) : nodes[0]!;
    const node = nodes.find((one) => one !== holder)!;
    await allReady(nodes);
    const producer = await connectLines(t, holder.port);
    const queues = range(12).map((at) => `jobs${at}`);
    const workers = await Promise.all(queues.map(() => open(t, node)));
    let delivered = "";
    for (const [at, { socket }] of workers.entries())
      socket.on("data", (text) => (delivered += String(text))).write(`BLPOP ${queues[at]} 0\r\n`);
    await waitFor("workers to wait", async () => !(await producer("INFO clients")).includes("blocked_clients:0"));
    const pushes: Promise<string>[] = [];
    await whilePaused(node, 1_100, async () => {
      for (const { socket } of workers) socket.end();
      for (const queue of queues) pushes.push((await connectLines(t, holder.port))(`RPUSH ${queue} job!`));
    });
    await Promise.all([...pushes, ...workers.map(({ closed }) => closed)]);
    const waiting = await Promise.all(queues.map((queue) => producer(`LRANGE ${queue} 0 -1`)));
    t.is((delivered + waiting.join()).match(/job!/g)?.length, queues.length);
  });
}

test("a single node, a hub and a spoke run the writes of clients that have left", async (t) => {
  const { nodes: star } = await startStar(t, { spokes: 1, timeout: 60 });
  const { nodes: single } = await startProcessCluster(t, { count: 1 });
  for (const node of [...star, ...single]) {
    const clients = await clientsOf(
      t,
      node,
      node.name,
      WITHOUT_LOCKS.filter((kind) => !WRITES[kind]!("").includes("HTTP")),
    );
    await whilePaused(node, 1_100, () => clients.send("end"));
    await clients.closed();
    t.deepEqual(await clients.applied(), ["set", "increment", "push", "split", "pipeline", "multi", "script", "delete"], node.name);
  }
});

for (const flags of [[], ["--voters=node1,node2,node3"]]) {
  test(`a follower delivers the jobs that were popped during its long pause ${flags.join()}`.trim(), async (t) => {
    const { nodes, primary, node } = await start(t, "follower", flags);
    const producer = await connectLines(t, primary.port);
    const workers = await Promise.all(range(6).map(() => connectLines(t, node.port)));
    const popped = workers.map((send) => send("BLPOP jobs 0").catch(() => "closed"));
    await waitFor("the workers to wait", async () => (await producer("INFO clients")).includes("blocked_clients:6"));
    await whilePaused(node, 4_000, async () => {
      for (const job of range(5)) await producer(`RPUSH jobs job${job}`);
    });
    const delivered = await Promise.all(popped);
    const reader = await connectLines(t, (await primaryOf(nodes)).port);
    const seen = [...delivered, await reader("LRANGE jobs 0 -1")].join();
    t.is(seen.match(/job\d/g)?.sort().join(), "job0,job1,job2,job3,job4", seen);
  });
}
