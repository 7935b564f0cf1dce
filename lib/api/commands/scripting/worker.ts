/**
 * The worker thread that runs Lua, one job at a time. The engine is Redis's Lua 5.1 compiled to WebAssembly, with a fixed memory of 64 MiB and no access to
 * files or the network. The time limit is enforced from outside (lua-thread.ts).
 */
import { randomInt, randomUUID } from "node:crypto";
import { workerData } from "node:worker_threads";
import { load, type ReplyValue } from "lua-redis-wasm";
import { Mailbox, MAILBOX_BYTES, MAIN } from "./mailbox.ts";
import { MESSAGE_BYTES_MAX, sizeOf, type Job, type Value, type Words, type WorkerMessage } from "./messages.ts";
import { PRELUDE } from "./prelude.ts";
import { toCode } from "./source.ts";
import { startStopwatch } from "./stopwatch.ts";

const mailbox = new Mailbox(workerData as SharedArrayBuffer);

/** The engine's instruction limit cannot be switched off. This is its maximum, which takes longer than the time limit. */
const INSTRUCTIONS_MAX = 0xffff_ffff;

/** One call of the engine is a session. It ends between two jobs, before they have used up its instructions or filled its memory. */
const SESSION_MS_MAX = 2_000;
const SESSION_CODE_BYTES_MAX = 1024 * 1024;

/** Beyond this size, a command is awaited even if the script ignores its reply. */
const UNSENT_BYTES_MAX = 64 * 1024;

const SECRET = randomUUID();

const CHECK_SYNTAX = `local _, problem = loadstring(ARGV[1], "@user_script") return problem`;

/** Loaded under a name of its own, so that errors do not blame the script for the prelude's lines. */
const RUN_PRELUDE = `return assert(loadstring(table.remove(ARGV), "=builtin"))()`;

// The engine prints "Aborted(OOM)" before it throws. The client gets an error reply, so keep this out of the node's log.
console.error = () => undefined; // oxlint-disable-line no-console

const engine = (await load({ profile: "redis-7.0", limits: { maxFuel: INSTRUCTIONS_MAX } })).create({
  redisCall: queue,
  redisPcall: call,
  log: () => undefined,
});

/** Builds a script's reply from the words that the prelude sends. */
class ReplyBuilder {
  readonly #open: Value[][] = [[]];

  add(words: readonly string[]): void {
    for (let at = 0; at < words.length; at += 2) {
      const tag = words[at]!;
      const text = words[at + 1]!;
      if (tag === "open") this.#open.push([]);
      else {
        const value = tag === "close" ? this.#open.pop()! : scalarOf(tag, text);
        this.#open.at(-1)!.push(value);
      }
    }
  }

  take(): Value {
    return this.#open[0]!.pop()!;
  }
}

function scalarOf(tag: string, text: string): Value {
  if (tag === "string") return text;
  if (tag === "ok") return { ok: text };
  if (tag === "err") return { err: text };
  return tag === "number" ? Number(text) : null;
}

const reply = new ReplyBuilder();

/** The scripts that the running prelude has compiled, each with its number, and what that prelude has used. */
let session = newSession();
let stopwatch = startStopwatch();
/** The commands since the last message, and their size. */
let unsent: Words[] = [];
let unsentBytes = 0;
/** The first words of a command that has too many for one call. */
let leadingWords: Words = [];
/** The text that the current job checks the syntax of. */
let source = "";
/** The first is asked for when the prelude is compiled, which no script should pay for. */
let job: Job | undefined;

for (;;) {
  try {
    session = newSession();
    const ending = fromEngine(engine.evalWithArgs(RUN_PRELUDE, [], [SECRET, PRELUDE].map(bytesOf)));
    if (typeof ending === "string") exchange("aborted", ending);
    else if (sizeOf(ending) > 2 * MESSAGE_BYTES_MAX) exchange("aborted", "the script's error message is too long");
    else if (ending !== null) finish(ending);
  } catch (error) {
    const isMemory = String(error).includes("OOM");
    exchange("aborted", isMemory ? "the script needs more than 64 MiB of memory" : "the script overflowed the stack");
  }
}

function newSession() {
  return { ids: new Map<string, number>(), codeBytes: 0, usedMs: 0 };
}

/** Blocks until the main thread has answered: `done` with the next job, and any other message with what it asks for. */
function exchange(kind: WorkerMessage[0], value: Value = null): Value {
  const usedMs = stopwatch();
  session.usedMs += usedMs;
  mailbox.send(MAIN, [kind, usedMs, unsent, value] satisfies WorkerMessage);
  unsent = [];
  unsentBytes = 0;
  while (mailbox.turn === MAIN) mailbox.wait(MAIN, Infinity);
  stopwatch = startStopwatch();
  return mailbox.receive();
}

function finish(value: Value): void {
  job = exchange("done", job![0] === "compile" ? compiled(value) : value) as Job;
}

/** `problem`: the result of CHECK_SYNTAX. */
function compiled(problem: Value): Value {
  const failure = (text: string): Value => ({ err: `ERR Error compiling script (new function): ${text}` });
  if (typeof problem === "string") return failure(problem);
  try {
    const code = toCode(source);
    return code.length < MAILBOX_BYTES - MESSAGE_BYTES_MAX ? code : failure("the script is too long");
  } catch (error) {
    return failure(String(error));
  }
}

/** The arguments of the prelude's `run`; null to end the session. */
function nextJob(): Value {
  job ??= exchange("done") as Job;
  if (session.usedMs > SESSION_MS_MAX || session.codeBytes > SESSION_CODE_BYTES_MAX) return null;
  if (job[0] === "compile") source = exchange("text") as string;
  const [, name = "", keys = [], args = [source]] = job;
  const code = session.ids.has(name) ? "" : job[0] === "run" ? (exchange("text") as string) : CHECK_SYNTAX;
  if (code !== "") session.ids.set(name, session.ids.size + 1);
  session.codeBytes += code.length;
  return [session.ids.get(name)!, code, randomInt(2 ** 31), keys, args];
}

function call(command: Buffer[]): ReplyValue {
  const given = wordsOf(command);
  if (given[0] === SECRET) return toEngine(callOfPrelude(given[1]!, given.slice(2)));
  const words = leadingWords.concat(given);
  leadingWords = [];
  if (sizeOf(words) > MESSAGE_BYTES_MAX) return toEngine({ err: `ERR a command in a script is limited to ${MESSAGE_BYTES_MAX} bytes` });
  unsent.push(words);
  return toEngine(exchange("call"));
}

/** For a command whose reply the script ignores. It travels with the next message. Returns null if it does not fit. */
function queue(command: Buffer[]): ReplyValue {
  const words = wordsOf(command);
  unsentBytes += sizeOf(words);
  return unsentBytes > UNSENT_BYTES_MAX ? null : unsent.push(words);
}

function wordsOf(command: readonly Buffer[]): Words {
  return command.map((word) => word.toString("latin1"));
}

function callOfPrelude(name: string, words: readonly string[]): Value {
  if (name === "next") return nextJob();
  if (name === "words") leadingWords = leadingWords.concat(words);
  else reply.add(words);
  if (name === "done") finish(reply.take());
  return null;
}

function toEngine(value: Value): ReplyValue {
  if (typeof value === "string") return bytesOf(value);
  // The largest 64-bit integers round up to 2^63, which the engine cannot take.
  if (value === 2 ** 63) return 2n ** 63n - 1n;
  if (typeof value !== "object" || value === null) return value;
  if ("ok" in value) return { ok: bytesOf(value.ok) };
  return "err" in value ? { err: bytesOf(value.err) } : value.map(toEngine);
}

/** What the prelude has returned or raised. */
function fromEngine(value: ReplyValue): Value {
  if (Buffer.isBuffer(value)) return value.toString("latin1");
  if (typeof value !== "object" || value === null || !("err" in value)) return null;
  const { code, err, meta } = value;
  if (meta?.kind === "global-read") return { err: `ERR Script attempted to access nonexistent global variable '${meta.name}'` };
  return { err: (code === undefined ? "" : `${code.toString("latin1")} `) + err.toString("latin1") };
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, "latin1");
}
