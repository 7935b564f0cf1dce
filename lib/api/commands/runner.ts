/**
 * Runs single commands without a Redis connection, for gRPC's RunCommand and the console.
 *
 * All protocols of a node share one runner and its context. This serialises read-modify-write commands on a key, and gives each INCR a
 * distinct result.
 */
import type { LocalKv } from "../../core/interface/operation.ts";
import type { Replication } from "../../core/interface/replication.ts";
import { THIS_PROCESS, type Requester } from "../../core/interface/requester.ts";
import type { Reserve } from "../../core/interface/reserve.ts";
import { Keyspace } from "../../core/routing/keyspace.ts";
import type { Log } from "../../core/ports.ts";
import type { Policies } from "../../core/policy/names.ts";
import { nodeBackend } from "../../core/transactions/backend.ts";
import type { KeyAccess } from "../../core/transactions/draft.ts";
import { Transactions } from "../../core/transactions/transactions.ts";
import { WaitingClients } from "./collections/blocking.ts";
import { ClientGroups } from "./transactions/group-commit.ts";
import { createChannels, type CountSubscribers, type ToPeers } from "./pubsub/channels.ts";
import { checkArity, runRouted, type CommandContext } from "./command.ts";
import { COMMANDS } from "./commands.ts";
import { ClientPause } from "./client-pause.ts";
import { Cursors } from "./cursors.ts";
import { argumentsIn } from "./databases.ts";
import { createKeyEvents } from "./pubsub/key-events.ts";
import { unknownCommand } from "./unsupported.ts";
import { RecentPops } from "./recent-pops.ts";
import { Refusals } from "./refusals.ts";
import { NULL_ARRAY, toCommandError, type Reply } from "./reply.ts";
import { fetchingFirst } from "./routing/fetch-first.ts";
import { runForwarded } from "./routing/receive.ts";
import { createCommandRouting } from "./routing/routed-commands.ts";
import { Scripts } from "./scripting/scripts.ts";
import { WatchNotes } from "./transactions/watch-notes.ts";
import { isTurnOver, nextTurn, takeTurns } from "../../runtime/turns.ts";
import { createValues } from "./values.ts";

export interface RunnerDeps extends Pick<CommandContext, "onBulkDeletion" | "messagesDelivered"> {
  readonly kv: LocalKv;
  /** By default `kv` has every key. */
  readonly keyspace?: Keyspace;
  /** Without it, a transaction can lose to other writers until it gives up with BUSY. */
  readonly reserve?: Reserve;
  /** Without it, WAIT counts no peers. */
  readonly replication?: Replication | undefined;
  readonly hasRivalWriters?: () => boolean;
  readonly policies: Policies;
  /** By default the largest value that any node accepts. */
  readonly valueBytesMax?: number;
  /** Cluster time. */
  readonly nowMs: () => number;
  /** Forwards a published message to the other nodes. */
  readonly toPeers: ToPeers;
  /** Counts the subscribers of channels on the other nodes. */
  readonly countAtPeers?: CountSubscribers;
  readonly log?: Log;
}

export interface CommandRunner {
  readonly store: CommandContext;
  /** The token role that a command needs; undefined for an unknown command. The name is case-insensitive. */
  roleFor(name: string): "ro" | "rw" | undefined;
  /** For example `run("HSET", ["user:7", "name", "Ann"])`. Errors that are meant for the client are CommandErrors. */
  run(name: string, args: readonly (string | Uint8Array)[], client: Requester): Promise<Reply>;
  /**
   * Answers `Source.runCommands` of another node. Rejects with `elsewhere`, having written nothing, unless this node stores the keys.
   * A blocking command only waits with a `signal`, which must abort when the other node stops waiting for the answer.
   */
  runForwarded(request: Uint8Array, signal?: AbortSignal, isAway?: () => boolean): Promise<Uint8Array>;
}

export function createCommandRunner({
  kv,
  keyspace = new Keyspace(kv),
  reserve,
  replication,
  hasRivalWriters = () => false,
  policies,
  valueBytesMax = 8 * 1024 * 1024,
  nowMs,
  toPeers,
  countAtPeers,
  onBulkDeletion,
  messagesDelivered,
  log,
}: RunnerDeps): CommandRunner {
  const keys: KeyAccess = { get: (key) => kv.get(key), write: kv.apply };
  const values = createValues(keys, policies);
  const backend = nodeBackend(kv, { nowMs, random: Math.random, policyOf: (key) => values.policyOf(key), pause: takeTurns }, reserve);
  const channels = createChannels(toPeers, countAtPeers);
  const store: CommandContext = {
    ...{ keyspace, replication, routed: fetchingFirst(createCommandRouting(keyspace), keyspace), watchNotes: new WatchNotes(kv) },
    ...{ groups: new ClientGroups(), blocking: new WaitingClients(kv), pops: new RecentPops(nowMs), database: 0, client: THIS_PROCESS },
    ...{ values, transactions: new Transactions(backend, nextTurn), cursors: new Cursors() },
    ...{ channels, keyEvents: createKeyEvents(values, keyspace, channels), scripts: new Scripts(keys), nowMs, pause: new ClientPause() },
    ...{ valueBytesMax, hasRivalWriters, nodeCommands: new Map(), onBulkDeletion, messagesDelivered, refusals: new Refusals(nowMs, log) },
  };
  return {
    store,
    async runForwarded(request, signal, isAway) {
      if (isTurnOver()) await nextTurn();
      return runForwarded(signal === undefined ? store : { ...store, client: { ...THIS_PROCESS, signal, isAway } }, request);
    },
    roleFor(name) {
      const effect = COMMANDS.get(name.toUpperCase())?.effect;
      return effect === undefined ? undefined : effect === "read" ? "ro" : "rw";
    },
    async run(name, args, client) {
      const command = COMMANDS.get(name.toUpperCase());
      if (command === undefined) throw unknownCommand(name.toUpperCase());
      checkArity(command, args);
      try {
        const reply = await runRouted({ ...store, client }, command, argumentsIn(0, command, args.map(bytesOf)));
        return reply === NULL_ARRAY ? null : reply;
      } catch (error) {
        throw toCommandError(error) ?? error;
      }
    },
  };
}

function bytesOf(arg: string | Uint8Array): Buffer {
  return typeof arg === "string" ? Buffer.from(arg, "utf8") : Buffer.from(arg.buffer, arg.byteOffset, arg.byteLength);
}
