/** A command, script or transaction sees one state, although it pauses after every item while others change its keys and change them back. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { COMMANDS } from "../../../../lib/api/commands/commands.ts";
import { NULL_ARRAY, Status } from "../../../../lib/api/commands/reply.ts";
import { createCommandRunner, type CommandRunner } from "../../../../lib/api/commands/runner.ts";
import { Transaction } from "../../../../lib/api/commands/transactions/transaction.ts";
import { TURN } from "../../../../lib/runtime/turns.ts";
import { Policies } from "../../../../lib/core/policy/names.ts";
import type { Storage } from "../../../../lib/core/ports.ts";
import { STEP } from "../../../../lib/core/steps.ts";
import { startWithPrimary } from "../../../server/primary/support.ts";
import { createClock } from "../../../support/deterministic.ts";
import {
  createDrivenCluster,
  createDrivenNode,
  createHeldStorage,
  flushMicrotasks,
  type DrivenNode,
} from "../../../support/driven-nodes.ts";
import { longTest, longTestIf } from "../../../support/long.ts";
import { holds } from "../../../support/property.ts";
import { startRing } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import {
  fitsOneOrder,
  NAMES,
  READ_ALL,
  REQUESTS,
  sendLine,
  SETUP,
  WRITES,
  type Answered,
  type Call,
  type Request,
} from "../one-state-model.ts";
import { connectResp, type Resp } from "../resp-client.ts";
import { compared } from "../../../support/explained.ts";

// This file needs its own process.
STEP.items = 1;
TURN.endsAfterEachStep = true;

function runnerOf({ node, kv }: DrivenNode, clock = createClock()): CommandRunner {
  const nowMs = () => clock.now().wallMs;
  return createCommandRunner({ kv, reserve: node.reservations.reserve, policies: new Policies([]), nowMs, toPeers: () => undefined });
}

/** A node with a manual clock. As with a real disk, a batch becomes readable some time before the node learns that it is durable. */
async function startDriven() {
  const [clock, memory] = [createClock(), createHeldStorage()];
  await memory.stopHolding();
  const storage: Storage = { ...memory, write: (batch) => flushMicrotasks().then(() => memory.write(batch).then(flushMicrotasks)) };
  const driven = await createDrivenNode("a", { clock, storage, timing: { defer: setImmediate } });
  const runner = runnerOf(driven, clock);
  const passSecond = (): void => {
    clock.advance(1000);
    driven.node.tick();
  };
  return { ...driven, runner, call: clientOf(runner), passSecond };
}

function wordsOf(reply: unknown): string[] {
  if (reply === null || reply === NULL_ARRAY) return [];
  if (reply instanceof Uint8Array) return [Buffer.from(reply).toString()];
  if (reply instanceof Status) return [reply.text];
  return typeof reply === "object" ? [...(reply as Iterable<unknown>)].flatMap(wordsOf) : [`${reply as string | number}`];
}

function clientOf(runner: CommandRunner): Call {
  const transaction = new Transaction(runner.store);
  const run = (name: string, args: Buffer[]) => {
    if (name === "WATCH") return transaction.watch(args);
    if (name === "MULTI") return transaction.begin();
    if (name === "EXEC") return transaction.execute();
    return transaction.isOpen ? transaction.queue(COMMANDS.get(name)!, args) : runner.run(name, args, runner.store.client);
  };
  return async (name, ...words) => {
    const args = words.map((word) => Buffer.from(word));
    await flushMicrotasks();
    return wordsOf(await run(name, args));
  };
}

async function connect(t: ExecutionContext, port: number): Promise<Call> {
  const send = await connectResp(t, port);
  const flat = (reply: Resp): string[] =>
    typeof reply !== "string" ? reply.items.flatMap(flat) : reply.startsWith("nil") ? [] : [reply.slice(1)];
  return (...words) => send(...words).then(flat);
}

const indexesInto = ({ length }: readonly unknown[], count: number) => fc.array(fc.nat(length - 1), { minLength: count, maxLength: count });

/** Two clients send any requests, and three write and undo. */
const anyPlans = fc.tuple(
  fc.array(indexesInto(REQUESTS, 5), { minLength: 2, maxLength: 2 }),
  fc.array(indexesInto(WRITES, 8), { minLength: 3, maxLength: 3 }),
);

/** With `passSecond`, the first writer also lets the hash's fields expire, from the last to the first. */
async function fitsInEveryRun(t: ExecutionContext, calls: readonly Call[], numRuns: number, passSecond?: () => void): Promise<void> {
  let undoneMeanwhile = 0;
  const expiry: Request = {
    name: "a second passes",
    send: async () => (passSecond!(), []),
    model: ({ h }) => [
      [],
      {
        h: h.toSpliced(
          h.findLastIndex((name) => NAMES.includes(name)),
          1,
        ),
      },
    ],
  };
  const property = fc.asyncProperty(anyPlans, async ([readers, writers]) => {
    const ttls = passSecond === undefined ? [] : NAMES.slice(-8).map((name, at) => `HEXPIRE @h ${8 - at} FIELDS 1 ${name}`);
    for (const line of [...SETUP, ...ttls]) await sendLine(calls[0]!, line);
    let time = 0;
    const play = async (plan: readonly Request[], client: number): Promise<Answered[]> => {
      const history: Answered[] = [];
      for (const request of plan) history.push({ request, sentAt: time++, reply: await request.send(calls[client]!), answeredAt: time++ });
      return history;
    };
    const plans = [
      ...readers.map((plan) => plan.map((at) => REQUESTS[at]!)),
      ...writers.map((plan, writer) => plan.flatMap((at) => WRITES[at]!.concat(writer === 0 && ttls.length > 0 ? expiry : []))),
    ];
    const histories = [...(await Promise.all(plans.map(play))), await play(READ_ALL, 0)];
    const lines = histories
      .flat()
      .map(({ sentAt, answeredAt, request, reply }) => `${sentAt}-${answeredAt} ${request.name}: ${reply.join()}`);
    assert.ok(fitsOneOrder(histories), `no serial order explains:\n${lines.join("\n")}`);
    for (const { sentAt, answeredAt } of histories[0]!)
      if (histories[3]!.filter((write) => write.sentAt > sentAt && write.answeredAt < answeredAt).length > 2) undoneMeanwhile++;
  });
  await holds(t, property, { numRuns, plugins: [fc.unbiased()], endOnFailure: true });
  if (passSecond !== undefined) t.true(undoneMeanwhile > 0, "writes landed, and were undone, during other requests");
}

const CLIENTS = [0, 1, 2, 3, 4];

longTest("all replies and the final data fit one serial order, while fields expire", async (t) => {
  const { runner, passSecond } = await startDriven();
  const calls = CLIENTS.map(() => clientOf(runner));
  await fitsInEveryRun(t, calls, 60, passSecond);
});

const MODES = {
  "a primary": (t: ExecutionContext) => startWithPrimary(t, 2),
  async voters(t: ExecutionContext) {
    const folder = await temporaryFolder(t);
    return startWithPrimary(t, 3, (at) => ({ voters: ["node1", "node2", "node3"], folder: `${folder}/${at}` }));
  },
  "a ring": (t: ExecutionContext) => startRing(t, 2, () => ({ copies: 1, timeoutMs: 60_000 })),
};

for (const [mode, start] of Object.entries(MODES)) {
  longTestIf(mode === "voters")(
    `with ${mode}, they fit one order through any node, and WATCH notices a member that came and went`,
    async (t) => {
      const nodes = await start(t);
      const calls = await Promise.all(CLIENTS.map((at) => connect(t, nodes[at % nodes.length]!.port)));
      await fitsInEveryRun(t, calls, 6);
      for (const call of calls.slice(0, nodes.length)) {
        for (const writes of [WRITES[1]!, []]) {
          await sendLine(call, "WATCH @s");
          for (const { send } of writes) await send(calls[4]!);
          for (const line of ["MULTI", "SCARD @s"]) await sendLine(call, line);
          t.deepEqual(await call("EXEC"), writes.length > 0 ? [] : ["20"]);
        }
      }
    },
  );
}

/** Calls `disturb` again and again until the reply has come. Returns the reply, and the number of calls. */
async function during(reading: Promise<string[]>, disturb: (round: number) => unknown): Promise<[string[], number]> {
  const state = { isRunning: true, rounds: 0 };
  void Promise.allSettled([reading]).then(() => (state.isRunning = false));
  while (state.isRunning) await Promise.all([disturb(state.rounds++), flushMicrotasks()]);
  return [await reading, state.rounds];
}

const FIELDS = Array.from({ length: 200 }, (_, at) => `f${at + 100}`);

for (const read of ["HKEYS h", "EVAL_RO return(redis.call('HKEYS','h')) 0"]) {
  test.serial(`${read} ends under steady writes and expiry, and the sweep catches up`, async (t) => {
    const { call, runner, passSecond, node } = await startDriven();
    await sendLine(call, read);
    await sendLine(call, `HSET h ${FIELDS.join(" 0 ")} 0`);
    for (const [at, name] of FIELDS.entries()) await sendLine(call, `HPEXPIRE h ${1000 * (FIELDS.length - at) - 500} FIELDS 1 ${name}`);
    const [reading, writer] = [sendLine(call, read), clientOf(runner)];
    let seconds = 0;
    const [[names]] = await Promise.all([
      during(reading, (round) => round % 50 === 0 && seconds++ < 70 && passSecond()),
      during(reading, (round) => writer("HSET", "h", "a", String(round))),
    ]);
    t.deepEqual(names, ["a", ...FIELDS.slice(0, Math.max(130, names.length - 1))]);
    passSecond();
    await writer("HDEL", "h", "a");
    t.deepEqual(await call("HLEN", "h"), [String(node.replica.store.collections.summaryOf("h")!.counts.hash)]);
  });
}

for (const way of ["pushes", "repairs"]) {
  test.serial(`a read ends with one state while ${way} bring members and remove them`, async (t) => {
    const [here, peer] = (await createDrivenCluster(["a", "b"])).nodes as [DrivenNode, DrivenNode];
    const call = clientOf(runnerOf(here));
    await call("SADD", "s", ...FIELDS);
    const change = async (round: number): Promise<void> => {
      const kind = round % 2 === 0 ? "set" : "remove";
      const changes = FIELDS.map((name) => ({ kind, name: Buffer.from(`${name}x`) }) as const);
      await peer.kv.apply([{ kind: "members", key: "s", collection: { type: "set", changes } }], { local: way === "repairs" });
      if (way === "repairs") await here.kv.repair("b");
    };
    const [found, rounds] = await during(call("SMISMEMBER", "s", ...NAMES.map((_, at) => `${FIELDS[at]}x`)), change);
    t.is(new Set(found).size, 1);
    t.true(...compared(rounds, ">", 1));
  });
}

test.serial("a command pauses by what it reads, not by what it returns", async (t) => {
  const { call } = await startDriven();
  const many = (word: string): string => `${word} `.repeat(100).trim();
  const setup = ["SADD one a b c d e f g h i j", "SADD other x", `RPUSH list ${many("1")}`];
  for (const line of setup) await sendLine(call, line);
  const costs = {
    [`SDIFF one ${many("other")}`]: 1000,
    [`SINTER ${many("one")}`]: 1000,
    [`ZDIFF 101 one ${many("other")}`]: 1000,
    [`ZINTERCARD 100 ${many("one")}`]: 1000,
    [`SORT_RO one ALPHA ${many("GET k*")}`]: 1000,
    [`SUNION ${many("none")}`]: 100,
    [`MGET ${many("none")}`]: 100,
    [`EXISTS ${many("none")}`]: 100,
    [`HTTL none FIELDS 100 ${many("f")}`]: 100,
    [`XREAD STREAMS ${many("none")} ${many("0")}`]: 100,
    "LPOS list 2": 100,
  };
  for (const [line, cost] of Object.entries(costs)) {
    const [, turns] = await during(sendLine(call, line), () => undefined);
    t.true(turns > cost / 3, `${line.slice(0, 20)}: ${turns} turns`);
  }
});
