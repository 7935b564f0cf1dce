/** Conflicts placed at exact points of a transaction: what is validated, how often a body runs, and who waits for whom. */
import type { Socket } from "node:net";
import { PassThrough } from "node:stream";
import test, { type ExecutionContext } from "ava";
import type { CommandContext } from "../../../lib/api/commands/command.ts";
import { COMMANDS } from "../../../lib/api/commands/commands.ts";
import { NULL_ARRAY, type Reply } from "../../../lib/api/commands/reply.ts";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { runAtomically } from "../../../lib/api/commands/transactions/atomic.ts";
import { Transaction } from "../../../lib/api/commands/transactions/transaction.ts";
import { waitFor } from "../../support/wait.ts";
import { ClientMemory } from "../../../lib/api/redis/client-memory.ts";
import { Connection } from "../../../lib/api/redis/connection.ts";
import { Statistics } from "../../../lib/api/redis/statistics.ts";
import type { NodeInfo } from "../../../lib/api/redis/session-types.ts";
import { RESERVATION_MS_MAX } from "../../../lib/cluster/node/reservations.ts";
import type { Kv } from "../../../lib/core/interface/kv.ts";
import { Policies } from "../../../lib/core/policy/names.ts";
import { createClock } from "../../support/deterministic.ts";
import {
  createDrivenCluster,
  createDrivenNode,
  createHeldStorage,
  flushMicrotasks,
  watched,
  type DrivenNode,
} from "../../support/driven-nodes.ts";
import { longTest } from "../../support/long.ts";
import { logInto, startTestNode } from "../../support/nodes.ts";
import { connectResp } from "./resp-client.ts";

const bytesOf = (line: string): Buffer[] => line.split(" ").map((word) => Buffer.from(word));
const put = (kv: Kv, key: string, value: number) => kv.write([{ key, value: Buffer.from(String(value)) }]);
const read = (kv: Kv, key: string): string | undefined => kv.get(key) && Buffer.from(kv.get(key)!.value).toString();

function storeOf({ node, kv }: DrivenNode, nowMs = (): number => 0): CommandContext {
  return createCommandRunner({ kv, reserve: node.reservations.reserve, policies: new Policies([]), nowMs, toPeers: () => undefined }).store;
}

async function run(store: CommandContext, line: string): Promise<Reply> {
  const [name, ...given] = bytesOf(line);
  const reply = await COMMANDS.get(String(name))!.run(store, given);
  return reply instanceof Uint8Array ? Buffer.from(reply).toString() : reply;
}

function watch(store: CommandContext, key: string): () => Promise<Reply> {
  const transaction = new Transaction(store);
  void transaction.watch(bytesOf(key));
  transaction.begin();
  transaction.queue(COMMANDS.get("SET")!, bytesOf("out 1"));
  return () => transaction.execute();
}

test("WATCH notices a restored value, and an absent key that was created and deleted again", async (t) => {
  const node = await createDrivenNode("a");
  const store = storeOf(node);
  await put(node.kv, "present", 1);
  const [present, absent, untouched] = [watch(store, "present"), watch(store, "absent"), watch(store, "abs")];
  await put(node.kv, "present", 1);
  await put(node.kv, "absent", 1);
  await run(store, "DEL absent");
  t.is(await present(), NULL_ARRAY);
  t.is(await absent(), NULL_ARRAY);
  t.is(read(node.kv, "out"), undefined);
  t.not(await untouched(), NULL_ARRAY);
});

test("WATCH is not aborted by the removal of a key that had expired before, here or for another node's client", async (t) => {
  const clock = createClock();
  const node = await createDrivenNode("a", { clock });
  const store = storeOf(node, () => clock.now().wallMs);
  for (const line of ["SET lock me PX 100", "SADD set a", "PEXPIRE set 100"]) await run(store, line);
  clock.advance(60_000);
  const watches = ["lock", "set"].map((key) => ({ key, exec: watch(store, key), note: store.watchNotes.note(key) }));
  node.node.tick();
  await flushMicrotasks();
  t.is(node.kv.status().keys, 0);
  for (const { key, exec, note } of watches) {
    t.not(await exec(), NULL_ARRAY);
    t.true(store.watchNotes.isUnchanged(key, undefined, note));
  }
});

test("a key that expires aborts WATCH and repeats a body that read it", async (t) => {
  const clock = createClock();
  const node = await createDrivenNode("a", { clock });
  const store = storeOf(node, () => clock.now().wallMs);
  await run(store, "SET lock me PX 100");
  const exec = watch(store, "lock");
  await runAtomically(store, async (draft) => {
    const holder = await run(draft, "GET lock");
    clock.advance(200);
    return run(draft, `SET holder ${holder as string}`);
  });
  t.is(read(node.kv, "holder"), "null");
  t.is(await exec(), NULL_ARRAY);
});

/** `conflict` is accepted before `start`, but is not durable yet, so the first attempt cannot see it. */
async function behindPendingWrite(before: readonly string[], conflict: string, start: (store: CommandContext) => () => Promise<Reply>) {
  const storage = createHeldStorage();
  const opening = createDrivenNode("a", { storage });
  const untilDone = async <T>(work: Promise<T>): Promise<T> => {
    const done = watched(work.then(() => true).catch(() => true));
    while (done.value !== true) await storage.release();
    return work;
  };
  const store = storeOf(await untilDone(opening));
  for (const line of before) await untilDone(run(store, line));
  const begin = start(store);
  const pending = run(store, conflict);
  await flushMicrotasks();
  const [, reply] = await untilDone(Promise.all([pending, begin()]));
  return { store, reply };
}

test("WATCH is checked against writes that are not durable yet", async (t) => {
  t.is((await behindPendingWrite([], "SET x 1", (store) => watch(store, "x"))).reply, NULL_ARRAY);
});

const MULTI_KEY: readonly (readonly [command: string, before: string[], conflict: string, reply: Reply, check: string, result: Reply])[] = [
  ["COPY a b", ["SET a old"], "SET a new", 1, "GET b", "new"],
  ["RENAMENX a b", ["SET a 1"], "SET b 2", 0, "GET a", "1"],
  ["SINTERSTORE out s t", ["SADD s 1 2", "SADD t 1 2"], "DEL t", 0, "EXISTS out", 0],
  ["MSETNX a 1 b 1", [], "SET b 2", 0, "EXISTS a", 0],
];

for (const [command, before, conflict, expected, check, result] of MULTI_KEY) {
  test(`${command} takes effect after an earlier ${conflict} that is not durable yet`, async (t) => {
    const { store, reply } = await behindPendingWrite(before, conflict, (on) => () => run(on, command));
    t.deepEqual([reply, await run(store, check)], [expected, result]);
  });
}

test("fifty transactions on one key queue up, and each runs once", async (t) => {
  const store = storeOf(await createDrivenNode("a"));
  let runs = 0;
  const increment = async (draft: CommandContext): Promise<Reply> => {
    runs++;
    const count = Number(await run(draft, "GET n")) + 1;
    await flushMicrotasks();
    await run(draft, `SET n ${count}`);
    return count;
  };
  const counts = await Promise.all(Array.from({ length: 50 }, () => runAtomically(store, increment, bytesOf("n"))));
  t.deepEqual(
    counts,
    Array.from({ length: 50 }, (_, i) => i + 1),
  );
  t.is(runs, 50);
});

/** The body copies `hot`, which `writer` overwrites during every attempt. */
async function outlastsWriter(t: ExecutionContext, node: DrivenNode, writer: Kv): Promise<void> {
  let runs = 0;
  await runAtomically(storeOf(node), async (draft) => {
    const value = await run(draft, "GET hot");
    void put(writer, "hot", ++runs);
    await flushMicrotasks();
    return run(draft, `SET copy ${value as string}`);
  });
  await flushMicrotasks();
  t.deepEqual([runs, read(node.kv, "copy"), read(node.kv, "hot")], [2, "1", "2"]);
}

test("a local writer cannot starve a transaction, and its delayed write is applied", async (t) => {
  const node = await createDrivenNode("a");
  await outlastsWriter(t, node, node.kv);
});

test("pushes from a peer cannot starve a transaction, and the delayed push is applied", async (t) => {
  const { nodes } = await createDrivenCluster(["a", "b"]);
  await outlastsWriter(t, nodes[0]!, nodes[1]!.kv);
});

test("a reader sees one instant, and does not delay writers", async (t) => {
  const node = await createDrivenNode("a");
  const store = storeOf(node);
  let runs = 0;
  const reply = await runAtomically(store, async (draft) => {
    const a = await run(draft, "GET a");
    await run(store, `MSET a ${++runs} b ${runs}`);
    return [a, await run(draft, "GET b")];
  });
  t.deepEqual([reply, runs], [["1", "1"], 2]);
});

test("a reader notices a write that is readable before the storage has confirmed it", async (t) => {
  const memory = createHeldStorage();
  await memory.stopHolding();
  let confirmed = Promise.resolve();
  const store = storeOf(
    await createDrivenNode("a", { storage: { ...memory, write: (batch) => memory.write(batch).then(() => confirmed) } }),
  );
  confirmed = new Promise(() => undefined);
  const reply = await runAtomically(store, async (draft) => {
    const a = await run(draft, "GET a");
    void run(store, "MSET a 1 b 1");
    await flushMicrotasks();
    return [a, await run(draft, "GET b")];
  });
  t.deepEqual(reply, ["1", "1"]);
});

test("a reservation ends at its time limit, and delayed writes keep their order", async (t) => {
  const timers = new Map<number, () => void>();
  const { node, kv } = await createDrivenNode("a", { timing: { later: (ms, task) => void timers.set(ms, task) } });
  void node.reservations.reserve(["a"], () => new Promise(() => undefined));
  const both = kv.write(["a", "b"].map((key) => ({ key, value: Buffer.from("1") })));
  const later = put(kv, "b", 2);
  await put(kv, "c", 3);
  await flushMicrotasks();
  t.deepEqual([read(kv, "a"), read(kv, "b")], [undefined, undefined]);
  timers.get(RESERVATION_MS_MAX)!();
  await Promise.all([both, later]);
  t.deepEqual([read(kv, "a"), read(kv, "b")], ["1", "2"]);
});

function connectionTo(store: CommandContext, counts = { read: 0, write: 0, other: 0, refused: 0 }): Connection {
  const gate = { isOpen: true, opened: Promise.resolve() };
  const limits = { argumentsMax: 100_000, bytesMax: 1_000_000 };
  const deps = { store, counts, gate, limits, access: undefined, about: { statistics: new Statistics() } as NodeInfo, log: logInto([]) };
  return new Connection(1, new PassThrough() as unknown as Socket, {
    ...deps,
    memory: new ClientMemory(),
    clientOf: () => store.client,
  });
}

longTest("neither a pipeline nor a transaction gives the node any number of members to write in one step", async (t) => {
  const store = storeOf(await createDrivenNode("a"));
  const sadd = (key: string, count: number): string => `SADD ${key} ${Array.from({ length: count }, (_, i) => i).join(" ")}`;
  const counts = { read: 0, write: 0, other: 0, refused: 0 };
  connectionTo(store, counts).receive(Buffer.from(`${sadd("pipelined", 4_000)}\r\n`.repeat(4)));
  t.is(counts.write, 3);

  const twoKeys = runAtomically(store, async (draft) => [await run(draft, sadd("a", 249_000)), await run(draft, sadd("b", 1_001))]);
  await t.throwsAsync(twoKeys, { message: /a transaction can change at most 250000 members/ });
});

test("a pipelined write does not overtake one that a reservation delays", async (t) => {
  const node = await createDrivenNode("a");
  const store = storeOf(node);
  const connection = connectionTo(store);
  const written: string[] = [];
  node.kv.watch("", ({ key }) => written.push(key));
  let runs = 0;
  await runAtomically(store, async (draft) => {
    await run(draft, "GET data");
    if (++runs === 1) await put(node.kv, "data", 0);
    else connection.receive(Buffer.from("SET data 1\r\nSET ready 1\r\n"));
    await flushMicrotasks();
    return run(draft, "SET out 1");
  });
  await waitFor("both writes", () => written.length >= 4);
  t.deepEqual(written, ["data", "out", "data", "ready"]);
});

test("a number beyond 2^53 is rejected inside a transaction as it is outside, and not rounded", async (t) => {
  const store = storeOf(await createDrivenNode("a"));
  const setAndCount = async (draft: CommandContext) => run(draft, "SET n 9007199254740993").then(() => run(draft, "DECRBY n 5"));
  await t.throwsAsync(runAtomically(store, setAndCount), { message: /would overflow/ });
});

test("a body that fails writes nothing and frees its keys", async (t) => {
  const store = storeOf(await createDrivenNode("a"));
  const failing = (draft: CommandContext) => run(draft, "SET a 1").then(() => Promise.reject(new Error("killed")));
  await t.throwsAsync(runAtomically(store, failing, bytesOf("a")), { message: "killed" });
  t.is(await run(store, "APPEND a x"), 1);
});

test("after a failed SELECT no command touches database 0, until SELECT 0", async (t) => {
  const { port, kv } = await startTestNode(t);
  const send = await connectResp(t, port);
  await send("SET", "a", "1");
  const replies = await Promise.all(
    ["SELECT 16", "FLUSHDB", "GET a", "MULTI", "DEL a", "EXEC", "PING", "PUBLISH c m"].map((line) => send(...line.split(" "))),
  );
  t.deepEqual(
    replies.map((reply) => (reply as string).split(" ")[0]),
    ["-ERR", "-ERR", "-ERR", "+OK", "-ERR", "-EXECABORT", "+PONG", ":0"],
  );
  t.regex(replies[1] as string, /the last SELECT failed/);
  t.is(read(kv, "a"), "1");
  t.deepEqual([await send("SELECT", "0"), await send("GET", "a")], ["+OK", "$1"]);
});

test("a listing is validated at the commit's turn, so a key that is created after the body makes it run again", async (t) => {
  const node = await createDrivenNode("a");
  const store = storeOf(node);
  let runs = 0;
  await runAtomically(store, async (draft) => {
    const seats = (await run(draft, "KEYS seat:*")) as readonly Reply[];
    // This reservation keeps the commit waiting after its validation, and adds a key meanwhile.
    if (runs++ === 0) void node.node.reservations.reserve(["count"], () => flushMicrotasks().then(() => put(node.kv, "seat:1", 1)));
    return run(draft, `SET count ${seats.length}`);
  });
  t.deepEqual([runs, read(node.kv, "count")], [2, "1"]);
});

test("large copies of different keys take turns, a small one waits for none, and a failed one passes its turn on", async (t) => {
  const node = await createDrivenNode("a");
  const store = storeOf(node);
  const members = Array.from({ length: 2_500 }, (_, i) => i).join(" ");
  for (const line of [`SADD a ${members}`, `SADD b ${members}`, "SADD small 1"]) await run(store, line);
  const { promise: mayEnd, reject: end } = Promise.withResolvers();
  const { promise: hasCopied, resolve: onCopied } = Promise.withResolvers();
  const first = runAtomically(store, async (draft) => {
    onCopied(await run(draft, "COPY a a2"));
    await mayEnd;
    return 0;
  });
  await hasCopied;
  const second = watched(run({ ...store, groups: store.groups.forClient() }, "SUNIONSTORE b2 b"));
  t.is(await run(store, "COPY small small2"), 1);
  for (let turn = 0; turn < 50; turn++) await flushMicrotasks();
  t.deepEqual([second.value, node.kv.get("b2")], [undefined, undefined]);
  end(new Error("given up"));
  await t.throwsAsync(first, { message: "given up" });
  await waitFor("the second copy", () => second.value === 2_500);
});
