/** The commands that change a stream. Records that are added on different nodes all stay, also if their ids are equal. */
import { checkChangeCount } from "../../../core/collections/changes.ts";
import { suffixOf } from "../../../core/collections/ids.ts";
import {
  formatStreamId,
  ID_PART_MAX,
  parseStreamId,
  STREAM_ID_MAX,
  streamId,
  type StreamId,
} from "../../../core/collections/stream-records.ts";
import { additionOfRecord, changeOfHead, idOfRecord, recordRange, Stream } from "../../../core/collections/stream.ts";
import type { CollectionMember } from "../../../core/interface/collections.ts";
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../command.ts";
import { CommandError, OK } from "../reply.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { visit, type BoundedCollection } from "./bounded.ts";
import { changeCommand, changeMembers, describe, parseIndex, type Args, type Head, type ChangeOutcome } from "./command-kinds.ts";

const ADD_USAGE = "key [NOMKSTREAM] [MAXLEN length | MINID id] id field value [field value ...]";

export const STREAM_COMMANDS: readonly Command[] = [
  streamCommand(["XADD", ADD_USAGE, [4, MANY], "Appends a record, and optionally trims the stream; the id * stands for the time"], add),
  streamCommand(["XTRIM", "key MAXLEN length", [3, MANY], "Removes the oldest records; MINID id removes those before that id"], trim),
  changeCommand("stream", ["XDEL", "key id [id ...]", [2, MANY], "Removes records"], remove),
  streamCommand(["XSETID", "key id [ENTRIESADDED count] [MAXDELETEDID id]", [2, MANY], "Sets the last id of a stream"], setId),
];

type Decide = (collection: BoundedCollection, args: Args, store: CommandContext) => ChangeOutcome | Promise<ChangeOutcome>;

/** As in Redis, the arguments are checked before the key's type. */
function streamCommand(head: Head, parse: (args: Args) => Decide): Command {
  const run: Command["run"] = (store, args) => changeMembers(store, "stream", args, parse(args.slice(1)));
  return { ...describe(head), effect: "grouped", keys: ONE_KEY, run };
}

/** `sequence` completes an id that has only its milliseconds. Throws CommandError. */
export function parseId(arg: Buffer, sequence = 0n): StreamId {
  const id = parseStreamId(arg.toString("latin1"), sequence);
  if (id === undefined) throw new CommandError("ERR Invalid stream ID specified as stream command argument");
  return id;
}

/** Removes the oldest records while there are more than `lengthMax` or their ids are below `idMin`, but no more than `limit`. */
interface Trimming {
  readonly lengthMax: number;
  readonly idMin: StreamId;
  readonly limit: number;
  /** XADD removes nothing until there are this many records too many. */
  readonly excessMin: number;
}

/** Redis's default. */
const APPROXIMATE_LIMIT = 10_000;

/** Each trim also reads the stream's start and writes its head. So with `~` a stream may grow by a hundredth, up to this many records. */
const APPROXIMATE_EXCESS_MAX = 100;

interface Options {
  readonly trimming: Trimming | undefined;
  readonly mayCreate: boolean;
  /** The arguments after the options. */
  readonly rest: Args;
}

/** `~` allows a stream to stay longer than asked. */
function parseOptions(args: Args): Options {
  let threshold: Pick<Trimming, "lengthMax" | "idMin"> | undefined;
  let limit: number | undefined;
  let at = 0;
  let mayCreate = true;
  let isApproximate = false;
  for (; at < args.length; at++) {
    const word = optionName(args[at]);
    const hasValue = at + 1 < args.length;
    if (word === "NOMKSTREAM") mayCreate = false;
    else if (word === "LIMIT" && hasValue) limit = parseNatural(word, args[++at]!);
    else if ((word === "MAXLEN" || word === "MINID") && hasValue) {
      if (threshold !== undefined) throw new CommandError("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
      const sign = at + 2 < args.length ? optionName(args[at + 1]) : "";
      isApproximate = sign === "~";
      at += isApproximate || sign === "=" ? 2 : 1;
      threshold =
        word === "MAXLEN" ? { lengthMax: parseNatural(word, args[at]!), idMin: 0n } : { lengthMax: Infinity, idMin: parseId(args[at]!) };
    } else break;
  }
  if (limit !== undefined && !isApproximate) throw new CommandError("ERR syntax error, LIMIT cannot be used without the special ~ option");
  const rest = args.slice(at);
  if (threshold === undefined) return { trimming: undefined, mayCreate, rest };
  if (!isApproximate) return { trimming: { ...threshold, limit: Infinity, excessMin: -Infinity }, mayCreate, rest };
  const excessMin = threshold.idMin > 0n ? -Infinity : Math.min(APPROXIMATE_EXCESS_MAX, threshold.lengthMax / 100);
  return { trimming: { ...threshold, limit: (limit ?? APPROXIMATE_LIMIT) || Infinity, excessMin }, mayCreate, rest };
}

function parseNatural(option: string, arg: Buffer): number {
  const number = parseIndex(arg);
  if (number < 0) throw new CommandError(`ERR The ${option} argument must be >= 0.`);
  return number;
}

type Named = Pick<CollectionMember, "name">;

/** The records to remove. `added` is about to be appended. Only names are kept, so the size of the records does not matter. */
async function trimmed(stream: Stream, { lengthMax, idMin, limit, excessMin }: Trimming, added?: Named): Promise<Named[]> {
  const excess = stream.length + (added === undefined ? 0 : 1) - lengthMax;
  if (added !== undefined && excess < excessMin) return [];
  const count = Math.min(limit, idMin > 0n ? Infinity : excess);
  if (idMin === 0n) checkChangeCount(count + 1);
  const records: Named[] = [];
  const take = ({ name }: Named): boolean => {
    if (records.length >= count || (idMin > 0n && idOfRecord({ name }) >= idMin)) return false;
    checkChangeCount(records.push({ name }) + 1);
    return true;
  };
  await inTurns(visit({ members: stream.oldestFirst, offset: 0, count }, take));
  if (added !== undefined && records.length === stream.length) take(added);
  return records;
}

function add(args: Args): Decide {
  const { trimming, mayCreate, rest } = parseOptions(args);
  const [given, ...fields] = rest;
  const idAfter = given && parseNewId(given);
  if (idAfter === undefined || fields.length === 0 || fields.length % 2 !== 0)
    throw new CommandError(`ERR wrong number of arguments for 'xadd' command: XADD ${ADD_USAGE}`);
  return async ({ unbounded }, _, store) => {
    const stream = new Stream(unbounded);
    if (!mayCreate && !stream.exists) return { reply: null };
    if (stream.lastId === STREAM_ID_MAX)
      throw new CommandError("ERR The stream has exhausted the last possible ID, unable to add more items");
    const id = idAfter(stream.lastId, store);
    if (id <= stream.lastId) throw new CommandError("ERR The ID specified in XADD is equal or smaller than the target stream top item");
    const addition = additionOfRecord(id, fields, suffixOf(Math.floor(Math.random() * 2 ** 32)));
    const removals = trimming === undefined ? [] : stream.removalOf(await trimmed(stream, trimming, addition), "trim");
    return { changes: [addition, ...removals], reply: formatStreamId(id) };
  };
}

/**
 * Two nodes that add a record in the same millisecond would choose the same id, so each skips a random count of sequence numbers. A node's
 * own high bits would be exact, but some clients parse a sequence number as a double.
 */
const SEQUENCE_SKIP_MAX = 65_535;

/** Parses `*`, `<ms>-*` or an id. */
function parseNewId(arg: Buffer): (lastId: StreamId, store: CommandContext) => StreamId {
  const text = arg.toString("latin1");
  if (text === "*")
    return (lastId, { nowMs, hasRivalWriters }) => {
      const now = streamId(BigInt(Math.floor(nowMs())), 0n);
      const next = now > lastId ? now : lastId + 1n;
      const skipped = hasRivalWriters() ? next + BigInt(Math.round(Math.random() * SEQUENCE_SKIP_MAX)) : next;
      return skipped > STREAM_ID_MAX ? next : skipped;
    };
  if (/^\d\d*-\*$/.test(text)) {
    const first = parseId(arg.subarray(0, -2));
    return (lastId) => (lastId >= first && lastId < first + ID_PART_MAX ? lastId + 1n : first);
  }
  const id = parseId(arg);
  if (id === 0n) throw new CommandError("ERR The ID specified in XADD must be greater than 0-0");
  return () => id;
}

function trim(args: Args): Decide {
  const { trimming, mayCreate, rest } = parseOptions(args);
  if (trimming === undefined || !mayCreate || rest.length > 0)
    throw syntaxError("XTRIM takes MAXLEN or MINID, optionally = or ~, the threshold, and after ~ optionally LIMIT count");
  return async ({ unbounded }) => {
    const stream = new Stream(unbounded);
    const records = await trimmed(stream, trimming);
    return { changes: stream.removalOf(records, "trim"), reply: records.length };
  };
}

function remove(collection: BoundedCollection, args: Args): ChangeOutcome {
  if (collection.count === 0) return { reply: 0 };
  const sorted = args.map((arg) => parseId(arg)).sort((a, b) => Number(a - b));
  const ids = sorted.filter((id, at) => id !== sorted[at - 1]);
  const records = ids.flatMap((id) => Array.from(collection.members(recordRange(id, id)), ({ name }) => ({ name })));
  return { changes: new Stream(collection).removalOf(records, "delete"), reply: records.length };
}

function setId([last, ...options]: Args): Decide {
  const lastId = parseId(last!);
  let added: number | undefined;
  let maxDeletedId: StreamId = 0n;
  for (let at = 0; at < options.length; at += 2) {
    const word = optionName(options[at]);
    const value = options[at + 1];
    if (word === "ENTRIESADDED" && value !== undefined) added = parseIndex(value);
    else if (word === "MAXDELETEDID" && value !== undefined) maxDeletedId = parseId(value);
    else throw syntaxError("XSETID takes ENTRIESADDED and MAXDELETEDID, each with a value");
  }
  if (added !== undefined && added < 0) throw new CommandError("ERR entries_added must be positive");
  if (lastId < maxDeletedId) throw new CommandError("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
  return (collection) => {
    const { exists, head, last: top, length } = new Stream(collection);
    if (!exists) throw new CommandError("ERR no such key");
    if (lastId < head.maxDeletedId) throw new CommandError("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
    if (top !== undefined && lastId < idOfRecord(top))
      throw new CommandError("ERR The ID specified in XSETID is smaller than the target stream top item");
    if (added !== undefined && added < length)
      throw new CommandError("ERR The entries_added specified in XSETID is smaller than the target stream length");
    const removed = added === undefined ? head.removed : added - length;
    return { changes: [changeOfHead({ lastId, maxDeletedId: maxDeletedId || head.maxDeletedId, removed })], reply: OK };
  };
}
