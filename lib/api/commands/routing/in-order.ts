/** Runs the pipelined commands of one client on the node that stores their keys. */
import { ElsewhereError, isElsewhere } from "../../../core/routing/spread.ts";
import { effectOf, isScript, keysOf, type Command, type CommandContext, type Effect } from "../command.ts";
import { CommandError, sizeOfReply, toCommandError, type Reply } from "../reply.ts";
import { isTurnOver, nextTurn } from "../../../runtime/turns.ts";

export interface Piped {
  readonly command: Command;
  readonly args: readonly Buffer[];
}

/** By position. A command without a reply has not run, and may be sent again. */
export type Replies = readonly (Reply | undefined)[];

/** After either limit the remaining commands do not run, so that a call neither times out nor holds much memory. */
const REPLY_BYTES = 1024 * 1024;
const RUN_MS = 500;

/** The limits are checked between two commits, and a script takes far longer than another command. */
const SCRIPTS_MAX = 16;

/**
 * Whether a command may start while earlier ones with the effect `running` are not durable yet. It then shares their commit.
 * At a backlogged node each client so keeps one write waiting, however long its pipeline is.
 */
export function mayJoin({ transactions, groups, keyspace }: CommandContext, running: Effect, effect: Effect): boolean {
  if (effect !== running) return false;
  return effect === "write" ? !transactions.isReserving && !keyspace.kv.isBacklogged() : effect === "grouped" && groups.isOpen;
}

/** Stops when keys have moved away. Rejects with `elsewhere` if no command has run. */
export async function runInOrder(context: CommandContext, piped: readonly Piped[]): Promise<Replies> {
  const store = { ...context, groups: context.groups.forClient() };
  const replies: (Reply | undefined)[] = piped.map(() => undefined);
  const untilMs = performance.now() + RUN_MS;
  const started: Promise<void>[] = [];
  let running: Effect = "read";
  let moved: Error | undefined;
  let bytes = 0;
  const run = async ({ command, args }: Piped, at: number): Promise<void> => {
    try {
      replies[at] = await command.run(store, args);
      bytes += sizeOfReply(replies[at]);
    } catch (error) {
      replies[at] = errorReplyOf(store, error, keysOf(command, args).map(String));
      if (replies[at] === undefined) moved ??= error as Error;
    }
  };
  for (const [at, one] of piped.entries()) {
    const effect = effectOf(one.command, one.args);
    const isFull = isScript(one.command) && started.length >= SCRIPTS_MAX;
    if (at > 0 && (isFull || !mayJoin(store, running, effect))) {
      await Promise.all(started.splice(0));
      const nowMs = performance.now();
      if (moved !== undefined || bytes > REPLY_BYTES || nowMs > untilMs) break;
      if (isTurnOver(nowMs)) await nextTurn();
    }
    running = effect;
    started.push(run(one, at));
  }
  await Promise.all(started);
  if (moved !== undefined && replies.every((reply) => reply === undefined)) throw moved;
  return replies;
}

/** Undefined if the keys have moved away, and the command must follow them. Rethrows an error that is not meant for the client. */
export function errorReplyOf({ keyspace }: CommandContext, error: unknown, declared: readonly string[]): CommandError | undefined {
  if (error instanceof ElsewhereError && !declared.includes(error.key)) {
    const { kind } = keyspace.sources.of(error.key);
    if (kind === "agreed")
      return new CommandError(
        `CROSSSLOT ${JSON.stringify(error.key)} is an agreed key: declare it, and use no other kind of key`,
        "cross-slot",
      );
    const hasMoved = keyspace.isOneServer || declared.some((key) => !keyspace.isLocal(key));
    if (!hasMoved) return new CommandError(`CROSSSLOT ${error.message}; give all keys of the script the same {tag}`, "cross-slot");
  }
  if (isElsewhere(error)) return undefined;
  const reply = toCommandError(error);
  if (reply === undefined) throw error;
  return reply;
}
