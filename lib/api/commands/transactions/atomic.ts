/** Runs several commands as one serializable transaction on this node: against a draft (draft.ts), which is then validated and committed (changes.ts). */
import type { Publication } from "../pubsub/channels.ts";
import type { Store } from "../command.ts";
import { createCounters } from "../counters.ts";
import type { Reply } from "../reply.ts";
import { createChanges } from "./changes.ts";
import { createDraft } from "./draft.ts";

/** On a draft, a command's group is the transaction itself. */
const IN_TRANSACTION: Store["groups"] = { isOpen: false, run: (draft, _, body) => body(draft), forClient: () => IN_TRANSACTION };

/**
 * `body` may span many event loop iterations, and is called again with a new draft after a conflict. If it rejects, nothing is written.
 * The transaction waits behind others that use any of `keys`. The list need not be complete: every key that `body` reads is validated.
 */
export async function runAtomically(store: Store, body: (draft: Store) => Promise<Reply>, keys: readonly Buffer[] = []): Promise<Reply> {
  const committed = await store.changes.transact(keys.map(String), async (snapshot) => {
    const draft = createDraft(store.values.kv, store.nowMs, {
      policyOf: (key) => store.values.policyOf(key),
      wholeValues: store.wholeValues,
    });
    for (const key of snapshot) draft.kv.get(key);
    const values = store.values.on(draft.kv);
    const published: Publication[] = [];
    const channels: Store["channels"] = {
      ...store.channels,
      publish(publication) {
        published.push(publication);
        return store.channels.countReceivers(publication.channel);
      },
    };
    const writers = { changes: createChanges(values), counters: createCounters(draft.kv), groups: IN_TRANSACTION };
    const reply = await body({ ...store, ...writers, values, channels, signal: undefined });
    return { reads: draft.reads(), writes: draft.writes(), result: { reply, published } };
  });
  for (const publication of committed.published) store.channels.publish(publication);
  return committed.reply;
}

/** Transactions on the returned store never delay other clients, even when they retry. They are validated as usual. */
export function withOwnQueues(store: Store): Store {
  return { ...store, changes: createChanges(store.values) };
}
