/** No script can stall or exhaust a node, whatever its token. The nodes run in this process, so a blocked node would block the test. */
import { execFile } from "node:child_process";
import { hash } from "node:crypto";
import { symlink, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { setTimeout } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { build } from "esbuild";
import type { CommandContext } from "../../../../lib/api/commands/command.ts";
import { COMMANDS } from "../../../../lib/api/commands/commands.ts";
import { Status } from "../../../../lib/api/commands/reply.ts";
import { createCommandRunner } from "../../../../lib/api/commands/runner.ts";
import { Scripts } from "../../../../lib/api/commands/scripting/scripts.ts";
import { runAtomically } from "../../../../lib/api/commands/transactions/atomic.ts";
import { nextTurn } from "../../../../lib/runtime/turns.ts";
import { Policies } from "../../../../lib/core/policy/names.ts";
import type { LocalKv } from "../../../../lib/core/interface/operation.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile, WRITE_TOKEN } from "../../../support/secrets.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { connectResp, itemsOf, type Resp } from "../../redis/resp-client.ts";

/** So that a slow machine cannot reach the time limit before the limit under test. */
async function storeWithoutTimeLimit(t: ExecutionContext): Promise<CommandContext> {
  const { kv } = await startTestNode(t);
  const { store } = createCommandRunner({ kv: kv as LocalKv, policies: new Policies([]), nowMs: Date.now, toPeers: () => undefined });
  return { ...store, scripts: new Scripts(store.values.kv, 3_600_000) };
}

/** Returns the start of each reply or error as text. */
function runnerOn(store: CommandContext): (name: string, ...words: string[]) => Promise<string> {
  return async (name, ...words) => {
    const given = words.map((word) => Buffer.from(word));
    try {
      const reply = await COMMANDS.get(name)!.run(store, given);
      return reply instanceof Status ? reply.text : (reply as Buffer | number).toString().slice(0, 200);
    } catch (error) {
      return (error as Error).message;
    }
  };
}

const BACKTRACKING = "return ('a'):rep(200):find(('a*'):rep(30) .. 'b')";

/** It computes between its calls. Waiting for the node does not count as running, so on a busy machine it would meet the other limit. */
const READING = "while true do pcall(function() while true do redis.call('GET', KEYS[1]) for i = 1, 3e5 do end end end) end";

test.serial("a reader's runaway script ends at the time limit, while the node responds and others write its keys", async (t) => {
  const { url, port } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const [reader, writer] = [await connectResp(t, port), await connectResp(t, port)];
  await Promise.all([reader("AUTH", READ_TOKEN), writer("AUTH", WRITE_TOKEN)]);
  const increment = (): Promise<Resp> => writer("EVAL", "return redis.call('INCR', KEYS[1])", "1", "hot");
  await Promise.all([increment(), reader("EVAL_RO", "return 1", "0")]);

  for (const script of [BACKTRACKING, READING]) {
    // In a transaction, because that is how a reader could queue on a key.
    for (const words of [["MULTI"], ["EVAL_RO", script, "1", "hot"], ["EVAL_RO", "return 1", "0"]]) await reader(...words);
    const running = reader("EXEC");
    const others = (async () => {
      t.is((await fetch(`${url}/livez`)).status, 200);
      t.regex((await increment()) as string, /^:/);
      return "others were served first";
    })();
    t.is(await Promise.race([running, others]), "others were served first");
    const timedOut = "-ERR the script ran for more than 5 seconds; it has written nothing";
    t.deepEqual(itemsOf(await running), [timedOut, timedOut]);
  }
  t.is(await reader("EVAL_RO", "return 1", "0"), ":1");
});

test.serial("the time limit does not count the time in which a script waits for the node", async (t) => {
  const store = await storeWithoutTimeLimit(t);
  const limitMs = 300;
  const run = runnerOn({ ...store, scripts: new Scripts(store.values.kv, limitMs) });
  t.is(await run("EVAL", "return 1", "0"), "1");
  // Holds the main thread without using the CPU, as a starved machine does.
  const freeze = (): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, limitMs);
  let freezes = 0;
  store.nodeCommands.set("FREEZE", { ...COMMANDS.get("TIME")!, run: async () => (await setTimeout(1), freeze(), ++freezes) });
  t.is(await run("EVAL", "for i = 1, 3 do redis.call('FREEZE') end return redis.call('INCR', 'n')", "0"), "1");
  t.is(freezes, 3);
  t.regex(await run("EVAL", "while true do end", "0"), /^ERR the script ran for more than/);
});

test.serial("on a starved machine, scripts share one worker and one compilation, and long ones share two workers", async (t) => {
  const store = await storeWithoutTimeLimit(t);
  const counts = { workers: 0, compilations: 0 };
  const onWorker = (): void => void counts.workers++;
  process.on("worker", onWorker);
  t.teardown(() => void process.off("worker", onWorker));
  const { rw } = store.scripts.threads;
  const runJob = rw.run.bind(rw);
  rw.run = (job, ...rest) => ((counts.compilations += Number(job[0] === "compile")), runJob(job, ...rest));
  store.nodeCommands.set("STARVE", { ...COMMANDS.get("TIME")!, run: () => setTimeout(400, 1) });
  const runAtOnce = (script: string) =>
    Promise.all(["a", "b", "c", "d"].map((key) => runnerOn({ ...store, groups: store.groups.forClient() })("EVAL", script, "1", key)));
  await runAtOnce("return redis.call('STARVE')");
  t.deepEqual(counts, { workers: 1, compilations: 1 });
  for (let round = 0; round < 2; round++) await runAtOnce("for i = 1, 6e7 do end return 1");
  t.true(counts.workers <= 2, `${counts.workers} workers`);
});

test.serial("SCRIPT KILL stops a script inside a library call, and its writes are dropped", async (t) => {
  const run = runnerOn(await storeWithoutTimeLimit(t));
  const sha1 = await run("SCRIPT", "LOAD", `redis.call('SET', 'k', 'v') ${BACKTRACKING}`);
  const running = run("EVALSHA", sha1, "0");
  await until("the script is killed", async () => (await run("SCRIPT", "KILL")) === "OK");
  t.regex(await running, /^ERR Script killed by user/);
  t.is(await run("EVAL", "return redis.call('EXISTS', 'k')", "0"), "0");
});

test.serial("scripts on other keys pass a long one, and SCRIPT KILL still stops that one", async (t) => {
  const run = runnerOn(await storeWithoutTimeLimit(t));
  const [endless, quick] = [
    await run("SCRIPT", "LOAD", "while true do end"),
    await run("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])"),
  ];
  const running = run("EVALSHA", endless, "1", "a");
  await nextTurn();
  for (const count of ["1", "2"]) t.is(await run("EVALSHA", quick, "1", "b"), count);
  t.is(await run("SCRIPT", "KILL"), "OK");
  t.regex(await running, /^ERR Script killed by user/);
  t.is(await run("EVALSHA", quick, "1", "a"), "1");
});

test.serial("deleting stored keys earns time, and keys that do not exist count towards no limit", async (t) => {
  const store = await storeWithoutTimeLimit(t);
  const run = runnerOn(store);
  await run("MSET", "a", "1", "b", "2");
  await runAtomically(store, async (draft) => {
    await runnerOn(draft)("EVAL", "for i = 1, 3 do redis.call('MSET', 'a', 1, 'new', 1) redis.call('DEL', 'b', 'new', 'absent') end", "0");
    t.is(store.scripts.budgetFor(draft.values).earnedMs, 0.5);
    return null;
  });
  const script =
    "for i = 1, 110 do local keys = {} for j = 1, 1000 do keys[j] = i .. ':' .. j end redis.call('DEL', 'a', unpack(keys)) end return 1";
  t.deepEqual([await run("EVAL", script, "0"), await run("DBSIZE")], ["1", "0"]);
});

test.serial("pipelined scripts run in order and share commits, and one that is aborted loses only its own writes", async (t) => {
  const node = await startTestNode(t);
  const send = await connectResp(t, node.port);
  const script = "redis.call('RPUSH', KEYS[1], ARGV[1]) local t = {} t[1] = ARGV[1] == '7' and t return ARGV[1] == '7' and t or ARGV[1]";
  const numbers = Array.from({ length: 100 }, (_, n) => String(n));
  let commits = 0;
  node.kv.watch("order", () => commits++);
  const replies = await Promise.all(
    numbers.map((n) => send(...(n === "0" ? ["EVAL", script] : ["EVALSHA", hash("sha1", script)]), "1", "order", n)),
  );
  t.regex(replies.splice(7, 1)[0] as string, /nests more than 32 tables; it has written nothing/);
  const expected = numbers.toSpliced(7, 1).map((n) => `$${n}`);
  t.deepEqual([replies, itemsOf(await send("LRANGE", "order", "0", "-1"))], [expected, expected]);
  t.true(commits < 50, `${commits} commits`);
});

test.serial("a script leaves nothing to the next one, and batches of 7,000 arguments and long replies pass", async (t) => {
  const send = await connectResp(t, (await startTestNode(t)).port);
  await send("EVAL", "redis.call, struct.pack, KEYS.x, ARGV[3] = nil, nil, 1, 1 setmetatable(ARGV, {__index = {7}})", "1", "k", "a", "b");
  t.is(await send("EVAL", "return #redis.call('ECHO', struct.pack('B', 1)) .. tostring(next(KEYS)) .. tostring(ARGV[1])", "0"), "$1nilnil");
  const batch =
    "local t = {} for i = 1, 7000 do t[i] = i end redis.call('RPUSH', 'l', unpack(t)) return {redis.call('LRANGE', 'l', 0, -1), 1}";
  const [list, last] = itemsOf(await send("EVAL", batch, "0"));
  t.deepEqual([itemsOf(list!).length, itemsOf(list!).at(-1), last], [7_000, "$7000", ":1"]);
});

test.serial("as in Valkey, `server` is another name for `redis`, and a rank must have a negative", async (t) => {
  const send = await connectResp(t, (await startTestNode(t)).port);
  t.is(await send("EVAL", "server.call('RPUSH', 'l', 'x') return server.call('LLEN', 'l')", "0"), ":1");
  t.regex((await send("LPOS", "l", "x", "RANK", "-9223372036854775808")) as string, /^-ERR value is out of range/);
});

const MEGABYTE = "local s = ('x'):rep(1e3):rep(1e3)";

test.serial("memory, stack, replies and writes are bounded, and a script that exceeds a bound writes nothing", async (t) => {
  const run = runnerOn(await storeWithoutTimeLimit(t));
  for (const [script, message] of [
    ["local s = 'x' while true do pcall(function() s = s .. s end) end", /more than 64 MiB of memory/],
    ["return #('x'):rep(1e3):rep(1e6)", /more than 64 MiB of memory/],
    ["return ('a'):rep(3e5):find(('a?'):rep(3e5))", /overflowed the stack/],
    ["local t = {} t[1] = t return t", /nests more than 32 tables/],
    ["local t = {} for i = 1, 30 do t = {t, t} end return t", /reply is larger than/],
    [`${MEGABYTE} while true do redis.pcall('PUBLISH', 'c', s) end`, /writes and reply are larger than/],
    [`${MEGABYTE} redis.call('SET', 's', s) for i = 1, 1e9 do redis.pcall('COPY', 's', i) end`, /is limited to \d+ bytes of (new )?values/],
  ] as const) {
    t.regex(await run("EVAL", `redis.call('SET', 'k', 'v') ${script}`, "0"), message, script);
    t.is(await run("DBSIZE"), "0", script);
  }
});

test.serial("a reader cannot multiply a large value, leave garbage for the next script, or fill the script cache", async (t) => {
  const store = await storeWithoutTimeLimit(t);
  const run = runnerOn(store);
  await run("SET", "large", "x".repeat(1e6));
  const many = "local keys = {} for i = 1, tonumber(ARGV[1]) do keys[i] = 'large' end return redis.call('MGET', unpack(keys))";
  t.regex(await run("EVAL_RO", many, "0", "20"), /^ERR a reply to a script is limited to \d+ bytes/);
  t.regex(await run("EVAL_RO", many, "0", "500"), /^ERR one request can read or return at most \d+ bytes/);

  await runAtomically(store, async (draft) => {
    const replies: string[] = [];
    for (let i = 0; i < 4; i++) replies.push(await runnerOn(draft)("EVAL_RO", "return redis.call('GET', 'large'):rep(9)", "0"));
    t.deepEqual(
      replies.map((reply) => reply.slice(0, 3)),
      ["xxx", "xxx", "xxx", "ERR"],
      "the scripts of a transaction share one budget",
    );
    return null;
  });

  const greedy = `${MEGABYTE} local t = {} for i = 1, 35 do t[i] = s .. i end collectgarbage('stop') string.rep = nil return #t`;
  for (let i = 0; i < 3; i++) t.is(await run("EVAL_RO", greedy, "0"), "35");
  t.is(await run("EVAL_RO", "return string.rep('a', 2)", "0"), "aa");

  const scripts = Array.from({ length: 35 }, (_, i) => `return ${i} --${"x".repeat(1e6)}`);
  for (const script of scripts) await run("EVAL_RO", script, "0");
  t.is(await run("SCRIPT", "EXISTS", hash("sha1", scripts[0]!)), "0");
  t.is(await run("SCRIPT", "EXISTS", hash("sha1", scripts.at(-1)!)), "1");
});

test.serial("from the sources and compiled, the worker keeps a program alive while a script runs, and no longer", async (t) => {
  const [sources, compiled] = [resolve("lib/api/commands/scripting"), await temporaryFolder(t)];
  const entryPoints = ["lua-thread.ts", "worker.ts"].map((name) => join(sources, name));
  await build({ entryPoints, outdir: compiled, bundle: true, packages: "external", platform: "node", format: "esm" });
  await writeFile(join(compiled, "package.json"), '{"type":"module"}');
  await symlink(resolve("node_modules"), join(compiled, "node_modules"), "junction");

  for (const file of [join(sources, "lua-thread.ts"), join(compiled, "lua-thread.js")]) {
    const program = `
      import { LuaThread } from ${JSON.stringify(pathToFileURL(file))};
      const thread = new LuaThread();
      for (let i = 0; i < 2; i++) console.log(String(await thread.run(["run", "id", [], []], "return 6 * 7", { timeMs: 50_000, earnedMs: 0, bytes: 0 })));`;
    // Shorter than the time after which an idle worker is stopped.
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program], {
      timeout: 55_000,
    });
    t.is(stdout, "42\n42\n", file);
  }
});
