/** The commands that read streams. */
import { decodeFields, formatStreamId, ID_PART_MAX, STREAM_ID_MAX, type StreamId } from "../../../core/collections/stream-records.ts";
import { idOfRecord, recordRange, Stream } from "../../../core/collections/stream.ts";
import { takeInSteps } from "../../../core/collections/view.ts";
import type { Collection, CollectionMember, MemberRange } from "../../../core/interface/collections.ts";
import { collect, type Steps } from "../../../core/steps.ts";
import { MANY, NO_KEYS, optionName, syntaxError, type Command, type CommandContext, type Effect, type Pop } from "../command.ts";
import { clientKey } from "../databases.ts";
import { CommandError, NestedMap, NULL_ARRAY, type Reply } from "../reply.ts";
import { readInTurns } from "../transactions/long-read.ts";
import { inTurns } from "../../../runtime/turns.ts";
import type { Selection } from "./bounded.ts";
import { describe, listingCommand, parseIndex, readCollection, readCommand, type Args, type Listing } from "./command-kinds.ts";
import { ReplyRoom } from "./reply-room.ts";
import { parseId } from "./streams.ts";

const READ_USAGE = "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]";

export const STREAM_READ_COMMANDS: readonly Command[] = [
  readCommand("stream", ["XLEN", "key", [1, 1], "Counts the records"], (collection) => new Stream(collection).length),
  rangeCommand("XRANGE", "first last", false),
  rangeCommand("XREVRANGE", "last first", true),
  {
    ...describe(["XREAD", READ_USAGE, [3, MANY], "Returns the records after an id in each stream, or waits for some; $ is the last id"]),
    ...readerTraits("read"),
    run: read,
  },
];

export function replyOfRecord(record: CollectionMember | undefined): Reply {
  return record === undefined ? null : [formatStreamId(idOfRecord(record)), decodeFields(record.value)];
}

/** `count` records, and any more that share the last one's id: a client that continues after that id would miss them. */
function* firstRecords(collection: Collection, range: MemberRange, count: number): Iterable<CollectionMember> {
  let left = count;
  let lastId = -1n;
  for (const record of count > 0 ? collection.members(range, count === Infinity ? undefined : count + 1) : []) {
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

export function parseStart(arg: Buffer): StreamId {
  const id = arg[0] === EXCLUSIVE ? parseId(arg.subarray(1)) + 1n : parseBound(arg, 0n);
  if (id > STREAM_ID_MAX) throw new CommandError("ERR invalid start ID for the interval");
  return id;
}

export function parseEnd(arg: Buffer): StreamId {
  const id = arg[0] === EXCLUSIVE ? parseId(arg.subarray(1), ID_PART_MAX) - 1n : parseBound(arg, ID_PART_MAX);
  if (id < 0n) throw new CommandError("ERR invalid end ID for the interval");
  return id;
}

type Reader = "XREAD" | "XREADGROUP";

/** The number of values that follow an option. */
const VALUES: ReadonlyMap<string, number> = new Map(Object.entries({ COUNT: 1, BLOCK: 1, GROUP: 2 }));

/** The positions of the options, and that of the first key: the end if there is no STREAMS. */
function layoutOf(args: Args): { readonly options: readonly number[]; readonly first: number } {
  const options: number[] = [];
  let at = 0;
  for (; at < args.length && optionName(args[at]) !== "STREAMS"; at += 1 + (VALUES.get(optionName(args[at])) ?? 0)) options.push(at);
  return { options, first: Math.min(at + 1, args.length) };
}

/** The effect and the keys of XREAD and XREADGROUP. `effect` is that without BLOCK. */
export function readerTraits(effect: Effect): Pick<Command, "effect" | "effectWith" | "keys" | "keyPositions"> {
  return {
    effect,
    effectWith: (args) => (layoutOf(args).options.some((at) => optionName(args[at]) === "BLOCK") ? "blocking" : effect),
    keys: NO_KEYS,
    keyPositions(args) {
      const { first } = layoutOf(args);
      return Array.from({ length: (args.length - first) >> 1 }, (_, index) => first + index);
    },
  };
}

export interface Reading {
  readonly keys: Args;
  readonly ids: Args;
  readonly count: number;
  /** Undefined without BLOCK. */
  readonly timeoutMs: number | undefined;
  /** The names of the group and the consumer; empty without GROUP. */
  readonly names: Args;
  readonly needsAck: boolean;
}

export function parseReading(reader: Reader, args: Args): Reading {
  const { options, first } = layoutOf(args);
  const hasGroup = reader === "XREADGROUP";
  const refusal = (): CommandError => syntaxError(`${reader} takes ${hasGroup ? "GROUP, NOACK, " : ""}COUNT and BLOCK, and then STREAMS`);
  if (first === args.length) throw refusal();
  let count = Infinity;
  let timeoutMs: number | undefined;
  let names: Args = [];
  let needsAck = true;
  for (const at of options) {
    const word = optionName(args[at]);
    const value = args[at + 1]!;
    if (word === "COUNT") count = Math.max(0, parseIndex(value)) || Infinity;
    else if (word === "BLOCK") timeoutMs = parseIndex(value) || Infinity;
    else if (word !== "GROUP" && word !== "NOACK") throw refusal();
    else if (!hasGroup) throw new CommandError(`ERR The ${word} option is only supported by XREADGROUP. You called XREAD instead.`);
    else if (word === "GROUP") names = args.slice(at + 1, at + 3);
    else needsAck = false;
  }
  if (timeoutMs !== undefined && timeoutMs < 0) throw new CommandError("ERR timeout is negative");
  if ((args.length - first) % 2 !== 0) {
    const wanted = `for each stream key an ID or '${hasGroup ? ">" : "$"}' must be specified.`;
    throw new CommandError(`ERR Unbalanced '${reader.toLowerCase()}' list of streams: ${wanted}`);
  }
  if (hasGroup && names.length === 0) throw new CommandError("ERR Missing GROUP option for XREADGROUP");
  const middle = (first + args.length) / 2;
  return { keys: args.slice(first, middle), ids: args.slice(middle), count, timeoutMs, names, needsAck };
}

/** The id after which XREAD starts. `+` asks for the last record. */
function positionIn(stream: Stream, arg: Buffer): StreamId {
  const text = arg.toString("latin1");
  if (text === ">")
    throw new CommandError("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
  if (text !== "$" && text !== "+") return parseId(arg);
  const last = text === "+" ? stream.last : undefined;
  return last === undefined ? stream.lastId : idOfRecord(last) - 1n;
}

export function recordsAfter(collection: Collection, id: StreamId, count: number): Iterable<CollectionMember> {
  return id === STREAM_ID_MAX ? [] : firstRecords(collection, recordRange(id + 1n, STREAM_ID_MAX), count);
}

/** The first of the records that fit into the reply. Those with one id stay together, as in `firstRecords`. */
export function* fitting(records: Iterable<CollectionMember>, room: ReplyRoom): Iterable<readonly [id: StreamId, reply: Reply]> {
  let lastId = -1n;
  for (const record of records) {
    const id = idOfRecord(record);
    const reply = replyOfRecord(record);
    if (!room.admits(reply) && id !== lastId) return;
    lastId = id;
    yield [id, reply];
  }
}

function read(store: CommandContext, args: Args): Reply | Promise<Reply> {
  const { keys, ids, count, timeoutMs } = parseReading("XREAD", args);
  let positions: readonly StreamId[] = [];
  function* readFirst(context: CommandContext): Steps<Reply> {
    positions = yield* collect(keys, (key, index) => positionIn(new Stream(readCollection(context, "stream", key)), ids[index]!));
    return yield* readAll(context);
  }
  function* readAll(context: CommandContext): Steps<Reply> {
    const reply = new NestedMap();
    const room = new ReplyRoom(context);
    for (const [index, key] of keys.entries()) {
      if (index > 0) yield;
      // A key may have got another type while the client waited.
      if (context.values.get(key)?.collection?.type !== "stream") continue;
      const unread = recordsAfter(readCollection(context, "stream", key).unbounded, positions[index]!, count);
      const records = yield* collect(fitting(unread, room), ([, record]) => record);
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
  const reply = readInTurns(store, keys, readFirst);
  return reply instanceof Promise ? reply.then(orWait) : orWait(reply);
}
