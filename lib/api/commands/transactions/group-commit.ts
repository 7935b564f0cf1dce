/**
 * Group commit for commands that read before they write, such as LPOP, EVAL and EXEC. The commands that a client has pipelined form a group, which takes
 * one shared turn: it runs on one draft with those of other clients that wait for the same keys, and all are committed as one write.
 */
import { ConcordError } from "../../../core/errors.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { isElsewhere } from "../../../core/routing/spread.ts";
import { BATCH_JOBS_MAX } from "../../../core/transactions/batcher.ts";
import type { Draft } from "../../../core/transactions/draft.ts";
import type { Body, Groups, CommandContext } from "../command.ts";
import { CommandError, sizeOfReply, unlessError, type Reply } from "../reply.ts";
import { takeTurns } from "../../../runtime/turns.ts";
import { attempt, publish, type AttemptOutcome } from "./atomic.ts";

interface Group {
  readonly keys: Set<string>;
  readonly bodies: ((draft: Draft) => Promise<AttemptOutcome>)[];
  /** Resolves when the group is submitted, with a promise for each body. */
  readonly outcomes: Promise<Promise<AttemptOutcome>[]>;
  areQuick: boolean;
  /** Set when a command has to follow its keys to another node. The later ones must not overtake it. */
  moved?: ConcordError;
}

export class ClientGroups implements Groups {
  #last: Group | undefined;

  get isOpen(): boolean {
    return this.#last !== undefined && this.#last.bodies.length < BATCH_JOBS_MAX;
  }

  async run(store: CommandContext, keys: readonly Buffer[], body: Body, isQuick = false): Promise<Reply> {
    const group = this.isOpen ? this.#last! : this.#begin(store);
    group.areQuick &&= isQuick;
    const names = keys.map(String);
    for (const name of names) group.keys.add(name);
    const at = group.bodies.push((draft) => (group.moved ? Promise.reject(group.moved) : attemptShared(store, draft, body))) - 1;
    const outcomes = await group.outcomes;
    try {
      return unlessError(publish(store, await outcomes[at]!));
    } catch (error) {
      // A script's undeclared key may never have been here.
      if (isElsewhere(error) && names.some((name) => !store.keyspace.isLocal(name)))
        group.moved ??= new ConcordError("elsewhere", error.message);
      throw error;
    }
  }

  forClient(): Groups {
    return new ClientGroups();
  }

  /** A connection starts its pipelined commands synchronously, so the group is complete in the next microtask. */
  #begin({ transactions }: CommandContext): Group {
    const submit = (): Promise<AttemptOutcome>[] => {
      if (this.#last === group) this.#last = undefined;
      return transactions.runAll([...group.keys], group.bodies, group.areQuick);
    };
    const group: Group = { keys: new Set(), bodies: [], areQuick: true, outcomes: Promise.resolve().then(submit) };
    return (this.#last = group);
  }
}

/** The commands on one draft hold their replies together, so they share a budget. */
const budgets = new WeakMap<Draft, ReplyBudget>();

/** Runs a command on a draft that others share. A CommandError becomes its reply, unless the command has written: that spoils the draft. */
export async function attemptShared(store: CommandContext, draft: Draft, body: Body): Promise<AttemptOutcome> {
  if (budgets.has(draft)) await takeTurns();
  else budgets.set(draft, new ReplyBudget());
  const { changes } = draft;
  const outcome = await attempt(store, draft, body).catch((error: unknown): AttemptOutcome => {
    if (!(error instanceof CommandError) || draft.changes !== changes) throw error;
    return { reply: error, published: [] };
  });
  budgets.get(draft)!.spend(0, sizeOfReply(outcome.reply));
  return outcome;
}
