/** Runs one program on a node and on a real redis-server, and finds the replies that differ. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { isDeepStrictEqual, promisify } from "node:util";
import type { ExecutionContext } from "ava";
import { freePort } from "../../support/ports.ts";
import { needTool } from "../../torture/tools.ts";
import { KEYS, TIME_STEP_S, type Step, type Words } from "./random-commands.ts";
import { itemsOf, type Resp, type Send } from "./resp-client.ts";

export interface Mismatch {
  readonly words: Words;
  readonly redis: Resp;
  readonly node: Resp;
  /** The commands before it, with the replies of Redis. */
  readonly earlier: readonly Exchange[];
}

/** Returns its port. */
export async function startRedisServer(t: ExecutionContext, first: readonly string[] = []): Promise<number> {
  needTool("redis-server");
  const port = await freePort();
  const flags = ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dbfilename", `unused-${process.pid}.rdb`];
  const child = spawn("redis-server", [...first, ...flags], { cwd: tmpdir(), stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  t.teardown(async () => void (await (child.kill() && exited)));
  let log = "";
  await new Promise<void>((resolve, reject) => {
    child.stdout.on("data", (text: Buffer) => /Ready to accept connections|\+monitor/.test((log += String(text))) && resolve());
    exited.then(() => reject(new Error(`redis-server has ended: ${log}`)), reject);
  });
  return port;
}

/** Runs `redis-cli --pipe`. Rejects if a command fails. */
export async function pipeInto(port: number, commands: Buffer): Promise<void> {
  needTool("redis-server");
  const running = promisify(execFile)("redis-cli", ["-p", String(port), "--pipe"]);
  running.child.stdin!.end(commands);
  await running;
}

/** In ARGV, each command is preceded by its word count. */
const RUN_ALL = `
  local replies, at = {}, 1
  while at <= #ARGV do
    local count = tonumber(ARGV[at])
    replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + count))
    at = at + count + 1
  end
  return replies`;

/** Reads all state, to catch a wrong write that the program itself did not read back. */
const READ_BACK: Step = {
  kind: "plain",
  commands: [
    ...KEYS.flatMap((key) => ["TYPE", "TTL", "GET", "HGETALL", "SMEMBERS"].map((name) => [name, key])),
    ...["l", "m"].map((key) => ["LRANGE", key, "0", "-1"]),
    ...["z", "y"].map((key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"]),
    ...["x", "y"].map((key) => ["XINFO", "STREAM", key, "FULL", "COUNT", "0"]),
    ...["15", "1", "0"].flatMap((database) => [["SELECT", database], ["KEYS", "*"], ["DBSIZE"]]),
  ],
};

type Exchange = readonly [words: Words, reply: Resp];

/** Empties the database and sends the program as one pipeline. Returns every reply in order, with those inside EXEC and EVAL one by one. */
export async function runProgram(send: Send, program: readonly Step[]): Promise<Exchange[]> {
  const answers: Promise<Exchange[]>[] = [];
  const run = (words: Words): void => void answers.push(send(...words).then((reply) => [[words, reply]]));
  const runBatch = (words: Words, inside: readonly Words[]): void => {
    const unpack = (reply: Resp): Exchange[] => [
      [words.slice(0, 1), typeof reply === "string" ? reply : `${reply.type}${reply.items.length}`],
      ...itemsOf(reply).map((item, i) => [inside[i]!, item] as const),
    ];
    answers.push(send(...words).then(unpack));
  };
  run(["SELECT", "0"]);
  run(["FLUSHALL"]);
  for (const step of [...program, READ_BACK]) {
    const { commands } = step;
    if (step.kind === "multi") {
      const before = step.watch === undefined ? [] : [["WATCH", step.watch], commands[0]!];
      const queued = step.watch === undefined ? commands : commands.slice(1);
      for (const words of [...before, ["MULTI"], ...queued]) run(words);
      runBatch(["EXEC"], queued);
    } else if (step.kind === "script") {
      runBatch(["EVAL", RUN_ALL, "0", ...commands.flatMap((words) => [String(words.length), ...words])], commands);
    } else for (const words of commands) run(words);
  }
  return (await Promise.all(answers)).flat();
}

/** In program order. Mismatches after the first one that changes the state or the shape of a batch are meaningless. */
export async function findMismatches(redis: Send, node: Send, program: readonly Step[]): Promise<Mismatch[]> {
  const [expected, actual] = await Promise.all([runProgram(redis, program), runProgram(node, program)]);
  return expected.flatMap(([words, reply], i) => {
    const other = actual[i]?.[1] ?? "missing";
    return isSame(words[0]!, reply, other) ? [] : [{ words, redis: reply, node: other, earlier: expected.slice(0, i) }];
  });
}

export function isSame(name: string, redis: Resp, node: Resp): boolean {
  const isTime = (reply: Resp): reply is string => typeof reply === "string" && /^:\d/.test(reply);
  if ((name === "TTL" || name === "EXPIRETIME") && isTime(redis) && isTime(node))
    return Math.abs(Number(redis.slice(1)) - Number(node.slice(1))) < TIME_STEP_S / 2;
  if (name === "XINFO" || name === "XPENDING") [redis, node] = [withoutClock(name, redis), withoutClock(name, node)];
  return isDeepStrictEqual(normalize(name, redis), normalize(name, node));
}

const HOUR_MS = 3_600_000;

/** Rounds the times in a reply about groups to hours before now. Leaves out the fields that are newer than Redis 7.0. */
function withoutClock(name: string, reply: Resp): Resp {
  if (typeof reply === "string") return reply;
  const { type, items } = reply;
  const isNewer = (item: Resp | undefined): boolean => item === "$inactive" || item === "$active-time";
  const isPendingRow = /^\$\d+-\d+$/.test(typeof items[0] === "string" ? items[0] : "") && items.length > 2;
  const rounded = items.map((item, at): Resp => {
    if (typeof item !== "string") return withoutClock(name, item);
    const isIdle = items[at - 1] === "$idle" || (name === "XPENDING" && isPendingRow && at === 2);
    const isTime = items[at - 1] === "$seen-time" || (name === "XINFO" && isPendingRow && at === items.length - 2);
    const ms = Number(item.slice(1));
    return isIdle || isTime ? `${Math.min(9, Math.round(Math.abs(isIdle ? ms : Date.now() - ms) / HOUR_MS))} h` : item;
  });
  return { type, items: rounded.filter((_, at) => !isNewer(items[at]) && !isNewer(items[at - 1])) };
}

const UNORDERED = /^(?:KEYS|HKEYS|HVALS|HRANDFIELD|SPOP|SRANDMEMBER|ZRANDMEMBER|SMEMBERS|SUNION|SINTER|SDIFF|SSCAN)$/;
const UNORDERED_PAIRS = /^(?:HGETALL|HSCAN|ZSCAN)$/;

const MEMORY_SIZES = new Set<Resp | undefined>(["$radix-tree-keys", "$radix-tree-nodes"]);

/** Removes what Redis itself leaves unspecified: the order within a collection, and the layout of a stream in memory. */
function normalize(name: string, reply: Resp): unknown {
  if (typeof reply === "string") return reply;
  const { type } = reply;
  const items = reply.items.filter((_, at) => name !== "XINFO" || !MEMORY_SIZES.has(reply.items[at - 1]));
  if (items.some((item) => typeof item !== "string")) return { type, items: items.map((item) => normalize(name, item)) };
  const texts = items as readonly string[];
  if (UNORDERED_PAIRS.test(name)) return { type, items: texts.flatMap((text, i) => (i % 2 === 0 ? `${text} ${texts[i + 1]}` : [])).sort() };
  return UNORDERED.test(name) ? { type, items: texts.toSorted() } : { type, items };
}
