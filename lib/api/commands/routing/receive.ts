/** Runs the commands that another node has forwarded (send.ts). */
import { ConcordError } from "../../../core/errors.ts";
import { ElsewhereError } from "../../../core/routing/spread.ts";
import { collect, type Steps } from "../../../core/steps.ts";
import { CHANGE_MEMBERS, READ_MEMBERS } from "../collections/member-requests.ts";
import { RESTORE_DEADLINE } from "../collections/pops.ts";
import { checkArity, keysOf, type CommandContext } from "../command.ts";
import { COMMANDS } from "../commands.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../reply.ts";
import { runTogether } from "../transactions/together.ts";
import { WATCH_AT_HOLDER } from "../transactions/transaction.ts";
import { NAME_OF_MEMBER_EDITS } from "../../../core/wire/release-14.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { WAIT_AT_HOLDER } from "./copies.ts";
import { decodeForwarded, encodeForwardedReply, MISSING_SCRIPT, type Forwarded } from "./forwarded.ts";
import { AWAIT_MESSAGES } from "./message-order.ts";
import { errorReplyOf, runInOrder, type Piped } from "./in-order.ts";

const BETWEEN_NODES = new Map(
  [AWAIT_MESSAGES, WAIT_AT_HOLDER, WATCH_AT_HOLDER, RESTORE_DEADLINE, READ_MEMBERS, CHANGE_MEMBERS].map((command) => [
    command.name,
    command,
  ]),
);
BETWEEN_NODES.set(NAME_OF_MEMBER_EDITS, CHANGE_MEMBERS);

/** Rejects with `elsewhere`, having written nothing, if this node does not store the keys. */
export async function runForwarded(store: CommandContext, request: Uint8Array): Promise<Uint8Array> {
  // A small request starts without a pause, in the order of its arrival.
  const decoding = inTurns(decodeForwarded(request));
  const forwarded = decoding instanceof Promise ? await decoding : decoding;
  let declared: readonly string[] = [];
  try {
    const queueing = inTurns(queueOf(store, forwarded));
    const queue = queueing instanceof Promise ? await queueing : queueing;
    declared = [...(forwarded.watched?.keys() ?? []), ...queue.flatMap(({ keys }) => keys.map(String))];
    const away = declared.find((key) => !store.keyspace.isLocal(key));
    if (away !== undefined) throw new ElsewhereError(away);
    return encodeForwardedReply(await run(store, forwarded, queue));
  } catch (error) {
    const reply = errorReplyOf(store, error, declared);
    if (reply === undefined) throw error;
    return encodeForwardedReply(reply);
  }
}

type Received = Piped & { readonly keys: readonly Buffer[]; readonly database: number };

/** Throws CommandError. */
function queueOf({ scripts }: CommandContext, { commands, databases, shas }: Forwarded): Steps<Received[]> {
  return collect(commands, ([name, ...args], at) => {
    const command = BETWEEN_NODES.get(String(name)) ?? COMMANDS.get(String(name));
    if (command === undefined) throw new CommandError(`ERR the node that holds the key does not know ${String(name).slice(0, 40)}`);
    checkArity(command, args);
    const sha = shas?.[at];
    if (typeof sha === "string") {
      const script = scripts.find(Buffer.from(sha));
      if (script === undefined) throw MISSING_SCRIPT;
      args[0] = script.text;
    }
    return { command, args, keys: keysOf(command, args), database: databases[at]! };
  });
}

async function run(store: CommandContext, forwarded: Forwarded, queue: readonly Received[]): Promise<Reply> {
  const { watched, notes, claim, isPipeline, scan } = forwarded;
  if (watched !== undefined) {
    if (claim !== undefined && claim !== store.keyspace.gate.claim()) return NULL_ARRAY;
    const wasWritten = () => [...watched].some(([key, tag]) => !store.watchNotes.isUnchanged(key, tag, notes?.get(key)));
    return runTogether(store, { queue, watched, wasWritten });
  }
  const [first] = queue;
  if (first === undefined || (queue.length > 1 && isPipeline !== true))
    throw new ConcordError("malformed", "several forwarded commands must be a transaction or a pipeline");
  const selected = first.database === store.database ? store : { ...store, database: first.database };
  if (scan !== undefined) return runScan(selected, first, scan);
  if (isPipeline !== true) return first.command.run(selected, first.args);
  return (await runInOrder(selected, queue)).map((reply) => (reply === undefined ? [] : [reply]));
}

async function runScan(store: CommandContext, { command, args }: Piped, { cursor, after }: NonNullable<Forwarded["scan"]>): Promise<Reply> {
  if (after !== undefined) store.cursors.adopt(cursor, after);
  const [next, page] = (await command.run(store, args)) as readonly [string, Reply];
  return [next, page, store.cursors.find(next) ?? null];
}
