/**
 * The Command type, and helpers that parse arguments. Commands do not depend on connections, so Redis, gRPC and the console can share them.
 */
import type { Collection } from "../../core/interface/collections.ts";
import type { Delete, Touch } from "../../core/interface/operation.ts";
import type { Source } from "../../core/interface/remote.ts";
import type { Replication } from "../../core/interface/replication.ts";
import type { Requester } from "../../core/interface/requester.ts";
import type { Keyspace } from "../../core/routing/keyspace.ts";
import type { Draft } from "../../core/transactions/draft.ts";
import type { Transactions } from "../../core/transactions/transactions.ts";
import type { WatchNotes } from "./transactions/watch-notes.ts";
import type { Channels } from "./pubsub/channels.ts";
import type { ClientPause } from "./client-pause.ts";
import type { Cursors } from "./cursors.ts";
import type { KeyEvents } from "./pubsub/key-events.ts";
import type { RecentPops } from "./recent-pops.ts";
import type { Refusals } from "./refusals.ts";
import { CommandError, type Reply } from "./reply.ts";
import type { Scripts } from "./scripting/scripts.ts";
import type { Values } from "./values.ts";

/**
 * - `read`: replies from durable state.
 * - `write`: submits its write as soon as it is called, so several can be pipelined.
 * - `change`: read-modify-write.
 * - `grouped`: read-modify-write through `CommandContext.groups`, so several can be pipelined.
 * - `blocking`: a pop, or a read of streams, that may wait.
 */
export type Effect = "read" | "write" | "change" | "grouped" | "blocking";

export interface CommandContext {
  readonly values: Values;
  /** The keys of the whole cluster, for commands that name no key. `values` has only those that a routed command may use. */
  readonly keyspace: Keyspace;
  readonly routed: CommandRouting;
  readonly watchNotes: WatchNotes;
  readonly replication: Replication | undefined;
  /** On the keys of `values`. */
  readonly transactions: Transactions;
  readonly groups: Groups;
  readonly blocking: Blocking;
  readonly pops: RecentPops;
  readonly cursors: Cursors;
  readonly pause: ClientPause;
  readonly refusals: Refusals;
  readonly channels: Channels;
  /** Resolves when the peers have delivered what this node has published so far. */
  readonly messagesDelivered?: (() => Promise<void>) | undefined;
  readonly keyEvents: KeyEvents;
  readonly scripts: Scripts;
  /** Cluster time. */
  readonly nowMs: () => number;
  /** For scripts, and for commands that name no key. Keys among the arguments already have their database's prefix (databases.ts). */
  readonly database: number;
  readonly client: Requester;
  readonly onBulkDeletion?: ((deletion: BulkDeletion) => void) | undefined;
  /** For WAIT: is told the keys that a command writes without naming them. */
  readonly onUnnamedWrite?: (key: string) => void;
  readonly valueBytesMax: number;
  /** Whether other nodes may accept writes of this node's keys at the same time. */
  readonly hasRivalWriters: () => boolean;
  readonly isInScript?: boolean;
  /** Commands about the node that scripts may call. The Redis server adds them, because it has the figures. */
  readonly nodeCommands: Map<string, Command>;
  /** Within a transaction: its draft, after those of the transactions around it. */
  readonly drafts?: readonly Draft[];
  /** For a Redis Cluster client: selects the keys that this node lists and counts, by the names that the client uses. */
  readonly ownKeys?: (() => Promise<(key: string) => boolean>) | undefined;
}

/** A request that has deleted keys by a scope, on any interface. */
export interface BulkDeletion {
  readonly client: Requester;
  readonly kind: "FLUSHALL" | "FLUSHDB" | "prefix" | "batch";
  /** The client's text. */
  readonly scope?: string;
  /** Undefined for all. */
  readonly database: number | undefined;
  readonly keys: number;
  /** The client may send another request for the same deletion. */
  readonly mayContinue?: boolean;
}

/** May be called again after a conflict. If it throws, nothing is written. */
export type Body = (draft: CommandContext) => Promise<Reply>;

/** Group commit (transactions/group-commit.ts). */
export interface Groups {
  /** Whether a command that is run now shares the commit of this client's previous one, and so cannot overtake it. */
  readonly isOpen: boolean;
  /** Resolves once the writes of `body` are durable. `isQuick`: it may share a commit with commands on other keys. */
  run(store: CommandContext, keys: readonly Buffer[], body: Body, isQuick?: boolean): Promise<Reply>;
  /** Returns the handle for another client. */
  forClient(): Groups;
}

/** The clients that wait in a pop (collections/blocking.ts). */
export interface Blocking {
  /** The number of clients that have found nothing and wait. */
  readonly clients: number;
  /**
   * Waits until a key has members, the time is up or the client's signal aborts. Without a signal it does not wait, and resolves with `otherwise`:
   * a transaction cannot wait, and any other caller could leave unnoticed and lose the element.
   */
  pop(store: CommandContext, pop: Pop, timeoutMs: number, otherwise: Reply): Promise<Reply>;
  /** By key: the ms that a collection had left when a pop emptied it, for members that are put back. A step of the time cannot end them. */
  readonly deadlines: Map<string, number>;
  /** Has every client look at its keys again, because they may have moved. */
  recheck(): void;
  /** Call when a node polls for its results again. Its clients may have been passed over meanwhile. */
  offerAgain(): void;
  /** Ends every wait with an error, now and from now on. */
  stop(): void;
}

export interface Pop {
  readonly type: "list" | "zset" | "stream";
  /** The keys to pop from, in order of preference. */
  readonly keys: readonly Buffer[];
  readonly destination?: Buffer;
  /** Only for streams, whose readers remove nothing: whether the key at this index has something to read. */
  readonly hasNews?: (stream: Collection, index: number) => boolean;
  /**
   * For a consumer: its group's name, and an item for each consumer of that group who would find something. Its wait also ends when a key
   * is deleted or gets another type. `take` then throws. `register` creates a consumer that has to wait.
   */
  readonly group?: {
    readonly name: string;
    news(stream: Collection): Iterator<unknown>;
    register(draft: CommandContext): Promise<unknown>;
  };
  /** Pops from a key that has members. */
  take(draft: CommandContext, key: Buffer): Promise<Taken>;
}

export interface Taken {
  readonly reply: Reply;
  /** Returns the members to their key, if the reply is their only copy and cannot be delivered. */
  readonly putBack?: (store: CommandContext) => Promise<unknown>;
}

/** Runs commands where their keys are stored (routing/routed-commands.ts). */
export interface CommandRouting {
  /** Whether this node stores all keys of the command. Only then does a write take effect in the order of the calls. */
  isLocal(command: Command, args: readonly Buffer[]): boolean;
  /** The source to which the command can travel in a pipeline (routing/pipeline.ts); undefined if it must run alone. */
  pipelineTo(command: Command, args: readonly Buffer[]): Source | undefined;
  /** Like `command.run`. A read of local keys returns without a promise. */
  run(store: CommandContext, command: Command, args: readonly Buffer[]): Reply | Promise<Reply>;
  runTogether(store: CommandContext, together: Together): Promise<Reply>;
}

export interface Queued {
  readonly command: Pick<Command, "name" | "run">;
  readonly args: readonly Buffer[];
  readonly keys: readonly Buffer[];
  /** By default that of the store. */
  readonly database?: number | undefined;
}

/** The commands of one transaction. */
export interface Together {
  readonly queue: readonly Queued[];
  /** Each watched key's tag at the time of WATCH; undefined for an absent key. */
  readonly watched: ReadonlyMap<string, string | undefined>;
  /** Whether a watched key has been written since, although its tag may be the same again. */
  readonly wasWritten?: () => boolean;
  /** The holder's notes for the absent keys and the collections (transactions/watch-notes.ts). */
  readonly notes?: ReadonlyMap<string, string>;
  /** The primary's claim at the time of WATCH. The transaction aborts under any other. */
  readonly claim?: string | undefined;
}

export interface Command {
  /** In upper case. */
  readonly name: string;
  /** The arguments, in the notation of a manual. */
  readonly usage: string;
  /** The allowed number of arguments. */
  readonly count: readonly [min: number, max: number];
  readonly effect: Effect;
  /** For a command whose options can make it read before it writes, or wait. */
  readonly effectWith?: (args: readonly Buffer[]) => Effect;
  /** The positions of the keys among the arguments, as COMMAND reports them. */
  readonly keys: readonly [first: number, last: number, step: number];
  /** Replaces `keys` if the positions depend on the arguments. They count from 0, and the arguments may be invalid. */
  readonly keyPositions?: (args: readonly Buffer[]) => readonly number[];
  readonly about: string;
  /** The command concerns all keys and does not see a draft, so it cannot run in a transaction. */
  readonly readsAllKeys?: boolean;
  /** Throws or rejects with errors that `toCommandError` can convert. */
  run(store: CommandContext, args: readonly Buffer[]): Reply | Promise<Reply>;
  /** The same reply in pages, for when `run` has thrown OverBudgetError. Members that change meanwhile may or may not be included. */
  readonly inPages?: (store: CommandContext, args: readonly Buffer[]) => Pages;
}

/** Calls `onPage` with each part of a list, set or map: at least once, and until it returns false. */
export type Pages = (onPage: (page: Reply) => boolean) => Promise<void>;

/** Runs a client's command, wherever its keys are stored. */
export function runRouted(store: CommandContext, command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
  if (command.effect === "read") return store.routed.run(store, command, args);
  return store.keyspace.admitting(store.client, () => store.routed.run(store, command, args));
}

export const MANY = Infinity;
export const NO_KEYS = [0, 0, 0] as const;
export const ONE_KEY = [1, 1, 1] as const;
export const TWO_KEYS = [1, 2, 1] as const;
export const ALL_KEYS = [1, -1, 1] as const;

/** `keyPositions` for keys that follow their number, which is at this position. */
export function countedKeys(at: number): NonNullable<Command["keyPositions"]> {
  return (args) => Array.from({ length: Math.min(Number(String(args[at])) || 0, args.length - at - 1) }, (_, i) => at + 1 + i);
}

export function keyPositionsOf({ keys, keyPositions }: Pick<Command, "keys" | "keyPositions">, args: readonly Buffer[]): readonly number[] {
  if (keyPositions !== undefined) return args.length === 0 ? [] : keyPositions(args);
  const [first, last, step] = keys;
  const end = Math.min(args.length, last < 0 ? args.length + 1 + last : last);
  const positions: number[] = [];
  if (first > 0) for (let at = first - 1; at < end; at += step) positions.push(at);
  return positions;
}

/** The keys among a command's arguments. */
export function keysOf(command: Pick<Command, "keys" | "keyPositions">, args: readonly Buffer[]): readonly Buffer[] {
  return keyPositionsOf(command, args).map((at) => args[at]!);
}

export function effectOf({ effect, effectWith }: Command, args: readonly Buffer[]): Effect {
  return effectWith === undefined ? effect : effectWith(args);
}

export function isScript({ name }: Pick<Command, "name">): boolean {
  return name.startsWith("EVAL");
}

export function syntaxError(problem: string): CommandError {
  return new CommandError(`ERR syntax error: ${problem}`);
}

/** Throws CommandError. */
export function parseInteger(arg: Buffer): number {
  const text = arg.toString("latin1");
  const number = /^-?\d{1,16}$/.test(text) ? Number(text) : NaN;
  if (Number.isSafeInteger(number)) return number;
  const message = "ERR value is not an integer or out of range: the maximum is 2^53 - 1";
  throw /^-?\d{16,19}$/.test(text) ? new CommandError(`${message}, not 2^63 - 1`, "number-range") : new CommandError(message);
}

/** Throws CommandError. */
export function checkArity({ name, count: [min, max], usage }: Pick<Command, "name" | "count" | "usage">, args: readonly unknown[]): void {
  if (args.length >= min && args.length <= max) return;
  throw new CommandError(`ERR wrong number of arguments for '${name.toLowerCase()}' command: ${name} ${usage}`.trimEnd());
}

/** An option name in upper case. */
export function optionName(arg: Buffer | undefined): string {
  return arg === undefined ? "" : arg.toString("latin1").toUpperCase();
}

/** Evaluates NX, XX, GT or LT. A key without expiry counts as having an infinite TTL. */
export function mayExpire(option: string, currentTtlMs: number | undefined, ttlMs: number): boolean {
  if (option === "NX") return currentTtlMs === undefined;
  if (option === "XX") return currentTtlMs !== undefined;
  if (option === "GT") return ttlMs > (currentTtlMs ?? Infinity);
  return option !== "LT" || ttlMs < (currentTtlMs ?? Infinity);
}

/** Sets a key's TTL, or removes it. An expiry in the past deletes the key. */
export function expiring(key: string, ttlMs: number | undefined): Touch | Delete {
  return ttlMs === undefined || ttlMs > 0 ? { kind: "touch", key, ttlMs } : { kind: "delete", key };
}

/** Options that are followed by a time. */
export const EXPIRY_OPTIONS: readonly string[] = ["EX", "PX", "EXAT", "PXAT"];

/** The store's own limit (lib/cluster/kv/kv.ts). */
const TTL_MS_MAX = 100 * 366 * 86_400_000;

/** Returns milliseconds from now, at most the limit: programs write "never" as their longest duration. Throws CommandError. */
export function timeToLive(unit: string, arg: Buffer | undefined, nowMs: number, command: string): number {
  if (arg === undefined) throw syntaxError(`${unit} needs a time`);
  // An integer beyond 2^53 is still valid in Redis, so it must not get the "not an integer" error.
  const text = arg.toString("latin1");
  const number = /^-?\d{16,19}$/.test(text) ? Number(text) : parseInteger(arg);
  const ms = unit.startsWith("P") ? number : number * 1000;
  const ttlMs = unit.endsWith("AT") ? ms - nowMs : ms;
  if (ms > -(2 ** 63) && ttlMs + nowMs <= 2 ** 63) return Math.min(ttlMs, TTL_MS_MAX);
  throw new CommandError(
    `ERR invalid expire time in '${command.toLowerCase()}' command: the deadline in milliseconds must fit into 64 bits`,
  );
}
