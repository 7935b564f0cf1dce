/**
 * Runs commands where their keys are stored. The primary, or a node of the ring, gets the whole command, script or transaction (send.ts). For
 * etcd it runs here (remote-transactions.ts).
 */
import type { ConcordError } from "../../../core/errors.ts";
import type { Gate, Source } from "../../../core/interface/remote.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import type { Keyspace } from "../../../core/routing/keyspace.ts";
import type { Sources } from "../../../core/routing/sources.ts";
import { ElsewhereError, followMoves, gather, spread, throwIfFailed, isElsewhere, type Parts } from "../../../core/routing/spread.ts";
import { effectOf, isScript, keysOf, type Command, type CommandRouting, type CommandContext, type Together } from "../command.ts";
import { COMMANDS } from "../commands.ts";
import { NULL_ARRAY, OK, sizeOfReply, type Reply } from "../reply.ts";
import { runTogether } from "../transactions/together.ts";
import { WATCHED_HERE } from "../transactions/watch-notes.ts";
import { keyOf } from "../values.ts";
import { RemoteTransactions } from "./remote-transactions.ts";
import { forward, forwardTogether, isScan } from "./send.ts";

type Args = readonly Buffer[];

/** Commands that are split if their keys have several sources. */
const SPLIT: ReadonlySet<string> = new Set(["MGET", "MSET", "DEL", "UNLINK", "EXISTS", "TOUCH"]);

/** They name no key, but use what the primary keeps for all clients: cursors, scripts and the number of keys. */
const AT_PRIMARY: ReadonlySet<string> = new Set(["SCAN", "SCRIPT", "DBSIZE", "RANDOMKEY"]);

/** A node that stores every key need not look at a command's keys. */
const ALL_LOCAL: CommandRouting = {
  isLocal: () => true,
  pipelineTo: () => undefined,
  run: (store, command, args) => command.run(store, args),
  runTogether,
};

export function createCommandRouting(keyspace: Keyspace): CommandRouting {
  return keyspace.storesAll ? ALL_LOCAL : new RoutedCommands(keyspace);
}

class RoutedCommands implements CommandRouting {
  readonly #sources: Sources;
  readonly #gate: Gate;
  readonly #takesPipelines: boolean;
  readonly #remote: RemoteTransactions;

  constructor({ sources, gate, takesPipelines }: Keyspace) {
    this.#sources = sources;
    this.#gate = gate;
    this.#takesPipelines = takesPipelines;
    this.#remote = new RemoteTransactions(sources);
  }

  isLocal(command: Command, args: Args): boolean {
    return keysOf(command, args).every((key) => this.#sources.of(key.toString("utf8")) === this.#sources.local);
  }

  pipelineTo(command: Command, args: Args): Source | undefined {
    if (!this.#takesPipelines || effectOf(command, args) === "blocking" || isScan(command)) return undefined;
    const keys = keysOf(command, args).map(String);
    if (keys.length === 0 || !this.#sources.areTogether(keys)) return undefined;
    const source = this.#sources.of(keys[0]!);
    if (source !== this.#sources.local) return source.runCommands === undefined ? undefined : source;
    // A batch waits at the gate only once. Only a command that runs alone can send its reply in pages.
    return this.#gate.isOpen || command.inPages !== undefined ? undefined : source;
  }

  run(store: CommandContext, command: Command, args: Args): Reply | Promise<Reply> {
    const keys = keysOf(command, args).map(keyOf);
    // The others without a key either use no data, or ask the keyspace.
    if (keys.length === 0 && !isScript(command) && !AT_PRIMARY.has(command.name)) return command.run(store, args);
    if (keys.length > 1 && SPLIT.has(command.name)) return this.#runSplit(store, command, args, keys);
    return followMoves((moved) => {
      addUndeclared(keys, moved);
      return this.#runAt(this.#sourceOf(keys), store, command, args, keys);
    });
  }

  runTogether(store: CommandContext, together: Together): Promise<Reply> {
    const keys = [...together.watched.keys(), ...together.queue.flatMap((queued) => queued.keys.map(keyOf))];
    return followMoves(async (moved) => {
      addUndeclared(keys, moved);
      const source = this.#sourceOf(keys);
      if (source.runCommands !== undefined) return forwardTogether(source, store, together);
      const isWrite = together.queue.some(({ command }) => (COMMANDS.get(command.name)?.effect ?? "read") !== "read");
      if (source === this.#sources.local) return this.#runTogetherHere(store, together, isWrite);
      return this.#remote.runTogether(source, store, together, keys, isWrite ? "alone" : "none");
    });
  }

  #runTogetherHere(store: CommandContext, together: Together, isWrite: boolean): Reply | Promise<Reply> {
    const { notes, claim } = together;
    // The notes are those of a holder that the keys have left, and only it knew what happened to them.
    if ([...(notes?.values() ?? [])].some((note) => note !== WATCHED_HERE) || (claim !== undefined && claim !== this.#gate.claim()))
      return NULL_ARRAY;
    return this.#gate.pass(isWrite ? store.client : "read", () => runTogether(store, together));
  }

  #sourceOf(keys: readonly string[]): Source {
    return keys.length === 0 ? this.#gate.keyless() : this.#sources.ofAll(keys);
  }

  #runAt(source: Source, store: CommandContext, command: Command, args: Args, keys: readonly string[]): Reply | Promise<Reply> {
    if (source === this.#sources.local)
      return this.#gate.pass(command.effect === "read" ? "read" : store.client, () => command.run(store, args));
    return source.runCommands === undefined
      ? this.#remote.runCommand(source, store, command, args, keys)
      : forward(source, store, command, args);
  }

  #runSplit(store: CommandContext, command: Command, args: Args, keys: readonly string[]): Reply | Promise<Reply> {
    const step = command.keys[2];
    // The command itself reports a missing value.
    const isLive = command.effect === "read" && this.#gate.isOpen && this.isLocal(command, args);
    if (args.length % step === 0 && !isLive) return this.#spread(store, command, args, keys);
    const reply = command.run(store, args);
    if (!(reply instanceof Promise)) return reply;
    // Keys may move away while a long read pauses.
    return reply.catch((error: Error) => (isElsewhere(error) ? this.#spread(store, command, args, keys) : Promise.reject(error)));
  }

  #spread(store: CommandContext, command: Command, args: Args, keys: readonly string[]): Promise<Reply> {
    const step = command.keys[2];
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
