/**
 * The worker thread that runs Lua, one job at a time. The engine is Redis's Lua 5.1 compiled to WebAssembly, with a fixed memory of 64 MiB and no access to
 * files or the network. The time limit is enforced from outside (lua-thread.ts).
 */
import { randomInt } from "node:crypto";
import { parentPort, receiveMessageOnPort, workerData } from "node:worker_threads";
import { load, type ReplyValue } from "lua-redis-wasm";
import { MESSAGE_BYTES_MAX, sizeOf, type Job, type RunJob, type Value, type WorkerData, type WorkerMessage } from "./messages.ts";
import { PRELUDE } from "./prelude.ts";
import { toCode } from "./source.ts";
import { startStopwatch } from "./stopwatch.ts";

const { replies, signal } = workerData as WorkerData;

/** The engine's instruction limit cannot be switched off. This is its maximum, which takes longer than the time limit. */
const INSTRUCTIONS_MAX = 0xffff_ffff;

const CHECK_SYNTAX = `local _, problem = loadstring(ARGV[1], "@user_script") return problem`;

/** Loaded under a name of its own, so that errors do not blame the script for the prelude's lines. */
const RUN_PRELUDE = `return assert(loadstring(table.remove(ARGV), "=builtin"))()`;

// The engine prints "Aborted(OOM)" before it throws. The client gets an error reply, so keep this out of the node's log.
console.error = () => undefined; // oxlint-disable-line no-console

const engine = (await load({ profile: "redis-7.0", limits: { maxFuel: INSTRUCTIONS_MAX } })).create({
  redisCall: call,
  redisPcall: call,
  log: () => undefined,
});

let stopwatch = startStopwatch();

parentPort!.on("message", (job: Job) => {
  stopwatch = startStopwatch();
  try {
    send(job.kind === "compile" ? { kind: "done", value: compile(job.source) } : run(job));
  } catch (error) {
    const isMemory = String(error).includes("OOM");
    send({ kind: "aborted", reason: isMemory ? "the script needs more than 64 MiB of memory" : "the script overflowed the stack" });
  }
});
send({ kind: "ready" });

function send(message: WorkerMessage): void {
  Atomics.store(signal, 0, 0);
  parentPort!.postMessage({ ...message, usedMs: stopwatch() });
}

function compile(source: string): Value {
  const failure = (problem: string): Value => ({ err: `ERR Error compiling script (new function): ${problem}` });
  const problem = engine.evalWithArgs(CHECK_SYNTAX, [], [bytesOf(source)]);
  if (Buffer.isBuffer(problem)) return failure(problem.toString("latin1"));
  try {
    return toCode(source);
  } catch (error) {
    return failure(String(error));
  }
}

function run({ code, keys, args }: RunJob): WorkerMessage {
  const result = fromEngine(
    engine.evalWithArgs(RUN_PRELUDE, keys.map(bytesOf), [...args, code, `${randomInt(2 ** 31)}`, PRELUDE].map(bytesOf)),
  );
  if (typeof result === "string") return { kind: "aborted", reason: result };
  if (sizeOf(result) > 2 * MESSAGE_BYTES_MAX) return { kind: "aborted", reason: "the script's error message is too long" };
  return { kind: "done", value: Array.isArray(result) ? (result as readonly Value[])[0]! : result };
}

/** Blocks until the main thread has run the command. */
function call(command: Buffer[]): ReplyValue {
  const words = command.map((word) => word.toString("latin1"));
  if (sizeOf(words) > MESSAGE_BYTES_MAX) return toEngine({ err: `ERR a command in a script is limited to ${MESSAGE_BYTES_MAX} bytes` });
  send({ kind: "call", words });
  // A notification for the previous call can arrive late.
  while (Atomics.load(signal, 0) === 0) Atomics.wait(signal, 0, 0);
  stopwatch = startStopwatch();
  return toEngine(receiveMessageOnPort(replies)!.message as Value);
}

function toEngine(value: Value): ReplyValue {
  if (typeof value === "string") return bytesOf(value);
  // The largest 64-bit integers round up to 2^63, which the engine cannot take.
  if (value === 2 ** 63) return 2n ** 63n - 1n;
  if (typeof value !== "object" || value === null) return value;
  if ("ok" in value) return { ok: bytesOf(value.ok) };
  return "err" in value ? { err: bytesOf(value.err) } : value.map(toEngine);
}

function fromEngine(value: ReplyValue): Value {
  if (value === null) return null;
  // Exact for a bigint too: it was a Lua number.
  if (typeof value !== "object") return Number(value);
  if (Buffer.isBuffer(value)) return value.toString("latin1");
  if (Array.isArray(value)) return value.map(fromEngine);
  if ("ok" in value) return { ok: value.ok.toString("latin1") };
  if (!("err" in value)) return null;
  const { code, err, meta } = value;
  if (meta?.kind === "global-read") return { err: `ERR Script attempted to access nonexistent global variable '${meta.name}'` };
  return { err: (code === undefined ? "" : `${code.toString("latin1")} `) + err.toString("latin1") };
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, "latin1");
}
