/** The commands that read streams. */
import { decodeFields, formatStreamId, ID_PART_MAX, STREAM_ID_MAX, type StreamId } from "../../../core/collections/stream-records.ts";
import { idOfRecord, recordRange, Stream } from "../../../core/collections/stream.ts";
import { takeInSteps } from "../../../core/collections/view.ts";
import type { Collection, CollectionMember, MemberRange } from "../../../core/interface/collections.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { collect, type Steps } from "../../../core/steps.ts";
import { MANY, NO_KEYS, optionName, syntaxError, type Command, type CommandContext, type Pop } from "../command.ts";
import { clientKey } from "../databases.ts";
import { CommandError, NestedMap, NULL_ARRAY, Status, type Reply } from "../reply.ts";
import { inTurns } from "../turns.ts";
import { readInTurns, type BoundedCollection, type Selection } from "./bounded.ts";
import { describe, listingCommand, parseIndex, readCollection, readCommand, type Args, type Listing } from "./members.ts";
import { parseId } from "./streams.ts";

const READ_USAGE = "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]";
const INFO_USAGE = "STREAM key [FULL [COUNT count]]";

export const STREAM_READ_COMMANDS: readonly Command[] = [
  readCommand("stream", ["XLEN", "key", [1, 1], "Counts the records"], (collection) => new Stream(collection).length),
  rangeCommand("XRANGE", "first last", false),
  rangeCommand("XREVRANGE", "last first", true),
  {
    ...describe(["XREAD", READ_USAGE, [3, MANY], "Returns the records after an id in each stream, or waits for some; $ is the last id"]),
    effect: "read",
    effectWith: (args) => (args.slice(0, keysAt(args)).some((arg) => optionName(arg) === "BLOCK") ? "blocking" : "read"),
    keys: NO_KEYS,
    keyPositions(args) {
      const first = keysAt(args);
      return Array.from({ length: (args.length - first) >> 1 }, (_, index) => first + index);
    },
    run: read,
  },
  { ...describe(["XINFO", INFO_USAGE, [1, MANY], "Describes a stream"]), effect: "read", keys: [2, 2, 1], run: info },
];

function replyOfRecord(record: CollectionMember | undefined): Reply {
  return record === undefined ? null : [formatStreamId(idOfRecord(record)), decodeFields(record.value)];
}

/** `count` records, and any more that share the last one's id: a client that continues after that id would miss them. */
function* firstRecords(collection: Collection, range: MemberRange, count: number): Iterable<CollectionMember> {
  let [left, lastId] = [count, -1n];
  for (const record of count > 0 ? collection.members(range) : []) {
    if (left <= 0 && idOfRecord(record) !== lastId) return;
    if (--left === 0) lastId = idOfRecord(record);
    yield record;
  }
}

function rangeCommand(name: string, bounds: string, reverse: boolean): Command {
  const about = `Returns the records between two ids, the ${reverse ? "newest" : "oldest"} first; - and + are the ends`;
  return listingCommand("stream", [name, `key ${bounds} [COUNT count]`, [3, MANY], about], ([from, to, ...options]): Listing => {
    const range = recordRange(parseStart(reverse ? to! : from!), parseEnd(reverse ? from! : to!), reverse);
    let count = Infinity;
    for (let at = 0; at < options.length; at += 2) {
      if (optionName(options[at]) !== "COUNT" || at + 1 === options.length) throw syntaxError("the only option is COUNT count");
      count = parseIndex(options[at + 1]!);
    }
    let exists = true;
    const selection: Selection = {
      read(collection) {
        exists = collection.count > 0;
        return takeInSteps(firstRecords(collection, range, count));
      },
      walk: (collection) => ({ members: firstRecords(collection, range, count), offset: 0, count: Infinity }),
    };
    return { selection, replyOf: (records) => (count <= 0 && exists ? NULL_ARRAY : records.map(replyOfRecord)) };
  });
}

const EXCLUSIVE = "(".charCodeAt(0);

function parseBound(arg: Buffer, sequence: bigint): StreamId {
  const text = arg.toString("latin1");
  if (text === "-") return 0n;
  return text === "+" ? STREAM_ID_MAX : parseId(arg, sequence);
}

function parseStart(arg: Buffer): StreamId {
  const id = arg[0] === EXCLUSIVE ? parseId(arg.subarray(1)) + 1n : parseBound(arg, 0n);
  if (id > STREAM_ID_MAX) throw new CommandError("ERR invalid start ID for the interval");
  return id;
}

function parseEnd(arg: Buffer): StreamId {
  const id = arg[0] === EXCLUSIVE ? parseId(arg.subarray(1), ID_PART_MAX) - 1n : parseBound(arg, ID_PART_MAX);
  if (id < 0n) throw new CommandError("ERR invalid end ID for the interval");
  return id;
}

/** The position of XREAD's first key; the end if there is no STREAMS. Each option before it has one value. */
function keysAt(args: Args): number {
  let at = 0;
  while (at < args.length && optionName(args[at]) !== "STREAMS") at += 2;
  return Math.min(at + 1, args.length);
}

interface Reading {
  readonly keys: Args;
  readonly ids: Args;
  readonly count: number;
  /** Undefined without BLOCK. */
  readonly timeoutMs: number | undefined;
}

function parseReading(args: Args): Reading {
  const first = keysAt(args);
  if (first === args.length) throw syntaxError(`XREAD takes ${READ_USAGE}`);
  let [count, timeoutMs]: [number, number | undefined] = [Infinity, undefined];
  for (let at = 0; at < first - 1; at += 2) {
    const [word, value] = [optionName(args[at]), args[at + 1]!];
    if (word === "COUNT") count = Math.max(0, parseIndex(value)) || Infinity;
    else if (word === "BLOCK") timeoutMs = parseIndex(value) || Infinity;
    else throw syntaxError("XREAD takes COUNT and BLOCK before STREAMS");
  }
  if (timeoutMs !== undefined && timeoutMs < 0) throw new CommandError("ERR timeout is negative");
  if ((args.length - first) % 2 !== 0)
    throw new CommandError("ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.");
  const middle = (first + args.length) / 2;
  return { keys: args.slice(first, middle), ids: args.slice(middle), count, timeoutMs };
}

/** The id after which XREAD starts. `+` asks for the last record. */
function positionIn(stream: Stream, arg: Buffer): StreamId {
  const text = arg.toString("latin1");
  if (text === ">") throw new CommandError("ERR The > ID can be specified only when calling XREADGROUP, which is not supported");
  if (text !== "$" && text !== "+") return parseId(arg);
  const last = text === "+" ? stream.last : undefined;
  return last === undefined ? stream.lastId : idOfRecord(last) - 1n;
}

function recordsAfter(collection: Collection, id: StreamId, count: number): Iterable<CollectionMember> {
  return id === STREAM_ID_MAX ? [] : firstRecords(collection, recordRange(id + 1n, STREAM_ID_MAX), count);
}

function read(store: CommandContext, args: Args): Reply | Promise<Reply> {
  const { keys, ids, count, timeoutMs } = parseReading(args);
  const positions = keys.map((key, index) => positionIn(new Stream(readCollection(store, "stream", key)), ids[index]!));
  function* readAll(context: CommandContext): Steps<Reply> {
    const [reply, budget] = [new NestedMap(), new ReplyBudget()];
    for (const [index, key] of keys.entries()) {
      // A key may have got another type while the client waited.
      if (context.values.get(key)?.collection?.type !== "stream") continue;
      const records = yield* collect(recordsAfter(readCollection(context, "stream", key, budget), positions[index]!, count), replyOfRecord);
      if (records.length > 0) reply.set(clientKey(key), records);
    }
    return reply.size > 0 ? reply : NULL_ARRAY;
  }
  const hasNews: Pop["hasNews"] = (collection, index) => {
    const { last } = new Stream(collection);
    return last !== undefined && idOfRecord(last) > positions[index]!;
  };
  const take: Pop["take"] = async (draft) => ({ reply: await inTurns(readAll(draft)) });
  const orWait = (reply: Reply): Reply | Promise<Reply> =>
    reply !== NULL_ARRAY || timeoutMs === undefined
      ? reply
      : store.blocking.pop(store, { type: "stream", keys, hasNews, take }, timeoutMs, NULL_ARRAY);
  const reply = readInTurns(store, keys, readAll);
  return reply instanceof Promise ? reply.then(orWait) : orWait(reply);
}

/** Redis's default for XINFO STREAM FULL. */
const FULL_COUNT = 10;

function info(store: CommandContext, [subcommand, key, ...options]: Args): Reply {
  const word = optionName(subcommand);
  if (word === "HELP" && key === undefined) return [new Status(`XINFO ${INFO_USAGE}`)];
  if (word === "GROUPS" || word === "CONSUMERS")
    throw new CommandError(`ERR XINFO ${word} is not supported: consumer groups are left out; follow the stream with XREAD`);
  if (word !== "STREAM" || key === undefined) throw syntaxError(`XINFO takes ${INFO_USAGE}`);
  const collection = readCollection(store, "stream", key);
  if (collection.count === 0) throw new CommandError("ERR no such key");
  const form = options.slice(0, 2).map(optionName).join(" ");
  if (options.length > 0 && form !== (options.length === 3 ? "FULL COUNT" : "FULL")) throw syntaxError(`XINFO takes ${INFO_USAGE}`);
  const count = options.length === 3 ? parseIndex(options[2]!) : FULL_COUNT;
  return describeStream(collection, options.length === 0 ? undefined : count < 0 ? FULL_COUNT : count || Infinity);
}

/** `listed`: the number of records to include; undefined for only the first and the last. */
function describeStream(collection: BoundedCollection, listed: number | undefined): Reply {
  const { length, lastId, head, first, last } = new Stream(collection);
  // There is no radix tree. These are the blocks of 100 records that Redis would need, since programs wait for the figure to grow.
  const blocks = Math.ceil(length / 100);
  const about = new Map<string, Reply>([
    ["length", length],
    ["radix-tree-keys", blocks],
    ["radix-tree-nodes", blocks + 1],
    ["last-generated-id", formatStreamId(lastId)],
    ["max-deleted-entry-id", formatStreamId(head.maxDeletedId)],
    ["entries-added", length + head.removed],
    ["recorded-first-entry-id", formatStreamId(first === undefined ? 0n : idOfRecord(first))],
  ]);
  if (listed === undefined) return about.set("groups", 0).set("first-entry", replyOfRecord(first)).set("last-entry", replyOfRecord(last));
  return about.set("entries", Array.from(recordsAfter(collection, 0n, listed), replyOfRecord)).set("groups", []);
}
