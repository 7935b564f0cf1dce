/** XREADGROUP, which gives records to a consumer, and XACK. */
import { groupOf, type Group } from "../../../../core/collections/groups/group.ts";
import { removalOf, writeOf, type Late } from "../../../../core/collections/groups/group-members.ts";
import { textOfBytes } from "../../../../core/collections/member-json.ts";
import { formatStreamId, type StreamId } from "../../../../core/collections/stream-records.ts";
import { idOfRecord, Stream } from "../../../../core/collections/stream.ts";
import type { Collection, CollectionMember, MemberChange } from "../../../../core/interface/collections.ts";
import { collect, isNewStep, type Steps } from "../../../../core/steps.ts";
import { MANY, type Command, type CommandContext, type Pop } from "../../command.ts";
import { clientKey } from "../../databases.ts";
import { CommandError, NestedMap, NULL_ARRAY, type Reply } from "../../reply.ts";
import { inTurns } from "../../../../runtime/turns.ts";
import { changeCommand, describe, readCollection, writeMembers, type Args, type ChangeOutcome } from "../command-kinds.ts";
import { ReplyRoom } from "../reply-room.ts";
import { fitting, parseReading, readerTraits, recordsAfter, replyOfRecord, type Reading } from "../stream-reads.ts";
import { parseId } from "../streams.ts";
import { recordsAt, requireGroup, storableCount, visitOf } from "./lookup.ts";
import { Progress } from "./progress.ts";

const USAGE = "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]";
const ABOUT = "Gives a consumer the records that its group has not read (the id >), or its pending ones after an id";

export const GROUP_READ_COMMANDS: readonly Command[] = [
  { ...describe(["XREADGROUP", USAGE, [6, MANY], ABOUT]), ...readerTraits("grouped"), run: readGroup },
  changeCommand("stream", ["XACK", "key group id [id ...]", [3, MANY], "Acknowledges pending records"], acknowledge),
];

/** For all streams of one command together. Each record is a change, so a longer backlog would not fit into one write. */
const DELIVERED_MAX = 100_000;

/** A long split can leave any number of late records. The next read goes on with the rest. */
const LATE_MAX = 10_000;

async function readGroup(store: CommandContext, args: Args): Promise<Reply> {
  const reading = parseReading("XREADGROUP", args);
  const { keys, ids, names, timeoutMs } = reading;
  const mayWait = timeoutMs !== undefined && store.client.signal?.aborted === false && ids.every((id) => String(id) === ">");
  if (!mayWait) return store.groups.run(store, keys, (draft) => readAll(draft, reading));
  const name = textOfBytes(names[0]!);
  const news = (stream: Collection): Iterator<unknown> => undelivered(stream, groupOf(stream, name));
  const hasNews: Pop["hasNews"] = (stream) => news(stream).next().done !== true;
  const take: Pop["take"] = async (draft) => ({ reply: await readAll(draft, reading) });
  const register = (draft: CommandContext) => readAll(draft, { ...reading, count: 0 });
  return store.blocking.pop(store, { type: "stream", keys, hasNews, group: { name, news, register }, take }, timeoutMs, NULL_ARRAY);
}

/** Endless if the group is gone, so that every waiting consumer gets the error. */
function* undelivered(stream: Collection, group: Group | undefined): Iterator<unknown> {
  if (group === undefined) for (;;) yield;
  yield* recordsAfter(stream, group.state.position, Infinity);
  for (const late of group.late) yield* lateRecords(stream, group, late) ?? [];
}

async function readAll(draft: CommandContext, { keys, ids, count, names, needsAck }: Reading): Promise<Reply> {
  const room = new ReplyRoom(draft);
  const open = (key: Buffer): Pick<Visit, "stream" | "group"> => {
    const stream = readCollection(draft, "stream", key).unbounded;
    return { stream, group: requireGroup(stream, key, names[0]!, " in XREADGROUP with GROUP option") };
  };
  // A script sees the writes of a command that has failed, so everything is checked first.
  const positions = keys.map((key, at) => open(key) && parsePosition(ids[at]!));
  const consumer = textOfBytes(names[1]!);
  const nowMs = Math.floor(draft.nowMs());
  const reply = new NestedMap();
  const share = Math.min(count, Math.ceil(DELIVERED_MAX / keys.length));
  for (const [at, key] of keys.entries()) {
    const { stream, group } = open(key);
    const visit = { stream, group, consumer, nowMs, room, count: storableCount(draft, stream, share) };
    const after = positions[at];
    const { changes, records } = await inTurns(after === undefined ? deliverNew(visit, needsAck) : deliverAgain(visit, after));
    if (changes.length > 0) await writeMembers(draft, "stream", key, changes);
    if (after !== undefined || records.length > 0) reply.set(clientKey(key), records);
  }
  return reply.size > 0 ? reply : NULL_ARRAY;
}

/** Undefined for `>`. */
function parsePosition(arg: Buffer): StreamId | undefined {
  const text = arg.toString("latin1");
  if (text !== "$") return text === ">" ? undefined : parseId(arg);
  throw new CommandError("ERR The $ ID is meaningless in the context of XREADGROUP: use > for new records, or an id for pending ones");
}

interface Visit {
  readonly stream: Collection;
  readonly group: Group;
  readonly consumer: string;
  readonly nowMs: number;
  readonly count: number;
  readonly room: ReplyRoom;
}

interface Delivery {
  readonly changes: readonly MemberChange[];
  readonly records: readonly Reply[];
}

/**
 * The records that a late mark stands for; none if it is out of date. Undefined while the mark must wait: its record has not reached
 * this node yet, or another record with its id is pending, whose acknowledgement would count for both.
 */
function lateRecords(stream: Collection, group: Group, { id }: Late): CollectionMember[] | undefined {
  if (id > group.state.position) return [];
  const records = recordsAt(stream, id);
  if (records.length === 0) {
    const { first, head } = new Stream(stream);
    const mayBeRemoved = id <= head.maxDeletedId || first === undefined || (head.removed > 0 && id < idOfRecord(first));
    return mayBeRemoved ? [] : undefined;
  }
  if (group.pendingAt(id) === undefined) return records;
  return records.length > 1 ? undefined : [];
}

function* deliverNew({ stream, group, consumer, nowMs, count, room }: Visit, needsAck: boolean): Steps<Delivery> {
  const changes: MemberChange[] = [];
  const records: Reply[] = [];
  let { state } = group;
  let progress: Progress | undefined;
  const deliver = ([id, record]: readonly [StreamId, Reply]): void => {
    records.push(record);
    state = (progress ??= new Progress(new Stream(stream))).after(state, id);
    if (needsAck) changes.push(writeOf({ kind: "pending", group: state.group, id, consumer, deliveredMs: nowMs, deliveries: 1 }));
  };
  let examined = 0;
  for (const late of group.late) {
    if (records.length >= count || examined === LATE_MAX) break;
    const found = lateRecords(stream, group, late);
    const delivered = [...fitting(found ?? [], room)];
    if (delivered.length < (found?.length ?? 0)) break;
    delivered.forEach(deliver);
    if (found !== undefined) changes.push(removalOf(late));
    if (isNewStep(++examined)) yield;
  }
  yield* collect(fitting(recordsAfter(stream, state.position, count - records.length), room), deliver);
  if (state !== group.state) changes.push(writeOf(state));
  return { changes: [...changes, ...visitOf(group, consumer, nowMs, needsAck && records.length > 0)], records };
}

function* deliverAgain({ stream, group, consumer, nowMs, count, room }: Visit, after: StreamId): Steps<Delivery> {
  const changes = visitOf(group, consumer, nowMs, false);
  const replies: Reply[] = [];
  let examined = 0;
  for (const pending of group.pending(consumer, after + 1n)) {
    const records = recordsAt(stream, pending.id).map(replyOfRecord);
    const found = records.length > 0 ? records : [[formatStreamId(pending.id), NULL_ARRAY]];
    if (!room.admits(found)) break;
    replies.push(...found);
    const deliveries = Math.min(pending.deliveries + 1, Number.MAX_SAFE_INTEGER);
    if (records.length > 0) changes.push(writeOf({ ...pending, deliveredMs: nowMs, deliveries }));
    if (++examined >= count) break;
    if (isNewStep(examined)) yield;
  }
  return { changes, records: replies };
}

async function acknowledge(stream: Collection, [name, ...args]: Args): Promise<ChangeOutcome> {
  const group = groupOf(stream, textOfBytes(name!));
  if (group === undefined) return { reply: 0 };
  const sorted = args.map((arg) => parseId(arg)).sort((a, b) => Number(a - b));
  const found = await inTurns(collect(sorted, (id, at) => (id === sorted[at - 1] ? undefined : group.pendingAt(id))));
  return { changes: found.map(removalOf), reply: found.length };
}
