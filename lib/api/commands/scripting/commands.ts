/** EVAL, its variants, and SCRIPT. A script is one transaction: it runs against a draft, and again if a key that it read has changed before the commit. */
import { ConcordError } from "../../../core/errors.ts";
import { isElsewhere } from "../../../core/routing/spread.ts";
import {
  checkArity,
  countedKeys,
  MANY,
  NO_KEYS,
  syntaxError,
  parseInteger,
  optionName,
  type Command,
  type CommandContext,
} from "../command.ts";
import { argumentsIn, clientKey, parseDatabase } from "../databases.ts";
import { OK, CommandError, toCommandError, unlessError, Status, type Reply } from "../reply.ts";
import { runAtomically } from "../transactions/atomic.ts";
import { unknownCommand } from "../unsupported.ts";
import { aborted, StoppedError, type Budget } from "./lua-thread.ts";
import { MESSAGE_BYTES_MAX, sizeOf, type Value } from "./messages.ts";
import { toReply, toValue } from "./replies.ts";
import { HELD_BYTES_MAX } from "./scripts.ts";

type CommandTable = ReadonlyMap<string, Command>;

/** Extends the time limit, so that a script can empty a queue that has run away. The keys of a transaction are limited, and so is this. */
const MS_PER_DELETED_KEY = 0.5;

/** Up to this running time, a script shares commits with scripts on other keys. */
const QUICK_MS = 10;

/** A script can make up any number of command names. */
const ERRORS_MAX = 100;

/** Connection commands that Redis allows in scripts. They are not in the shared table. */
const CONNECTION_COMMANDS: CommandTable = new Map(
  [
    connectionCommand("PING", "[message]", 0, (_, [message]) => message ?? new Status("PONG")),
    connectionCommand("ECHO", "message", 1, (_, [message]) => message!),
  ].map((command) => [command.name, command]),
);

function connectionCommand(name: string, usage: string, least: number, run: Command["run"]): Command {
  return { name, usage, count: [least, 1], effect: "read", keys: NO_KEYS, about: "", run };
}

/** `commands` returns the commands that a script may call. */
export function scriptCommands(commands: () => CommandTable): readonly Command[] {
  const evalCommand = (name: string, by: "script" | "sha1", role: "ro" | "rw"): Command => ({
    name,
    usage: `${by} count [key ...] [argument ...]`,
    count: [2, MANY],
    effect: role === "ro" ? "read" : "grouped",
    // Without a declared key, a script may turn out to belong to another source, and the next one in a pipeline would overtake it.
    effectWith: ([, count]) => (role === "ro" ? "read" : Number(String(count)) > 0 ? "grouped" : "change"),
    keys: NO_KEYS,
    keyPositions: countedKeys(1),
    about: by === "script" ? "Runs a Lua script" : "Runs a cached script",
    run: (store, args) => evaluate(store, commands(), by, role, args),
  });

  return [
    evalCommand("EVAL", "script", "rw"),
    evalCommand("EVALSHA", "sha1", "rw"),
    evalCommand("EVAL_RO", "script", "ro"),
    evalCommand("EVALSHA_RO", "sha1", "ro"),
    SCRIPT,
  ];
}

const SCRIPT: Command = {
  name: "SCRIPT",
  usage: "LOAD script | EXISTS sha1 ... | FLUSH | KILL",
  count: [1, MANY],
  effect: "change",
  keys: NO_KEYS,
  about: "Manages the script cache, or stops the running script",
  run: (store, args) => manage(store, "rw", args),
};

/** Under this name it is never forwarded, so a reader compiles nothing in the writers' thread. A holder gets the text when it needs it. */
const SCRIPT_RO: Command = { ...SCRIPT, name: "SCRIPT_RO", effect: "read", run: (store, args) => manage(store, "ro", args) };

/** The command that runs for a read-only token. A script in its `_RO` form cannot write, on whichever node it runs. */
export function forReader(commands: CommandTable, name: string, [first]: readonly Buffer[]): Command | undefined {
  if (name === "EVAL" || name === "EVALSHA") return commands.get(`${name}_RO`);
  return name === "SCRIPT" && /^(?:LOAD|EXISTS)$/i.test(String(first)) ? SCRIPT_RO : commands.get(name);
}

async function manage({ scripts, values }: CommandContext, role: "ro" | "rw", [subcommand, ...args]: readonly Buffer[]): Promise<Reply> {
  const word = optionName(subcommand);
  if (word === "EXISTS") return args.map((sha1) => Number(scripts.find(sha1) !== undefined));
  if (word === "LOAD" && args.length === 1) return (await scripts.load(args[0]!, scripts.threads[role], scripts.budgetFor(values))).sha1;
  if (word === "FLUSH") scripts.flush();
  else if (word !== "KILL" || args.length > 0) throw syntaxError("SCRIPT takes LOAD, EXISTS, FLUSH and KILL");
  else if (!scripts.kill()) throw new CommandError("NOTBUSY No scripts in execution right now.");
  return OK;
}

/** Scripts that are pipelined, wait for the same keys, or are quick and arrive together share one commit. */
async function evaluate(
  store: CommandContext,
  commands: CommandTable,
  by: "script" | "sha1",
  role: "ro" | "rw",
  [first, count, ...args]: readonly Buffer[],
): Promise<Reply> {
  const keyCount = parseInteger(count!);
  if (keyCount < 0) throw new CommandError("ERR Number of keys can't be negative");
  if (keyCount > args.length) throw new CommandError("ERR Number of keys can't be greater than number of args");
  const words = args.map((word, at) => (at < keyCount ? clientKey(word) : word).toString("latin1"));
  if (sizeOf(words) > MESSAGE_BYTES_MAX)
    throw new CommandError(`ERR the keys and arguments of a script are limited to ${MESSAGE_BYTES_MAX} bytes`, "script");

  const thread = store.scripts.threads[role];
  const budget = store.scripts.budgetFor(store.values);
  const unspent = { ...budget };
  const known = by === "script" ? store.scripts.findByText(first!) : store.scripts.find(first!);
  const runOnce = async (draft: CommandContext): Promise<Reply> => {
    // The script before it in a pipeline may be the one that loads it.
    const script = known ?? (by === "script" ? await store.scripts.load(first!, thread, budget) : store.scripts.find(first!));
    if (script === undefined) throw new CommandError("NOSCRIPT No matching script. Please use EVAL.");
    if (role === "ro" && script.writes === true) throw new CommandError("ERR Can not execute a script with write flag using *_ro command.");
    const mayWrite = role === "rw" && script.writes !== false;
    const context: CallContext = { draft: { ...draft, isInScript: true }, commands, mayWrite, budget, errors: new Map() };
    const job = ["run", script.sha1, words.slice(0, keyCount), words.slice(keyCount)] as const;
    const value = await thread
      .run(job, script.code, budget, (call) => runCall(context, call))
      .finally(() => (script.isQuick = unspent.timeMs - budget.timeMs + budget.earnedMs < QUICK_MS));
    if (context.elsewhere !== undefined) throw context.elsewhere;
    charge(budget, value);
    // A script may catch an error, and passes on only its text.
    for (const [name, error] of context.errors) store.refusals.note(name, error);
    return toReply(value);
  };
  let stopped: StoppedError | undefined;
  const body = async (shared: CommandContext): Promise<Reply> => {
    if (stopped !== undefined) throw stopped;
    // Only the last run counts, because others may have caused the repeat.
    Object.assign(budget, unspent);
    return runOnce(shared).catch((error: unknown) => {
      if (error instanceof StoppedError) stopped = error;
      throw error;
    });
  };
  // Inside MULTI a script has a draft of its own, because the other commands go on if it is aborted.
  if (role === "ro" || store.drafts !== undefined) return unlessError(await runAtomically(store, body, args.slice(0, keyCount), "none"));
  return store.groups.run(store, args.slice(0, keyCount), body, known?.isQuick);
}

interface CallContext {
  /** SELECT replaces it, until the script ends. */
  draft: CommandContext;
  readonly commands: CommandTable;
  readonly mayWrite: boolean;
  readonly budget: Budget;
  /** The last error of each command. */
  readonly errors: Map<string, CommandError>;
  /** The script has used a key that is not in its draft. It runs to its end, because an abort restarts the thread, and is then discarded. */
  elsewhere?: ConcordError;
}

/** Runs one `redis.call`. A failed command returns an error value, which the script may handle. */
async function runCall(context: CallContext, words: readonly string[]): Promise<Value> {
  const { draft, commands, mayWrite, budget } = context;
  const [first, ...args] = words.map((word) => Buffer.from(word, "latin1"));
  const name = optionName(first);
  const command = commands.get(name) ?? CONNECTION_COMMANDS.get(name) ?? draft.nodeCommands.get(name);
  const isWrite = command !== undefined && command.effect !== "read";
  // A deletion holds nothing but its keys, which the draft counts.
  if (isWrite && mayWrite && name !== "DEL" && name !== "UNLINK") charge(budget, words);
  const own = draft.drafts!.at(-1)!;
  const { deletedKeys } = own;
  try {
    if (first === undefined) throw new CommandError("ERR Please specify at least one argument for this redis lib call");
    if (name === "SELECT" && args.length === 1) {
      context.draft = { ...draft, database: parseDatabase(args[0]!) };
      return toValue(OK);
    }
    // The prelude sends this for `redis.setresp`.
    if (name === "HELLO") throw new CommandError("ERR scripts receive replies in RESP2 only", "unsupported", "redis.setresp(3)");
    if (command === undefined) throw unknownCommand(name);
    if (command.readsAllKeys === true) throw new CommandError(`ERR ${name} is not allowed in a script`, "in-transaction");
    if (name.startsWith("EVAL") || name === "SCRIPT") throw new CommandError(`ERR ${name} is not allowed in a script`);
    if (isWrite && !mayWrite) throw new CommandError("ERR Write commands are not allowed from read-only scripts.");
    checkArity(command, args);
    return toValue(await command.run(draft, argumentsIn(draft.database, command, args)));
  } catch (error) {
    if (isElsewhere(error)) context.elsewhere ??= error;
    // The draft is full.
    if (error instanceof ConcordError && error.code === "too-large") throw aborted(error.message, error.limit);
    const commandError = toCommandError(error);
    if (commandError === undefined) throw error;
    if (context.errors.size < ERRORS_MAX) context.errors.set(name.slice(0, 40), commandError);
    return toValue(commandError);
  } finally {
    const earnedMs = (own.deletedKeys - deletedKeys) * MS_PER_DELETED_KEY;
    budget.timeMs += earnedMs;
    budget.earnedMs += earnedMs;
  }
}

function charge(budget: Budget, value: Value): void {
  budget.bytes -= sizeOf(value);
  if (budget.bytes < 0) throw aborted(`the script's writes and reply are larger than ${HELD_BYTES_MAX} bytes`, "script");
}
