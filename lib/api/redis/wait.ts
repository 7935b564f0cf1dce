/** WAIT and WAITAOF: count the other nodes that hold the writes of one connection. They use the acknowledgements of pushes. */
import type { Source } from "../../core/interface/remote.ts";
import { andThen } from "../../core/routing/keyspace.ts";
import { keysOf, NO_KEYS, parseInteger, runRouted, type Command, type CommandContext } from "../commands/command.ts";
import { CommandError } from "../commands/reply.ts";
import { awaitCopies, WAIT_AT_HOLDER } from "../commands/routing/copies.ts";
import type { Session, SessionCommand } from "./session-types.ts";

export const WAIT_COMMANDS: readonly SessionCommand[] = [
  {
    name: "WAIT",
    usage: "nodes milliseconds",
    count: [2, 2],
    keys: NO_KEYS,
    about: "Waits until this many other nodes hold the connection's writes; returns how many do",
    waits: true,
    run: (session, [nodes, ms]) => waitFor(session, nodes!, ms!),
  },
  {
    name: "WAITAOF",
    usage: "local nodes milliseconds",
    count: [3, 3],
    keys: NO_KEYS,
    about: "Like WAIT, for nodes with a disk; also returns 1 if this node has the writes on disk",
    waits: true,
    run(session, [local, nodes, ms]) {
      const { isDurable } = session.about;
      if (parseInteger(local!) > 0 && !isDurable)
        throw new CommandError("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled: start the node with --data");
      // Among nodes that all have disks, it is a plain WAIT.
      const onDisk = !isDurable || session.store.replication?.hasPeerInMemory() === true;
      return andThen(waitFor(session, nodes!, ms!, onDisk), (peers) => [Number(isDurable), peers]);
    },
  },
];

function waitFor(session: Session, nodes: Buffer, ms: Buffer, onDisk = false): number | Promise<number> {
  const peers = parseInteger(nodes);
  const timeoutMs = parseInteger(ms);
  if (timeoutMs < 0) throw new CommandError("ERR timeout is negative");
  return session.waitFor(peers, timeoutMs, onDisk);
}

/** Stands for the keys of a command that names none, such as a script. They are all at the primary. */
const ANY_KEY = "*";

/** Remembers when a connection began to write, and where. The first write after a WAIT begins anew. */
export class WriteTracker {
  #sinceMs = Infinity;
  #hasWaited = true;
  #hasLocal = true;
  /** One written key for each source other than this node. */
  readonly #remote = new Map<Source, Buffer>();

  /** Call before the write. */
  note(store: CommandContext, command: Command, args: readonly Buffer[]): void {
    const { replication, keyspace } = store;
    if (this.#hasWaited) {
      this.#hasWaited = false;
      this.#sinceMs = replication?.now() ?? 0;
      this.#hasLocal = keyspace.storesAll;
      if (this.#remote.size > 0) this.#remote.clear();
    }
    if (keyspace.storesAll) return;
    const keys = keysOf(command, args);
    if (keys.length === 0 && keyspace.isOneServer) this.noteKey(store, ANY_KEY);
    for (const key of keys) this.noteKey(store, key.toString("utf8"));
  }

  /** Adds a key to the write that `note` has begun. */
  noteKey({ keyspace: { sources } }: Pick<CommandContext, "keyspace">, key: string): void {
    const source = sources.of(key);
    if (source === sources.local) this.#hasLocal = true;
    else if (!this.#remote.has(source)) this.#remote.set(source, Buffer.from(key));
  }

  /** Keys that are stored in different places have different holders, so the smallest count is the result. */
  waitFor(store: CommandContext, peers: number, timeoutMs: number, onDisk: boolean): number | Promise<number> {
    this.#hasWaited = true;
    const here = () => awaitCopies(store, this.#sinceMs, peers, timeoutMs, onDisk);
    if (this.#remote.size === 0) return here();
    const numbers = [peers, timeoutMs, Math.ceil((store.replication?.now() ?? 0) - this.#sinceMs)].map((one) => Buffer.from(String(one)));
    const counts = [...this.#remote].map(async ([source, key]) => {
      if (source.runCommands !== undefined) {
        const count = (await runRouted(store, WAIT_AT_HOLDER, [key, ...numbers, ...(onDisk ? [Buffer.from("DISK")] : [])])) as number;
        // A holder can vouch only for the writes that it has accepted itself.
        return source.hasLeftWrites?.((store.replication?.now() ?? 0) - this.#sinceMs) === true ? 0 : count;
      }
      // An agreed write was on a majority before its reply.
      return (await source.holders(key.toString("utf8"))).filter(({ holds }) => holds === "same").length;
    });
    return Promise.all([...counts, Promise.resolve(this.#hasLocal ? here() : Infinity)]).then((all) => Math.min(...all));
  }
}
