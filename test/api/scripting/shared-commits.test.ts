/** Commands share a commit, but no failure: what each returns, and what peers see of it, is the same as if it had run alone. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { COMMANDS } from "../../../lib/api/commands/commands.ts";
import { toCommandError, type Reply } from "../../../lib/api/commands/reply.ts";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import type { Budget } from "../../../lib/api/commands/scripting/lua-thread.ts";
import { Scripts } from "../../../lib/api/commands/scripting/scripts.ts";
import { Transaction } from "../../../lib/api/commands/transactions/transaction.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import type { LocalKv } from "../../../lib/core/interface/operation.ts";
import { Policies } from "../../../lib/core/policy/names.ts";
import { Keyspace } from "../../../lib/core/routing/keyspace.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenCluster, createDrivenNode, flushMicrotasks } from "../../support/driven-nodes.ts";
import { longTest } from "../../support/long.ts";
import { holds } from "../../support/property.ts";
import { createMemoryNetwork } from "../../support/memory-network.ts";
import { related } from "../../support/explained.ts";

/** One command, or the commands of a MULTI. */
type Request = readonly (readonly string[])[];

const USERS = Array.from({ length: 40 }, (_, at) => `user${at}`);

const script = (text: string, keys: readonly string[], ...args: string[]): Request => [["EVAL", text, `${keys.length}`, ...keys, ...args]];

/** Only its reply depends on the time, so it also returns that. */
const limit = (user: string): Request =>
  script(
    `local count = redis.call('INCR', KEYS[1])
     if count == 1 then redis.call('EXPIRE', KEYS[1], 3600) end
     local time = redis.call('TIME')
     return {count, 'at ' .. time[1] * 1000 + time[2] / 1000}`,
    [user],
  );

const fillPair = (name: string, members: number): Request =>
  script(
    "local all = {} for i = 1, ARGV[1] do all[i] = i end for i = 1, 2 do redis.call('SADD', KEYS[i], unpack(all)) end",
    [`left ${name}`, `right ${name}`],
    `${members}`,
  );

const push = (list: string): Request => script("return redis.call('RPUSH', KEYS[1], 'pushed')", [list]);

const abort = (list: string): Request => script("redis.call('DEL', KEYS[1]) local t = {} t[1] = t return t", [list]);

/** All nodes share it, because a Lua worker is slow to start. */
let scripts: Scripts | undefined;

/** Two nodes. Each user's window ends a millisecond after that of the previous one. */
async function start(wrap = (kv: LocalKv): LocalKv => kv, keyspaceOf = (kv: LocalKv) => new Keyspace(kv)) {
  const [clock, network, state] = [createClock(), createMemoryNetwork(), { isFull: false, msPerCommit: 0, halves: [] as string[] }];
  const options = { peers: ["a", "b"], clock, network };
  const storage = Object.assign(createMemoryStorage(), { hasSpace: () => !state.isFull });
  const [own, peer] = [await createDrivenNode("a", { ...options, storage }), await createDrivenNode("b", options)];
  for (const { node } of [own, peer]) node.tick();
  await flushMicrotasks();
  const kv = wrap({ ...own.kv, apply: (...write) => (clock.advance(state.msPerCommit), own.kv.apply(...write)) });
  const nowMs = (): number => clock.now().wallMs;
  const deps = { kv, keyspace: keyspaceOf(kv), reserve: own.node.reservations.reserve, policies: new Policies([]), nowMs };
  const { store: plain } = createCommandRunner({ ...deps, toPeers: () => undefined });
  const ownStore = { ...plain, scripts: (scripts ??= plain.scripts) };
  const sizeAtPeer = (key: string) => peer.kv.get(key)?.collection?.count;
  peer.kv.watch("left", ({ key }) => void (sizeAtPeer(key) === sizeAtPeer(key.replace("left", "right")) || state.halves.push(key)));

  const run = async (request: Request, store = ownStore): Promise<Reply> => {
    const queue = request.map(([name, ...words]) => [COMMANDS.get(name!)!, words.map((word) => Buffer.from(word))] as const);
    if (queue.length === 1) return queue[0]![0].run(store, queue[0]![1]);
    const transaction = new Transaction(store);
    transaction.begin();
    for (const [command, args] of queue) transaction.queue(command, args);
    return transaction.execute();
  };
  const answer = (reply: Promise<Reply>): Promise<string> => reply.then(textOf, (error: Error) => (toCommandError(error) ?? error).message);
  const send = (request: Request) => answer(run(request));
  const sendFromNewClient = (request: Request) => answer(run(request, { ...ownStore, groups: ownStore.groups.forClient() }));
  for (const [at, user] of USERS.entries()) await send([["SET", user, "5", "PX", `${at + 1}`]]);
  await send([["RPUSH", "a", "1", "2", "3"]]);
  return { send, sendFromNewClient, state, clock, store: ownStore, own, peer };
}

function textOf(reply: Reply): string {
  if (reply instanceof Uint8Array) return Buffer.from(reply).toString();
  return Array.isArray(reply) ? reply.map(textOf).join() : reply instanceof Error ? reply.message : JSON.stringify(reply);
}

/** Pipelines the requests while windows end, and then repeats them one by one on other nodes, each at the time at which it has run. */
async function compare(requests: readonly Request[], isFull: boolean): Promise<string[]> {
  const [shared, alone] = [await start(), await start()];
  Object.assign(shared.state, { isFull, msPerCommit: 1 });
  alone.state.isFull = isFull;
  const replies = await Promise.all(requests.map(shared.send));
  const advanceTo = (ms: number) => alone.clock.advance(ms - alone.clock.now().wallMs);
  for (const [at, request] of requests.entries()) {
    const time = /at (\d+)/.exec(replies[at]!);
    if (time !== null) advanceTo(Number(time[1]));
    assert.equal(replies[at], await alone.send(request), `request ${at}`);
  }
  advanceTo(shared.clock.now().wallMs);
  const reads = [["MGET", ...USERS], ...["a", "b"].map((list) => ["LRANGE", list, "0", "-1"])];
  assert.equal(await shared.send(reads), await alone.send(reads));
  await flushMicrotasks();
  assert.deepEqual(shared.state.halves, []);
  assert.equal(shared.peer.kv.hash(), shared.own.kv.hash());
  return replies;
}

const anyList = fc.constantFrom("a", "b");

/** Each gets its position, for keys of its own. */
const anyRequest = fc.oneof<fc.WeightedArbitrary<(at: number) => Request>[]>(
  { weight: 40, arbitrary: fc.constantFrom(...USERS).map((user) => () => limit(user)) },
  { weight: 10, arbitrary: anyList.map((list) => () => push(list)) },
  { weight: 10, arbitrary: anyList.map((list) => () => [["LPOP", list]]) },
  { weight: 5, arbitrary: anyList.map((list) => () => [["RPOPLPUSH", list, list === "a" ? "b" : "a"]]) },
  { weight: 5, arbitrary: anyList.map((list) => (at) => ["LLEN", `LPUSH ${at}`].map((line) => line.split(" ").toSpliced(1, 0, list))) },
  { weight: 3, arbitrary: anyList.map((list) => () => script("redis.call('LPOP', KEYS[1]) error('after a write')", [list])) },
  { weight: 3, arbitrary: fc.constantFrom(20, 1_000, 3_000).map((members) => (at) => fillPair(`${at}`, members)) },
  { weight: 1, arbitrary: anyList.map((list) => () => abort(list)) },
);

longTest("random scripts, transactions and pops give the same replies and data in shared commits as alone", async (t) => {
  const property = fc.asyncProperty(fc.array(anyRequest, { minLength: 20, maxLength: 60 }), fc.boolean(), async (makers, isFull) => {
    const requests = makers.map((make, at) => make(at));
    await compare(requests, isFull);
  });
  await holds(t, property, { numRuns: 20, endOnFailure: true });
});

test.serial("keys that expire during a commit make no other script fail", async (t) => {
  t.notRegex((await compare(USERS.map(limit), false)).join(), /BUSY/);
});

test.serial("on a full disk, pops succeed beside pushes, and do not pay for them", async (t) => {
  const replies = await compare([push("a"), [["LPOP", "a"]], push("b"), [["LPOP", "b"]], [["LPOP", "a"]]], true);
  t.deepEqual(
    replies.map((reply) => reply.split(" ")[0]),
    ["MISCONF", "1", "MISCONF", "null", "2"],
  );
});

longTest("a peer shows no half of scripts that together exceed a push", async (t) => {
  const small = Array.from({ length: 100 }, (_, at) => fillPair(`${at}`, 15));
  await t.notThrowsAsync(compare([...small, fillPair("large", 3_000), fillPair("larger", 4_000)], false));
});

test.serial("quick scripts of different clients share a commit, whatever their keys, and keep their order on each key", async (t) => {
  let commits = 0;
  const { sendFromNewClient, store } = await start((kv) => ({ ...kv, apply: (...write) => (commits++, kv.apply(...write)) }));
  const text = push("a")[0]![1]!;
  const known = await store.scripts.load(Buffer.from(text), store.scripts.threads.rw, store.scripts.budgetFor(store.values));
  const commitsOf = async (isQuick: boolean, requests: readonly Request[]) => {
    [known.isQuick, commits] = [isQuick, 0];
    return [await Promise.all(requests.map(sendFromNewClient)), commits];
  };
  t.deepEqual(await commitsOf(true, ["x", "y", "x", "z"].map(push)), [["1", "1", "2", "1"], 1]);
  t.deepEqual(await commitsOf(false, ["x", "y", "z"].map(push)), [["3", "2", "2"], 3]);
  t.deepEqual(await commitsOf(true, [push("new"), [["LPOP", "new"]], push("new")]), [["1", "pushed", "1"], 2]);
});

test.serial("a backlog that exceeds a push is cut between two writes", async (t) => {
  const [own, peer] = (await createDrivenCluster(["a", "b"], { pushEntriesMax: 5 })).nodes;
  const counts = new Set<number>();
  peer!.kv.watch("", () => counts.add(peer!.kv.status().keys));
  const write = (at: number) => own!.kv.write(["x", "y", "z"].map((name) => ({ key: name + at, value: Buffer.from("1") })));
  await Promise.all([1, 2, 3, 4].map(write));
  await flushMicrotasks();
  t.deepEqual(
    [...counts].filter((count) => count % 3 !== 0),
    [],
  );
  t.true(...related(counts, "has", 12));
});

test.serial("a script is charged only for its last run, and runs at most twice beside scripts that are aborted", async (t) => {
  const { send, store } = await start();
  const budgets: Budget[] = [];
  const budgetFor = (): Budget => budgets[budgets.push({ timeMs: 5_000, earnedMs: 0, bytes: 1e6 }) - 1]!;
  store.scripts = Object.assign(new Scripts(store.values.kv), { budgetFor });
  let runs = 0;
  // As if the first script had run for three of its five seconds.
  store.nodeCommands.set("SPEND", { ...COMMANDS.get("TIME")!, run: () => ((budgets[0]!.timeMs -= 3_000), ++runs) });
  const slow = script("local left = redis.call('SPEND') return redis.call('RPUSH', KEYS[1], 'slow')", ["a"]);
  const [reply] = await Promise.all([slow, abort("a"), abort("a")].map(send));
  t.deepEqual([reply, runs], ["4", 2]);
});

test.serial("when a command's key has moved, the later commands of its client do not overtake it", async (t) => {
  let hasMoved = false;
  const get = (kv: LocalKv, key: string) => {
    if (hasMoved && key === "b") throw new ConcordError("elsewhere", "moved");
    return kv.get(key);
  };
  const { send } = await start(
    (kv) => ({ ...kv, get: (key) => get(kv, key) }),
    (kv) => Object.assign(new Keyspace(kv), { isLocal: (key: string) => key !== "b" }),
  );
  hasMoved = true;
  const replies = await Promise.all(["a", "b", "a"].map((list) => send([["LPOP", list]])));
  t.is(replies[0], "1");
  t.is(replies[2], replies[1]);
  t.is(await send([["LLEN", "a"]]), "2");
});
