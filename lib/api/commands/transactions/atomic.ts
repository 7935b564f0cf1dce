/**
 * Runs commands on a draft of what they change (draft.ts) and writes that as one batch, so that nothing comes between them on this node. When somebody else
 * has written to one of their keys meanwhile, they are run anew on what is there now.
 */
import { createChanges, wasWritten } from "./changes.ts";
import type { Publication } from "../../redis/channels.ts";
import type { Store } from "../command.ts";
import { createCounters } from "../counters.ts";
import { createDraft } from "./draft.ts";
import { Refused, type Reply } from "../reply.ts";

/** As with other changes (changes.ts). */
const PAUSE_MS = 1;
const TRIES = 2_000;

/** `run` may be called several times. */
export async function runTogether(store: Store, run: (store: Store) => Promise<Reply>): Promise<Reply> {
  const { kv } = store.values;
  for (let left = TRIES; left > 0; left--) {
    const draft = createDraft(kv, store.nowMs);
    const values = store.values.on(draft.kv);
    const published: Publication[] = [];
    const channels: Store["channels"] = {
      ...store.channels,
      publish(publication) {
        published.push(publication);
        return store.channels.reach(publication.channel);
      },
    };
    const reply = await run({ ...store, values, changes: createChanges(values), counters: createCounters(draft.kv), channels });
    const operations = draft.operations();
    if (operations.length === 0 || (await wasWritten(kv, ...operations))) {
      for (const publication of published) store.channels.publish(publication);
      return reply;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  throw new Refused("BUSY others write to these keys all the time; try again");
}
