/** Runs the commands of a MULTI as one transaction on this node. */
import { ConcordError } from "../../../core/errors.ts";
import { OverBudgetError, ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { isElsewhere } from "../../../core/routing/spread.ts";
import type { Body, CommandContext, Together } from "../command.ts";
import { NULL_ARRAY, sizeOfReply, toCommandError, type Reply } from "../reply.ts";
import { takeTurns } from "../../../runtime/turns.ts";
import { runAtomically } from "./atomic.ts";

export function runTogether(store: CommandContext, together: Together): Promise<Reply> {
  const { queue, watched } = together;
  const keys = [...[...watched.keys()].map((key) => Buffer.from(key)), ...queue.flatMap((queued) => queued.keys)];
  // A read-only token can send a slow script. Other transactions must not queue behind it.
  const hasReadOnlyScript = queue.some(({ command }) => command.name.endsWith("_RO"));
  const body: Body = (draft) => runQueue(draft, together);
  if (hasReadOnlyScript) return runAtomically(store, body, keys, "none");
  // On a shared draft, others could change and restore a watched key unnoticed.
  return watched.size > 0 ? runAtomically(store, body, keys) : store.groups.run(store, keys, body);
}

/** Reads the watched keys through the draft, so that its commit validates them too. As in Redis, a failed command does not stop the others. */
export async function runQueue(draft: CommandContext, { queue, watched, wasWritten }: Together): Promise<Reply> {
  if (wasWritten?.() === true || [...watched].some(([key, tag]) => draft.values.kv.get(key)?.tag !== tag)) return NULL_ARRAY;
  const replies: Reply[] = [];
  const budget = new ReplyBudget();
  for (const { command, args, database = draft.database } of queue) {
    if (replies.length > 0) await takeTurns();
    try {
      replies.push(await command.run(database === draft.database ? draft : { ...draft, database }, args));
    } catch (error) {
      const commandError = isElsewhere(error) || isAtLimit(error) ? undefined : toCommandError(error);
      if (commandError === undefined) throw error;
      replies.push(commandError);
    }
    budget.spend(0, sizeOfReply(replies.at(-1)!));
  }
  return replies;
}

/** Redis has no such limits, so no program expects a part to fail. The next command may delete what this one should have read or copied. */
function isAtLimit(error: unknown): boolean {
  return error instanceof OverBudgetError || (error instanceof ConcordError && error.limit === "write-size");
}
