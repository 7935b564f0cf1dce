/**
 * Group commit for commands that read before they write, such as LPOP, EVAL and EXEC. The commands that a client has pipelined form a group, which takes
 * one shared turn: it runs on one draft with those of other clients that wait for the same keys, and all are committed as one write.
 */
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { BATCH_JOBS_MAX } from "../../../core/transactions/batcher.ts";
import type { Draft } from "../../../core/transactions/draft.ts";
import { Withdrawal } from "../../../core/transactions/transactions.ts";
import type { Body, Groups, CommandContext } from "../command.ts";
import { CommandError, sizeOfReply, unlessError, type Reply } from "../reply.ts";
import { takeTurns } from "../turns.ts";
import { attempt, publish, type AttemptOutcome } from "./atomic.ts";

interface Group {
  readonly keys: Set<string>;
  readonly bodies: ((draft: Draft) => Promise<AttemptOutcome>)[];
  /** Resolves when the group is submitted, with a promise for each body. */
  readonly outcomes: Promise<Promise<AttemptOutcome>[]>;
}

export class ClientGroups implements Groups {
  #last: Group | undefined;

  get isOpen(): boolean {
    return this.#last !== undefined && this.#last.bodies.length < BATCH_JOBS_MAX;
  }

  async run(store: CommandContext, keys: readonly Buffer[], body: Body): Promise<Reply> {
    const group = this.isOpen ? this.#last! : this.#begin(store);
    for (const key of keys) group.keys.add(String(key));
    const at = group.bodies.push((draft) => attemptShared(store, draft, body)) - 1;
    const outcomes = await group.outcomes;
    return unlessError(publish(store, await outcomes[at]!));
  }

  forClient(): Groups {
    return new ClientGroups();
  }

  /** A connection starts its pipelined commands synchronously, so the group is complete in the next microtask. */
  #begin({ transactions }: CommandContext): Group {
    const submit = (): Promise<AttemptOutcome>[] => {
      if (this.#last === group) this.#last = undefined;
      return transactions.runAll([...group.keys], group.bodies);
    };
    const group: Group = { keys: new Set(), bodies: [], outcomes: Promise.resolve().then(submit) };
    return (this.#last = group);
  }
}

/** The commands on one draft hold their replies together, so they share a budget. */
const budgets = new WeakMap<Draft, ReplyBudget>();

/** Runs a command on a draft that others share. A CommandError becomes its reply and discards its writes, and the others go on. */
export async function attemptShared(store: CommandContext, draft: Draft, body: Body): Promise<AttemptOutcome> {
  if (budgets.has(draft)) await takeTurns();
  else budgets.set(draft, new ReplyBudget());
  const { changes } = draft;
  const outcome = await attempt(store, draft, body).catch((error: unknown): AttemptOutcome => {
    if (!(error instanceof CommandError)) throw error;
    const failed = { reply: error, published: [] };
    if (draft.changes !== changes) throw new Withdrawal(failed);
    return failed;
  });
  budgets.get(draft)!.spend(0, sizeOfReply(outcome.reply));
  return outcome;
}
