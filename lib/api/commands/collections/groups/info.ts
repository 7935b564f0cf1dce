/** XINFO and XPENDING, which describe a stream and its groups. */
import { groupsOf, type Group } from "../../../../core/collections/groups/group.ts";
import type { Consumer, Pending } from "../../../../core/collections/groups/group-members.ts";
import { bytesOfText, textOfBytes } from "../../../../core/collections/member-json.ts";
import { formatStreamId } from "../../../../core/collections/stream-records.ts";
import { idOfRecord, Stream } from "../../../../core/collections/stream.ts";
import type { Collection } from "../../../../core/interface/collections.ts";
import { collect, type Steps } from "../../../../core/steps.ts";
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../../command.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../../reply.ts";
import { readInTurns } from "../../transactions/long-read.ts";
import { describe, parseIndex, readCollection, type Args } from "../command-kinds.ts";
import { parseEnd, parseStart, recordsAfter, replyOfRecord } from "../stream-reads.ts";
import { requireGroup, requireGroupOfKey } from "./lookup.ts";
import { Progress } from "./progress.ts";
import { helpOf, subcommandOf, usageOf, type Subcommand } from "./subcommands.ts";

const STREAM_USAGE = "key [FULL [COUNT count]]";
const PENDING_USAGE = "key group [IDLE milliseconds] [first last count [consumer]]";

/** `args` starts with the key. */
type Describe = (stream: Collection, args: Args, nowMs: number) => Steps<Reply>;

const SUBCOMMANDS: Readonly<Record<string, Subcommand<Describe>>> = {
  STREAM: [STREAM_USAGE, [1, MANY], describeStream],
  GROUPS: ["key", [1, 1], describeGroups],
  CONSUMERS: ["key group", [2, 2], describeConsumers],
};

export const INFO_COMMANDS: readonly Command[] = [
  {
    ...describe(["XINFO", usageOf(SUBCOMMANDS), [1, MANY], "Describes a stream or its groups"]),
    effect: "read",
    keys: [2, 2, 1],
    run: info,
  },
  {
    ...describe(["XPENDING", PENDING_USAGE, [2, MANY], "Counts or lists the records that were delivered and not acknowledged"]),
    effect: "read",
    keys: ONE_KEY,
    run: (store, args) => readInTurns(store, [args[0]!], (from) => (args.length === 2 ? summarise : listPending)(from, args)),
  },
];

function info(store: CommandContext, args: Args): Reply | Promise<Reply> {
  const read = subcommandOf("XINFO", SUBCOMMANDS, args);
  if (read === undefined) return helpOf("XINFO", SUBCOMMANDS);
  return readInTurns(store, [args[1]!], (from) => {
    const stream = readCollection(from, "stream", args[1]!);
    if (stream.count === 0) throw new CommandError("ERR no such key");
    return read(stream, args.slice(1), Math.floor(from.nowMs()));
  });
}

function mapOf(fields: Readonly<Record<string, Reply>>): Reply {
  return new Map(Object.entries(fields));
}

function sortedByName<T>(items: readonly T[], nameOf: (item: T) => string): (readonly [name: Buffer, item: T])[] {
  return items.map((item) => [bytesOfText(nameOf(item)), item] as const).sort(([a], [b]) => a.compare(b));
}

function groupsIn(stream: Collection): (readonly [Buffer, Group])[] {
  return sortedByName(groupsOf(stream), ({ state }) => state.group);
}

function* consumersIn(group: Group): Steps<(readonly [Buffer, Consumer])[]> {
  return sortedByName(yield* collect(group.consumers, (one) => one), ({ consumer }) => consumer);
}

/** Redis's default for XINFO STREAM FULL. */
const FULL_COUNT = 10;

function* describeStream(collection: Collection, [, ...options]: Args): Steps<Reply> {
  const form = options.slice(0, 2).map(optionName).join(" ");
  if (options.length > 3 || (options.length > 0 && form !== (options.length === 3 ? "FULL COUNT" : "FULL")))
    throw syntaxError(`XINFO STREAM takes ${STREAM_USAGE}`);
  const stream = new Stream(collection);
  const { length, first } = stream;
  // There is no radix tree. These are the blocks of 100 records that Redis would need, since programs wait for the figure to grow.
  const blocks = Math.ceil(length / 100);
  const about = {
    length,
    "radix-tree-keys": blocks,
    "radix-tree-nodes": blocks + 1,
    "last-generated-id": formatStreamId(stream.lastId),
    "max-deleted-entry-id": formatStreamId(stream.head.maxDeletedId),
    "entries-added": stream.added,
    "recorded-first-entry-id": formatStreamId(first === undefined ? 0n : idOfRecord(first)),
  };
  if (options.length === 0) {
    const ends = { "first-entry": replyOfRecord(first), "last-entry": replyOfRecord(stream.last) };
    return mapOf({ ...about, groups: groupsOf(collection).length, ...ends });
  }
  const given = options.length === 3 ? parseIndex(options[2]!) : FULL_COUNT;
  const count = given < 0 ? FULL_COUNT : given || Infinity;
  const entries = yield* collect(recordsAfter(collection, 0n, count), replyOfRecord);
  const groups: Reply[] = [];
  const progress = new Progress(stream);
  for (const [name, group] of groupsIn(collection))
    groups.push(mapOf({ name, ...progressOf(group, progress), ...(yield* detailsOf(group, count)) }));
  return mapOf({ ...about, entries, groups });
}

function progressOf({ state }: Group, progress: Progress): Record<string, Reply> {
  return { "last-delivered-id": formatStreamId(state.position), "entries-read": state.entriesRead, lag: progress.lagOf(state) };
}

/** Lists up to `count` pending records of the group, and of each consumer. */
function* detailsOf(group: Group, count: number): Steps<Record<string, Reply>> {
  const rowOf = (one: Pending, ...owner: Buffer[]): Reply => [formatStreamId(one.id), ...owner, one.deliveredMs, one.deliveries];
  const consumers: Reply[] = [];
  for (const [name, { consumer, seenMs, activeMs }] of yield* consumersIn(group)) {
    const pending = yield* collect(group.pending(consumer), (one) => rowOf(one), count);
    consumers.push(mapOf({ name, "seen-time": seenMs, "active-time": activeMs ?? -1, "pel-count": group.pendingCount(consumer), pending }));
  }
  const pending = yield* collect(group.pending(), (one) => rowOf(one, bytesOfText(one.consumer)), count);
  return { "pel-count": group.pendingCount(), pending, consumers };
}

function describeGroups(stream: Collection): Steps<Reply> {
  const progress = new Progress(new Stream(stream));
  return collect(groupsIn(stream), ([name, group]) =>
    mapOf({ name, consumers: group.consumerCount, pending: group.pendingCount(), ...progressOf(group, progress) }),
  );
}

function* describeConsumers(stream: Collection, [key, groupName]: Args, nowMs: number): Steps<Reply> {
  const group = requireGroupOfKey(stream, key!, groupName!);
  const since = (ms: number | null): number => (ms === null ? -1 : Math.max(0, nowMs - ms));
  return yield* collect(yield* consumersIn(group), ([name, { consumer, seenMs, activeMs }]) =>
    mapOf({ name, pending: group.pendingCount(consumer), idle: since(seenMs), inactive: since(activeMs) }),
  );
}

function* summarise(store: CommandContext, [key, groupName]: Args): Steps<Reply> {
  const group = requireGroup(readCollection(store, "stream", key!), key!, groupName!);
  const [first] = group.pending();
  if (first === undefined) return [0, null, null, NULL_ARRAY];
  const owners = yield* collect(yield* consumersIn(group), ([name, { consumer }]) => {
    const count = group.pendingCount(consumer);
    return count === 0 ? undefined : [name, String(count)];
  });
  return [group.pendingCount(), formatStreamId(first.id), formatStreamId(group.lastPending!.id), owners];
}

function listPending(store: CommandContext, [key, groupName, ...args]: Args): Steps<Reply> {
  const hasIdle = optionName(args[0]) === "IDLE";
  const [from, to, limit, consumer, ...others] = args.slice(hasIdle ? 2 : 0);
  if (limit === undefined || others.length > 0) throw syntaxError(`XPENDING takes ${PENDING_USAGE}`);
  const idleMsMin = hasIdle ? parseIndex(args[1]!) : 0;
  const count = parseIndex(limit);
  const first = parseStart(from!);
  const last = parseEnd(to!);
  // Only the listed records count against the budget, because IDLE may pass any number.
  const { unbounded, budget } = readCollection(store, "stream", key!);
  const nowMs = Math.floor(store.nowMs());
  const rowOf = (pending: Pending): Reply | undefined => {
    const idleMs = Math.max(0, nowMs - pending.deliveredMs);
    if (idleMs < idleMsMin) return undefined;
    budget.spend(1, pending.consumer.length);
    return [formatStreamId(pending.id), bytesOfText(pending.consumer), idleMs, pending.deliveries];
  };
  return collect(requireGroup(unbounded, key!, groupName!).pending(consumer && textOfBytes(consumer), first, last), rowOf, count);
}
