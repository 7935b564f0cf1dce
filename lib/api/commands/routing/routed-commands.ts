/**
 * Runs commands where their keys are stored. A node of the ring gets the whole command, script or transaction. For etcd it runs here, on a
 * snapshot (on-snapshot.ts).
 */
import { ConcordError } from "../../../core/errors.ts";
import type { KeyRouter, RemoteKv } from "../../../core/interface/remote.ts";
import { callsOf, checkNotMixed, ElsewhereError, errorOfSplitWrite, isElsewhere, MOVES_MAX } from "../../../core/routing/spread.ts";
import { sharesOf, sourceOfAll } from "../../../core/routing/spread.ts";
import {
  checkArity,
  effectOf,
  keysOf,
  ONE_KEY,
  type Command,
  type CommandRouting,
  type Queued,
  type Store,
  type Together,
} from "../command.ts";
import { COMMANDS } from "../commands.ts";
import { CommandError, NULL_ARRAY, OK, toCommandError, type Reply } from "../reply.ts";
import { runQueue, runTogether } from "../transactions/together.ts";
import { keyOf } from "../values.ts";
import { WAIT_AT_HOLDER } from "./copies.ts";
import { decodeForwarded, decodeForwardedReply, encodeForwarded, encodeForwardedReply } from "./forwarded.ts";
import { SnapshotRunner, writingTo } from "./on-snapshot.ts";

type Args = readonly Buffer[];

/** They write without reading, unless an option says otherwise, and so need no snapshot. */
const BLIND_WRITES: ReadonlySet<string> = new Set(["SET", "SETEX", "PSETEX", "SETNX", "MSET", "MSETNX", "DEL", "UNLINK"]);

/** Commands that are split if their keys have several sources. */
const SPLIT: ReadonlySet<string> = new Set(["MGET", "MSET", "DEL", "UNLINK", "EXISTS", "TOUCH"]);

/** Only nodes send this form. */
const WATCH_AT_HOLDER: Command = {
  name: "WATCH",
  usage: "key",
  count: [1, 1],
  effect: "read",
  keys: ONE_KEY,
  about: "Returns a note that stays valid until the key changes",
  run: ({ absences }, [key]) => absences.note(keyOf(key!)),
};

const BETWEEN_NODES = new Map([WAIT_AT_HOLDER, WATCH_AT_HOLDER].map((command) => [command.name, command]));

export class RoutedCommands implements CommandRouting {
  readonly #router: KeyRouter;
  readonly #snapshots: SnapshotRunner;

  constructor(router: KeyRouter) {
    this.#router = router;
    this.#snapshots = new SnapshotRunner(router);
  }

  isLocal(command: Command, args: Args): boolean {
    return keysOf(command, args).every((key) => this.#router.route(key.toString("utf8")) === undefined);
  }

  run(store: Store, command: Command, args: Args, moves = 0): Reply | Promise<Reply> {
    const keys = keysOf(command, args).map(keyOf);
    if (keys.length > 1 && SPLIT.has(command.name)) return this.#runSplit(store, command, args, keys, moves);
    const reply = this.#runAt(sourceOfAll(this.#router, keys), store, command, args, keys);
    if (!(reply instanceof Promise)) return reply;
    return reply.catch((error: unknown) => {
      if (!isElsewhere(error) || moves === MOVES_MAX) throw error;
      const isUndeclared = error instanceof ElsewhereError && !keys.includes(error.key);
      if (!isUndeclared) return this.run(store, command, args, moves + 1);
      const all = [...keys, error.key];
      return this.#runAt(sourceOfAll(this.#router, all), store, command, args, all);
    });
  }

  async runTogether(store: Store, together: Together): Promise<Reply> {
    const keys = [...together.watched.keys(), ...together.queue.flatMap((queued) => queued.keys.map(keyOf))];
    for (let moves = 0; ; moves++) {
      const source = sourceOfAll(this.#router, keys);
      try {
        // The notes are those of a holder that the partition has left, and only it knew what happened to the absent keys.
        if (source === undefined) return (together.notes?.size ?? 0) > 0 ? NULL_ARRAY : await runTogether(store, together);
        if (source.runCommands !== undefined) return await forwardTogether(source, store, together);
        const isWrite = together.queue.some(({ command }) => (COMMANDS.get(command.name)?.effect ?? "read") !== "read");
        return await this.#snapshots.run(store, { source, keys, isWrite, body: (draft) => runQueue(draft, together) });
      } catch (error) {
        if (!isElsewhere(error) || moves === MOVES_MAX) throw error;
        if (error instanceof ElsewhereError) keys.push(error.key);
      }
    }
  }

  async fetchNote(store: Store, key: string): Promise<string> {
    return (await this.run(store, WATCH_AT_HOLDER, [Buffer.from(key)])) as string;
  }

  #runAt(source: RemoteKv | undefined, store: Store, command: Command, args: Args, keys: readonly string[]): Reply | Promise<Reply> {
    if (source === undefined) return command.run(store, args);
    return source.runCommands === undefined
      ? this.#runOnSnapshot(source, store, command, args, keys)
      : forward(source, store, command, args);
  }

  async #runOnSnapshot(source: RemoteKv, store: Store, command: Command, args: Args, keys: readonly string[]): Promise<Reply> {
    if (BLIND_WRITES.has(command.name) && effectOf(command, args) === "write") return command.run(writingTo(store, source), args);
    const job = { source, keys, isWrite: command.effect !== "read" };
    return unlessError(await this.#snapshots.runCommand(store, job, { command, args, keys: [] }));
  }

  #runSplit(store: Store, command: Command, args: Args, keys: readonly string[], moves: number): Reply | Promise<Reply> {
    const shares = sharesOf(this.#router, keys);
    const step = command.keys[2];
    const isHere = shares.length === 1 && shares[0]!.source === undefined;
    // The command itself reports a missing value.
    if ((isHere && command.effect === "read") || args.length % step !== 0) return command.run(store, args);
    const isMset = command.name === "MSET";
    if (isMset) checkNotMixed(keys, shares);
    const parts = shares.flatMap((share) =>
      (isMset && share.source?.kind === "agreed" ? [share.positions] : callsOf(share)).map(async (positions) => {
        const own = positions.flatMap((at) => args.slice(at * step, (at + 1) * step));
        const ownKeys = positions.map((at) => keys[at]!);
        try {
          return { positions, reply: await this.#runAt(share.source, store, command, own, ownKeys) };
        } catch (error) {
          if (!isElsewhere(error) || moves === MOVES_MAX) throw error;
          return { positions, reply: await this.run(store, command, own, moves + 1) };
        }
      }),
    );
    return Promise.allSettled(parts).then((results) => joinReplies(command, results));
  }
}

interface Part {
  readonly positions: readonly number[];
  readonly reply: Reply;
}

function joinReplies({ name, effect }: Command, results: readonly PromiseSettledResult<Part>[]): Reply {
  const parts = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  const errors = results.flatMap((result): unknown[] => (result.status === "rejected" ? [result.reason] : []));
  const applied = effect === "read" ? 0 : parts.reduce((sum, { positions }) => sum + positions.length, 0);
  if (errors.length > 0) throw errorOfSplitWrite(errors, applied);
  if (name === "MSET") return OK;
  if (name !== "MGET") return parts.reduce((sum, { reply }) => sum + (reply as number), 0);
  const values: Reply[] = [];
  for (const { positions, reply } of parts) (reply as readonly Reply[]).forEach((value, at) => (values[positions[at]!] = value));
  return values;
}

function isScript({ name }: Pick<Command, "name">): boolean {
  return name.startsWith("EVAL");
}

function unlessError(reply: Reply): Reply {
  if (reply instanceof CommandError) throw reply;
  return reply;
}

async function forward(source: RemoteKv, store: Store, command: Command, args: Args): Promise<Reply> {
  const request = encodeForwarded({ commands: [await wordsOf(store, { command, args })], databases: [store.database], watched: undefined });
  const signal = command.effect === "blocking" || command === WAIT_AT_HOLDER ? store.signal : undefined;
  return unlessError(
    decodeForwardedReply(await source.runCommands!(request, { isWrite: command.effect !== "read", hasScript: isScript(command), signal })),
  );
}

/** Commands about the connection, such as PING, are answered here. */
async function forwardTogether(source: RemoteKv, store: Store, { queue, watched, wasCreated, notes }: Together): Promise<Reply> {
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
async function wordsOf({ scripts, values }: Store, { command: { name }, args }: Omit<Queued, "keys">): Promise<Args> {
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
export async function runForwarded(store: Store, request: Uint8Array): Promise<Uint8Array> {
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
    const away = declared.find((key) => store.keyspace.route(key) !== undefined);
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
