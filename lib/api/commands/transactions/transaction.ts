/**
 * MULTI, EXEC and WATCH for one connection. The queued commands run as one serializable transaction on this node (atomic.ts); other nodes may briefly
 * show a part of it.
 */
import { keysOf, type Command, type Store } from "../command.ts";
import { NULL_ARRAY, OK, CommandError, toCommandError, Status, type Reply } from "../reply.ts";
import { runAtomically, withOwnQueues } from "./atomic.ts";
import { keyOf } from "../values.ts";
import { WatchedKeys } from "./watched-keys.ts";

interface Queued {
  readonly command: Pick<Command, "name" | "run">;
  readonly args: readonly Buffer[];
  readonly keys: readonly Buffer[];
}

const QUEUED = new Status("QUEUED");

const QUEUED_MAX = 10_000;

export class Transaction {
  readonly #store: Store;
  #queue: Queued[] | undefined;
  /** A command was rejected instead of queued, so EXEC must fail. */
  #isBroken = false;
  #watched: WatchedKeys;

  constructor(store: Store) {
    this.#store = store;
    this.#watched = new WatchedKeys(store.values.kv);
  }

  get isOpen(): boolean {
    return this.#queue !== undefined;
  }

  begin(): Reply {
    if (this.#queue !== undefined) throw new CommandError("ERR MULTI calls can not be nested");
    this.#queue = [];
    return OK;
  }

  queue(command: Pick<Command, "name" | "keys" | "run">, args: readonly Buffer[]): Reply {
    if (this.#queue!.length >= QUEUED_MAX) throw new CommandError(`ERR a transaction is limited to ${QUEUED_MAX} commands`);
    // Copied, because a view would keep the whole network packet in memory.
    const copies = args.map((one) => Buffer.from(one));
    this.#queue!.push({ command, args: copies, keys: keysOf(command, copies) });
    return QUEUED;
  }

  break(): void {
    this.#isBroken = true;
  }

  discard(): Reply {
    if (this.#queue === undefined) throw new CommandError("ERR DISCARD without MULTI");
    this.#end();
    return OK;
  }

  watch(keys: readonly Buffer[]): Reply {
    if (this.#queue !== undefined) throw new CommandError("ERR WATCH inside MULTI is not allowed");
    for (const key of keys) this.#watched.add(keyOf(key));
    return OK;
  }

  unwatch(): Reply {
    this.#watched.clear();
    return OK;
  }

  async execute(): Promise<Reply> {
    const [queue, isBroken, watched] = [this.#queue, this.#isBroken, this.#watched];
    if (queue === undefined) throw new CommandError("ERR EXEC without MULTI");
    // These keys stay watched until the commit, even if the connection closes first.
    this.#watched = new WatchedKeys(this.#store.values.kv);
    this.#end();
    try {
      if (isBroken) throw new CommandError("EXECABORT Transaction discarded because of previous errors.");
      const keys = [...watched.keys.map((key) => Buffer.from(key)), ...queue.flatMap((queued) => queued.keys)];
      const body = async (draft: Store): Promise<Reply> => (watched.haveChanged(draft.values.kv) ? NULL_ARRAY : runAll(queue, draft));
      // A read-only token can send a slow script. Writers must not queue behind it.
      const hasReadOnlyScript = queue.some(({ command }) => command.name.endsWith("_RO"));
      return await runAtomically(hasReadOnlyScript ? withOwnQueues(this.#store) : this.#store, body, keys);
    } finally {
      watched.clear();
    }
  }

  #end(): void {
    this.#queue = undefined;
    this.#isBroken = false;
    this.#watched.clear();
  }
}

/** As in Redis, a failed command does not stop the others. */
async function runAll(queue: readonly Queued[], store: Store): Promise<Reply[]> {
  const replies: Reply[] = [];
  for (const { command, args } of queue) {
    try {
      replies.push(await command.run(store, args));
    } catch (error) {
      const commandError = toCommandError(error);
      if (commandError === undefined) throw error;
      replies.push(commandError);
    }
  }
  return replies;
}
