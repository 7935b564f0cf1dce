/** Runs a read in turns with other clients, and yet on one state. */
import { ConcordError } from "../../../core/errors.ts";
import { withPauses, type Steps } from "../../../core/steps.ts";
import type { KeyAccess } from "../../../core/transactions/draft.ts";
import type { CommandContext } from "../command.ts";
import type { Reply } from "../reply.ts";
import { inTurns, takeTurns } from "../../../runtime/turns.ts";

type Read = (store: CommandContext) => Steps<Reply>;

/** Most reads end within their turn, and need neither a promise nor validation. The others start again as a transaction. */
export function readInTurns(store: CommandContext, keys: readonly Buffer[], read: Read): Reply | Promise<Reply> {
  if (store.drafts !== undefined) return inTurns(read(store));
  const steps = read(keys.length > 1 ? atOneTime(store) : store);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    const pause = takeTurns();
    if (pause !== undefined) return pause.then(() => readAsTransaction(store, keys, read));
  }
}

function readAsTransaction(store: CommandContext, keys: readonly Buffer[], read: Read): Promise<Reply> {
  return store.transactions.read(keys.map(String), async (reads) =>
    withPauses(read(readingWith(store, reads.get)), (last) => {
      if (store.client.isGone()) throw new ConcordError("unavailable", "the client has closed its connection");
      // The next attempt makes writers wait, so this one completes a count that the next can reuse.
      if (reads.hasChanged && last !== "remembered") throw new ConcordError("condition-failed", "a key has changed during the read");
      return takeTurns();
    }),
  );
}

/** Keys with the same deadline expire together. */
function atOneTime(store: CommandContext): CommandContext {
  const nowMs = store.nowMs();
  return readingWith(store, (key) => store.keyspace.kv.getAt(key, nowMs));
}

function readingWith(store: CommandContext, get: KeyAccess["get"]): CommandContext {
  return { ...store, values: store.values.on({ ...store.values.kv, get }) };
}
