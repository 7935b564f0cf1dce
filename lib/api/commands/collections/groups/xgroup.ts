/** XGROUP, which creates and removes groups and consumers. */
import { checkChangeCount } from "../../../../core/collections/changes.ts";
import { groupOf, partsOfGroup, type Group } from "../../../../core/collections/groups/group.ts";
import { removalOf, writeOf } from "../../../../core/collections/groups/group-members.ts";
import { textOfBytes } from "../../../../core/collections/member-json.ts";
import { NO_HEAD, type StreamId } from "../../../../core/collections/stream-records.ts";
import { changeOfHead, Stream } from "../../../../core/collections/stream.ts";
import type { Collection, MemberChange } from "../../../../core/interface/collections.ts";
import { MEMBER_CHANGES_MAX } from "../../../../core/interface/write-limits.ts";
import { collect } from "../../../../core/steps.ts";
import { MANY, optionName, type Command, type CommandContext } from "../../command.ts";
import { CommandError, OK, type Reply } from "../../reply.ts";
import { inTurns } from "../../../../runtime/turns.ts";
import { changeMembers, describe, parseIndex, type Args, type ChangeOutcome } from "../command-kinds.ts";
import { parseStart } from "../stream-reads.ts";
import { parseId } from "../streams.ts";
import { requireGroupOfKey, visitOf } from "./lookup.ts";
import { helpOf, subcommandError, subcommandOf, usageOf, type Subcommand } from "./subcommands.ts";

interface Request {
  readonly stream: Collection;
  readonly key: Buffer;
  readonly name: Buffer;
  /** The id or the consumer. */
  readonly argument: Buffer;
  readonly entriesRead: number | null;
  readonly nowMs: number;
}

const SUBCOMMANDS: Readonly<Record<string, Subcommand<(request: Request) => ChangeOutcome | Promise<ChangeOutcome>>>> = {
  CREATE: ["key group id [MKSTREAM] [ENTRIESREAD count]", [3, MANY], create],
  SETID: ["key group id [ENTRIESREAD count]", [3, MANY], setId],
  DESTROY: ["key group", [2, 2], destroy],
  CREATECONSUMER: ["key group consumer", [3, 3], createConsumer],
  DELCONSUMER: ["key group consumer", [3, 3], deleteConsumer],
};

export const XGROUP: Command = {
  ...describe(["XGROUP", usageOf(SUBCOMMANDS), [1, MANY], "Manages consumer groups and their consumers"]),
  effect: "grouped",
  keys: [2, 2, 1],
  run,
};

const NEEDS_KEY =
  "ERR The XGROUP subcommand requires the key to exist. " +
  "Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.";

function run(store: CommandContext, args: Args): Reply | Promise<Reply> {
  const decide = subcommandOf("XGROUP", SUBCOMMANDS, args);
  if (decide === undefined) return helpOf("XGROUP", SUBCOMMANDS);
  const [word, key, name, argument] = args as [Buffer, Buffer, Buffer, Buffer];
  let mayCreate = false;
  let entriesRead = -1;
  for (let at = 4; at < args.length; at++) {
    const option = optionName(args[at]);
    if (option === "MKSTREAM" && decide === create) mayCreate = true;
    else if (option === "ENTRIESREAD" && at + 1 < args.length) entriesRead = parseIndex(args[++at]!);
    else throw subcommandError("XGROUP", word);
    if (entriesRead < -1) throw new CommandError("ERR value for ENTRIESREAD must be positive or -1");
  }
  return changeMembers(store, "stream", [key], ({ unbounded: stream }, _, { nowMs }) => {
    if (stream.count === 0 && !mayCreate) throw new CommandError(NEEDS_KEY);
    return decide({ stream, key, name, argument, entriesRead: entriesRead < 0 ? null : entriesRead, nowMs: Math.floor(nowMs()) });
  });
}

function groupIn({ stream, key, name }: Request): Group {
  return requireGroupOfKey(stream, key, name);
}

function positionIn({ stream, argument }: Request, parse: (arg: Buffer) => StreamId): StreamId {
  return String(argument) === "$" ? new Stream(stream).lastId : parse(argument);
}

/** Stops at the limit of one write, which then refuses it. */
async function removalsOfGroup(stream: Collection, group: string): Promise<MemberChange[]> {
  return inTurns(collect(partsOfGroup(stream, group), ({ name }): MemberChange => ({ kind: "remove", name }), MEMBER_CHANGES_MAX + 1));
}

async function create(request: Request): Promise<ChangeOutcome> {
  const { stream, name, entriesRead } = request;
  const group = textOfBytes(name);
  const position = positionIn(request, parseId);
  if (groupOf(stream, group) !== undefined) throw new CommandError("BUSYGROUP Consumer Group name already exists");
  const creation = writeOf({ kind: "group", group, position, entriesRead, start: position, resets: 0 });
  return { changes: [...(await removalsOfGroup(stream, group)), creation], reply: OK };
}

function setId(request: Request): ChangeOutcome {
  const { state } = groupIn(request);
  const position = positionIn(request, (arg) => (arg.length === 1 ? parseStart(arg) : parseId(arg)));
  const { entriesRead } = request;
  return { changes: [writeOf({ ...state, position, entriesRead, start: position, resets: state.resets + 1 })], reply: OK };
}

async function destroy({ stream, name }: Request): Promise<ChangeOutcome> {
  const group = textOfBytes(name);
  if (groupOf(stream, group) === undefined) return { reply: 0 };
  // The head keeps a stream without records in the store.
  const { length, head } = new Stream(stream);
  const kept = length === 0 && head === NO_HEAD ? [changeOfHead(head)] : [];
  return { changes: [...kept, ...(await removalsOfGroup(stream, group))], reply: 1 };
}

function createConsumer(request: Request): ChangeOutcome {
  const group = groupIn(request);
  const consumer = textOfBytes(request.argument);
  return group.consumer(consumer) === undefined ? { changes: visitOf(group, consumer, request.nowMs, false), reply: 1 } : { reply: 0 };
}

async function deleteConsumer(request: Request): Promise<ChangeOutcome> {
  const group = groupIn(request);
  const name = textOfBytes(request.argument);
  const consumer = group.consumer(name);
  const reply = group.pendingCount(name);
  checkChangeCount(reply + 1);
  const changes = await inTurns(collect(group.pending(name), removalOf));
  return { changes: consumer === undefined ? changes : [...changes, removalOf(consumer)], reply };
}
