/** Runs commands as a transaction ("Transactions" in lib/README.md). They get a `CommandContext` whose keys are those of the draft. */
import type { KvValue } from "../../../core/interface/kv.ts";
import type { KeyOperation } from "../../../core/interface/operation.ts";
import { THIS_PROCESS } from "../../../core/interface/requester.ts";
import { localBackend } from "../../../core/transactions/backend.ts";
import type { Draft } from "../../../core/transactions/draft.ts";
import { Transactions, type Turn } from "../../../core/transactions/transactions.ts";
import type { Body, CommandContext } from "../command.ts";
import type { Publication } from "../pubsub/channels.ts";
import type { Reply } from "../reply.ts";
import { keyOf } from "../values.ts";

/** The result of one attempt. Its messages are published only if the attempt commits. */
export interface AttemptOutcome {
  readonly reply: Reply;
  readonly published: readonly Publication[];
}

/** On a draft, a command's group is the transaction itself. */
const IN_TRANSACTION: CommandContext["groups"] = { isOpen: false, run: (draft, _, body) => body(draft), forClient: () => IN_TRANSACTION };

/** Runs `body` as one serializable transaction on the keys of `store`. `keys` need not name all that it reads. */
export async function runAtomically(store: CommandContext, body: Body, keys: readonly Buffer[] = [], turn: Turn = "alone"): Promise<Reply> {
  return publish(store, await store.transactions.run(keys.map(String), (draft) => attempt(store, draft, body), turn));
}

export async function attempt(store: CommandContext, draft: Draft, body: Body): Promise<AttemptOutcome> {
  const published: Publication[] = [];
  const channels: CommandContext["channels"] = {
    ...store.channels,
    publish(publication) {
      published.push(publication);
      return store.channels.countReceivers(publication.channel);
    },
  };
  const reply = await body({
    ...store,
    values: store.values.on(draft),
    drafts: [...(store.drafts ?? []), draft],
    // A script inside MULTI gets a draft of its own, because it may be aborted.
    transactions: new Transactions(localBackend(draft, draft.options)),
    groups: IN_TRANSACTION,
    channels,
    // A transaction never waits, and runs to its end without its client.
    client: THIS_PROCESS,
  });
  return { reply, published };
}

export function publish({ channels, groups, keyspace }: CommandContext, { reply, published }: AttemptOutcome): Reply {
  if (published.length === 0) return reply;
  const send = (): void => {
    for (const publication of published) void channels.publish(publication);
  };
  // A message may tell of the writes, so a primary sends it only once they are confirmed.
  const confirmed = groups === IN_TRANSACTION ? undefined : keyspace.gate.confirmed();
  if (confirmed === undefined) send();
  else confirmed.then(send, () => undefined);
  return reply;
}

/** What a command on one key writes, if anything, and its reply. */
interface Change {
  readonly write?: KeyOperation | undefined;
  readonly reply: Reply;
}

/** Reads one key and then writes it. `decide` may be called several times. */
export function changeKey(
  store: CommandContext,
  arg: Buffer,
  decide: (current: KvValue | undefined, key: string) => Change,
): Promise<Reply> {
  const key = keyOf(arg);
  const body = async (draft: Draft): Promise<Reply> => {
    const { write, reply } = decide(store.values.unlessEmpty(key, draft.get(key)), key);
    if (write !== undefined) await draft.write([write]);
    return reply;
  };
  return store.transactions.run([key], body, "alone");
}
