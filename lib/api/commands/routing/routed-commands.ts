/**
 * Runs commands where their keys are stored. A node of the ring gets the whole command, script or transaction. For etcd it runs here
 * (remote-transactions.ts).
 */
import { ConcordError } from "../../../core/errors.ts";
import type { Source } from "../../../core/interface/remote.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import type { Keyspace } from "../../../core/routing/keyspace.ts";
import type { Sources } from "../../../core/routing/sources.ts";
import { ElsewhereError, followMoves, gather, isElsewhere, spread, throwIfFailed, type Parts } from "../../../core/routing/spread.ts";
import {
  checkArity,
  effectOf,
  isScript,
  keysOf,
  type Command,
  type CommandRouting,
  type Queued,
  type CommandContext,
  type Together,
} from "../command.ts";
import { COMMANDS } from "../commands.ts";
import { CommandError, NULL_ARRAY, OK, sizeOfReply, toCommandError, unlessError, type Reply } from "../reply.ts";
import { runTogether } from "../transactions/together.ts";
import { keyOf } from "../values.ts";
import { WATCH_AT_HOLDER } from "../transactions/transaction.ts";
import { WAIT_AT_HOLDER } from "./copies.ts";
import { decodeForwarded, decodeForwardedReply, encodeForwarded, encodeForwardedReply } from "./forwarded.ts";
import { RemoteTransactions } from "./remote-transactions.ts";

type Args = readonly Buffer[];

/** Commands that are split if their keys have several sources. */
const SPLIT: ReadonlySet<string> = new Set(["MGET", "MSET", "DEL", "UNLINK", "EXISTS", "TOUCH"]);

const BETWEEN_NODES = new Map([WAIT_AT_HOLDER, WATCH_AT_HOLDER].map((command) => [command.name, command]));

/** A node that stores every key need not look at a command's keys. */
const ALL_LOCAL: CommandRouting = {
  isLocal: () => true,
  run: (store, command, args) => command.run(store, args),
  runTogether,
};

export function createCommandRouting({ storesAll, sources }: Keyspace): CommandRouting {
  return storesAll ? ALL_LOCAL : new RoutedCommands(sources);
}

class RoutedCommands implements CommandRouting {
  readonly #sources: Sources;
  readonly #remote: RemoteTransactions;

  constructor(sources: Sources) {
    this.#sources = sources;
    this.#remote = new RemoteTransactions(sources);
  }

  isLocal(command: Command, args: Args): boolean {
    return keysOf(command, args).every((key) => this.#sources.of(key.toString("utf8")) === this.#sources.local);
  }

  run(store: CommandContext, command: Command, args: Args): Reply | Promise<Reply> {
    const keys = keysOf(command, args).map(keyOf);
    if (keys.length > 1 && SPLIT.has(command.name)) return this.#runSplit(store, command, args, keys);
    return followMoves((moved) => {
      addUndeclared(keys, moved);
      return this.#runAt(this.#sources.ofAll(keys), store, command, args, keys);
    });
  }

  runTogether(store: CommandContext, together: Together): Promise<Reply> {
    const keys = [...together.watched.keys(), ...together.queue.flatMap((queued) => queued.keys.map(keyOf))];
    return followMoves(async (moved) => {
      addUndeclared(keys, moved);
      const source = this.#sources.ofAll(keys);
      // The notes are those of a holder that the partition has left, and only it knew what happened to the absent keys.
      if (source === this.#sources.local) return (together.notes?.size ?? 0) > 0 ? NULL_ARRAY : runTogether(store, together);
      if (source.runCommands !== undefined) return forwardTogether(source, store, together);
      const isWrite = together.queue.some(({ command }) => (COMMANDS.get(command.name)?.effect ?? "read") !== "read");
      return this.#remote.runTogether(source, store, together, keys, isWrite ? "alone" : "none");
    });
  }

  #runAt(source: Source, store: CommandContext, command: Command, args: Args, keys: readonly string[]): Reply | Promise<Reply> {
    if (source === this.#sources.local) return command.run(store, args);
    return source.runCommands === undefined
      ? this.#remote.runCommand(source, store, command, args, keys)
      : forward(source, store, command, args);
  }

  #runSplit(store: CommandContext, command: Command, args: Args, keys: readonly string[]): Reply | Promise<Reply> {
    const step = command.keys[2];
    // The command itself reports a missing value.
    if (args.length % step !== 0 || (command.effect === "read" && this.isLocal(command, args))) return command.run(store, args);
    const items = keys.map((key, at) => ({ key, args: args.slice(at * step, (at + 1) * step) }));
    const budget = new ReplyBudget();
    const sent = spread(this.#sources, items, { isLoose: command.name !== "MSET" }, async (source, some) => {
      const ownArgs = some.flatMap((item) => item.args);
      const ownKeys = some.map(({ key }) => key);
      const reply = await this.#runAt(source, store, command, ownArgs, ownKeys);
      budget.spend(0, sizeOfReply(reply));
      return reply;
    });
    return sent.then((parts) => joinReplies(command, parts));
  }
}

/** A script may use a key that it has not declared. The next attempt must find a source for that key too. */
function addUndeclared(keys: string[], moved: ConcordError | undefined): void {
  if (moved instanceof ElsewhereError && !keys.includes(moved.key)) keys.push(moved.key);
}

function joinReplies({ name, effect }: Command, parts: Parts<Reply>): Reply {
  throwIfFailed(parts, effect === "read" ? "read" : "write");
  if (name === "MSET") return OK;
  if (name === "MGET") return gather(parts, (reply) => reply as readonly Reply[]);
  return parts.done.reduce((sum, { result }) => sum + (result as number), 0);
}

async function forward(source: Source, store: CommandContext, command: Command, args: Args): Promise<Reply> {
  const request = encodeForwarded({ commands: [await wordsOf(store, { command, args })], databases: [store.database], watched: undefined });
  const signal = effectOf(command, args) === "blocking" || command === WAIT_AT_HOLDER ? store.signal : undefined;
  return unlessError(
    decodeForwardedReply(await source.runCommands!(request, { isWrite: command.effect !== "read", hasScript: isScript(command), signal })),
  );
}

/** Commands about the connection, such as PING, are answered here. */
async function forwardTogether(source: Source, store: CommandContext, { queue, watched, wasCreated, notes }: Together): Promise<Reply> {
  if (wasCreated?.() === true) return NULL_ARRAY;
  const sent = queue.filter(({ command }) => COMMANDS.has(command.name));
  const commands: Args[] = [];
  for (const queued of sent) commands.push(await wordsOf(store, queued));
  const isWrite = sent.some(({ command }) => COMMANDS.get(command.name)!.effect !== "read");
  const hasScript = sent.some(({ command }) => isScript(command));
  const databases = sent.map(({ database = store.database }) => database);
  const reply = unlessError(
    decodeForwardedReply(await source.runCommands!(encodeForwarded({ commands, databases, watched, notes }), { isWrite, hasScript })),
  );
  if (reply === NULL_ARRAY) return reply;
  const replies: Reply[] = [];
  let next = 0;
  for (const { command, args } of queue)
    replies.push(COMMANDS.has(command.name) ? ((reply as readonly Reply[])[next++] as Reply) : await command.run(store, args));
  return replies;
}

/** A client expects the node that it talks to to cache its scripts. So a script is cached here, and always forwarded as text. */
async function wordsOf({ scripts, values }: CommandContext, { command: { name }, args }: Omit<Queued, "keys">): Promise<Args> {
  const [first, ...rest] = args;
  if (name === "EVAL" || name === "EVAL_RO") {
    const thread = scripts.threads[name === "EVAL" ? "rw" : "ro"];
    // The holder reports a script that does not compile.
    await scripts.load(first!, thread, scripts.budgetFor(values.kv)).catch(() => undefined);
  }
  const script = name.startsWith("EVALSHA") ? scripts.find(first!) : undefined;
  return script === undefined ? [Buffer.from(name), ...args] : [Buffer.from(name.replace("SHA", "")), script.text, ...rest];
}

/** Runs what another node has forwarded. Rejects with `elsewhere`, having written nothing, if this node does not store its keys. */
export async function runForwarded(store: CommandContext, request: Uint8Array): Promise<Uint8Array> {
  const { commands, databases, watched, notes } = decodeForwarded(request);
  let declared: readonly string[] = [];
  try {
    const queue = commands.map(([name, ...args], at) => {
      const command = BETWEEN_NODES.get(String(name)) ?? COMMANDS.get(String(name));
      if (command === undefined) throw new CommandError(`ERR the node that holds the key does not know ${String(name).slice(0, 40)}`);
      checkArity(command, args);
      return { command, args, keys: keysOf(command, args), database: databases[at]! };
    });
    declared = [...(watched?.keys() ?? []), ...queue.flatMap(({ keys }) => keys.map(keyOf))];
    const away = declared.find((key) => !store.keyspace.isLocal(key));
    if (away !== undefined) throw new ElsewhereError(away);
    if (watched !== undefined) {
      const wasCreated = () => [...watched].some(([key, tag]) => tag === undefined && !store.absences.isUnchanged(key, notes?.get(key)));
      return encodeForwardedReply(await runTogether(store, { queue, watched, wasCreated }));
    }
    if (queue.length !== 1) throw new ConcordError("malformed", "several forwarded commands must be a transaction");
    return encodeForwardedReply(await queue[0]!.command.run({ ...store, database: queue[0]!.database }, queue[0]!.args));
  } catch (error) {
    if (error instanceof ElsewhereError && !declared.includes(error.key))
      return encodeForwardedReply(new CommandError(`CROSSSLOT ${error.message}; give all keys of the script the same {tag}`));
    const commandError = isElsewhere(error) ? undefined : toCommandError(error);
    if (commandError === undefined) throw error;
    return encodeForwardedReply(commandError);
  }
}
