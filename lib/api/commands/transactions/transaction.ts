/**
 * MULTI, EXEC and WATCH for one connection. The queued commands run as one serializable transaction where their keys are stored; other nodes may briefly
 * show a part of it.
 */
import type { ChangeTracker } from "../../../core/interface/operation.ts";
import { isInEtcd, type Source } from "../../../core/interface/remote.ts";
import { andThen } from "../../../core/routing/keyspace.ts";
import { spread, throwIfFailed } from "../../../core/routing/spread.ts";
import { keysOf, ONE_KEY, type Command, type Queued, type CommandContext } from "../command.ts";
import { NULL_ARRAY, OK, CommandError, Status, type Reply } from "../reply.ts";
import { publisherOfAll } from "../routing/message-order.ts";
import { keyOf } from "../values.ts";
import { WATCHED_HERE } from "./watch-notes.ts";

const QUEUED = new Status("QUEUED");

const WATCHED_MAX = 100_000;

/** The keys that a connection has named in WATCH. An absent key or a collection can get its tag back, so its source looks out for writes. */
interface Watched {
  /** Each key's tag at the time of WATCH; undefined for an absent key. */
  readonly tags: Map<string, string | undefined>;
  /** For the keys of this node. */
  readonly tracker: ChangeTracker;
  /** For the keys of other nodes, whose holder checks them (watch-notes.ts). */
  readonly notes: Map<string, string>;
  /** For agreed keys. Each asks etcd. */
  readonly remoteChecks: (() => Promise<boolean>)[];
  /** The primary's claim at the time of the first WATCH. */
  claim?: string | undefined;
}

/** Only nodes send this form. */
export const WATCH_AT_HOLDER: Command = {
  name: "WATCH",
  usage: "key",
  count: [1, 1],
  effect: "read",
  keys: ONE_KEY,
  about: "Returns a note that stays valid until the key changes",
  run: ({ watchNotes }, [key]) => watchNotes.note(keyOf(key!)),
};

export class Transaction {
  readonly #store: CommandContext;
  #queue: Queued[] | undefined;
  /** A command was rejected instead of queued, so EXEC must fail. */
  #isBroken = false;
  #watched: Watched;

  constructor(store: CommandContext) {
    this.#store = store;
    this.#watched = this.#watchNothing();
  }

  get isOpen(): boolean {
    return this.#queue !== undefined;
  }

  /** The number of commands since MULTI. */
  get queued(): number | undefined {
    return this.#queue?.length;
  }

  /** Where EXEC would publish messages, if any. */
  get publisher(): Source | undefined {
    return publisherOfAll(this.#store, this.#queue ?? [], this.#watched.tags.keys().next().value);
  }

  begin(): Reply {
    if (this.#queue !== undefined) throw new CommandError("ERR MULTI calls can not be nested");
    this.#queue = [];
    return OK;
  }

  queue(command: Pick<Command, "name" | "keys" | "keyPositions" | "run">, args: readonly Buffer[], database = 0): Reply {
    if (this.#isBroken) return QUEUED;
    // Copied, because a view would keep the whole network packet in memory.
    const copies = args.map((one) => Buffer.from(one));
    this.#queue!.push({ command, args: copies, keys: keysOf(command, copies), database });
    return QUEUED;
  }

  break(): void {
    this.#isBroken = true;
    this.#queue &&= [];
  }

  discard(): Reply {
    if (this.#queue === undefined) throw new CommandError("ERR DISCARD without MULTI");
    this.#end();
    return OK;
  }

  watch(keys: readonly Buffer[]): Reply | Promise<Reply> {
    if (this.#queue !== undefined) throw new CommandError("ERR WATCH inside MULTI is not allowed");
    const names = [...new Set(keys.map(keyOf))];
    const watched = this.#watched;
    return andThen(this.#store.keyspace.reader(names, { omitsMembers: true }), (reader) => {
      // The connection may have closed meanwhile.
      if (watched !== this.#watched) return OK;
      watched.claim ??= this.#store.keyspace.gate.claim();
      const { keyspace, values } = this.#store;
      const remote: string[] = [];
      for (const name of names.filter((one) => !watched.tags.has(one))) {
        const isLocal = keyspace.isLocal(name);
        // A primary's read has waited for its second copy. A key created meanwhile would go unnoticed, so local keys are read again.
        const value = (isLocal ? keyspace.kv : reader).get(name);
        if (watched.tags.size >= WATCHED_MAX)
          throw new CommandError(`ERR a connection can watch ${WATCHED_MAX} keys at most`, "write-size");
        watched.tags.set(name, value?.tag);
        // Neither a string's tag nor a revision of etcd ever returns.
        if (value !== undefined && (values.kindOf(name, value) === "string" || isInEtcd(keyspace.sources.of(name)))) continue;
        if (isLocal) {
          watched.tracker.add(name);
          watched.notes.set(name, WATCHED_HERE);
        } else remote.push(name);
      }
      return remote.length === 0 ? OK : this.#fetchNotes(remote, watched).then(() => OK);
    });
  }

  /** Has the sources of the keys that are stored elsewhere look out for their writes. */
  async #fetchNotes(keys: readonly string[], watched: Watched): Promise<void> {
    const { keyspace, routed } = this.#store;
    const fetchNote = async (key: string) => (await routed.run(this.#store, WATCH_AT_HOLDER, [Buffer.from(key)])) as string;
    const items = keys.map((key) => ({ key }));
    const parts = await spread(keyspace.sources, items, { isLoose: true }, async (source, some) => {
      if (source.noteAbsence !== undefined) watched.remoteChecks.push(await source.noteAbsence(some.map(({ key }) => key)));
      else if (source.runCommands !== undefined)
        await Promise.all(some.map(async ({ key }) => watched.notes.set(key, await fetchNote(key))));
    });
    throwIfFailed(parts, "read");
  }

  unwatch(): Reply {
    this.#watched.tracker.stop();
    this.#watched = this.#watchNothing();
    return OK;
  }

  async execute(): Promise<Reply> {
    const queue = this.#queue;
    const isBroken = this.#isBroken;
    const watched = this.#watched;
    if (queue === undefined) throw new CommandError("ERR EXEC without MULTI");
    // These keys stay watched until the commit, even if the connection closes first.
    this.#watched = this.#watchNothing();
    this.#end();
    try {
      if (isBroken) throw new CommandError("EXECABORT Transaction discarded because of previous errors.");
      for (const wasWritten of watched.remoteChecks) if (await wasWritten()) return NULL_ARRAY;
      const together = { queue, watched: watched.tags, notes: watched.notes, claim: watched.claim, wasWritten: watched.tracker.hasChanged };
      const { keyspace, client, routed } = this.#store;
      const run = () => routed.runTogether(this.#store, together);
      const isWrite = queue.some(({ command }) => "effect" in command && command.effect !== "read");
      return await (isWrite ? keyspace.admitting(client, run) : run());
    } finally {
      watched.tracker.stop();
    }
  }

  #end(): void {
    this.#queue = undefined;
    this.#isBroken = false;
    this.unwatch();
  }

  #watchNothing(): Watched {
    return { tags: new Map(), tracker: this.#store.keyspace.kv.track("writes"), notes: new Map(), remoteChecks: [] };
  }
}
