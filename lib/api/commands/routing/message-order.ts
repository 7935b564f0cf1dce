/**
 * Keeps the messages of one connection in order. A plain PUBLISH leaves from the client's node, but a transaction or a script publishes
 * where it commits: at the primary, or at a holder on a ring. Messages from two nodes could overtake each other.
 *
 * So before a connection publishes from another node than last time, it waits until the earlier node has delivered its messages. A
 * connection that keeps to one way never waits.
 */
import type { Source } from "../../../core/interface/remote.ts";
import { isScript, keysOf, NO_KEYS, type Command, type CommandContext, type Queued } from "../command.ts";
import { OK } from "../reply.ts";
import { forward } from "./send.ts";

/** Only nodes send this. */
export const AWAIT_MESSAGES: Command = {
  name: "AWAITMESSAGES",
  usage: "",
  count: [0, 0],
  effect: "read",
  keys: NO_KEYS,
  about: "Waits until the peers have delivered the messages that this node has published",
  async run({ messagesDelivered }) {
    await messagesDelivered?.();
    return OK;
  },
};

/** A node that does not answer must not stop the publisher. */
const WAIT_MS_MAX = 2_000;

export class MessageOrder {
  /** Where the connection's latest messages were published, unless they are known to be delivered. */
  #last: Source | undefined;
  readonly #pauseUntil: (delivered: Promise<void>) => void;

  constructor(pauseUntil: (delivered: Promise<void>) => void) {
    this.#pauseUntil = pauseUntil;
  }

  /** `next`: where the command would publish. `isIdle`: no earlier command is running. Ask again after those, or after the pause. */
  mayStart(store: CommandContext, next: Source | undefined, isIdle: boolean): boolean {
    if (next === undefined) return true;
    this.#last ??= next;
    if (this.#last === next) return true;
    if (!isIdle) return false;
    this.#pauseUntil(deliveredBy(this.#last, store));
    this.#last = undefined;
    return false;
  }
}

/** Where a command would publish; undefined if it publishes nothing, or if all commands run on this node. */
export function publisherOf(store: CommandContext, command: Command, args: readonly Buffer[]): Source | undefined {
  if (store.keyspace.storesAll || !mayPublish(store, { command, args })) return undefined;
  return isScript(command) ? sourceOf(store, keysOf(command, args)[0]) : store.keyspace.sources.local;
}

/** The same for the commands of a transaction. */
export function publisherOfAll(store: CommandContext, queue: readonly Queued[], watched: string | undefined): Source | undefined {
  if (store.keyspace.storesAll || !queue.some((queued) => mayPublish(store, queued))) return undefined;
  return sourceOf(store, watched ?? queue.find(({ keys }) => keys.length > 0)?.keys[0]);
}

function sourceOf({ keyspace: { sources, gate } }: CommandContext, key: Buffer | string | undefined): Source {
  const source = key === undefined ? gate.keyless() : sources.of(String(key));
  // Transactions on etcd's keys run on this node.
  return source.runCommands === undefined ? sources.local : source;
}

const PUBLISH_WORD = /publish/i;

/** By a cached script's text, which is long. */
const mentions = new WeakMap<Buffer, boolean>();

/** A script is taken to publish if it names the command, gets it as an argument, or is unknown here. */
function mayPublish({ scripts }: CommandContext, { command, args }: Pick<Queued, "command" | "args">): boolean {
  if (!isScript(command)) return command.name.endsWith("PUBLISH");
  const text = command.name.startsWith("EVALSHA") && args.length > 0 ? scripts.find(args[0]!)?.text : args[0];
  const isWord = (arg: Buffer): boolean => arg.length >= "publish".length && arg.length <= "spublish".length && hasWord(arg);
  return text === undefined || mentions.getOrInsertComputed(text, hasWord) || args.some(isWord);
}

function hasWord(bytes: Buffer): boolean {
  return PUBLISH_WORD.test(bytes.toString("latin1"));
}

/** Never rejects. A node of 0.14.0 refuses the command. */
async function deliveredBy(source: Source, store: CommandContext): Promise<void> {
  if (source === store.keyspace.sources.local) return store.messagesDelivered?.();
  const { promise, resolve } = Promise.withResolvers<unknown>();
  using _timer = setTimeout(resolve, WAIT_MS_MAX);
  forward(source, store, AWAIT_MESSAGES, []).then(resolve, resolve);
  await promise;
}
