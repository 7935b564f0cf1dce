/**
 * Pops from lists and sorted sets, with and without blocking. A pop is a transaction, so on one node each element goes to one client. Two
 * nodes may pop the same element before either has received the other's removal.
 */
import type { CollectionMember } from "../../../core/interface/collections.ts";
import { MEMBER_CHANGES_MAX } from "../../../core/interface/write-limits.ts";
import { THIS_PROCESS } from "../../../core/interface/requester.ts";
import {
  MANY,
  NO_KEYS,
  ONE_KEY,
  TWO_KEYS,
  countedKeys,
  expiring,
  optionName,
  runRouted,
  syntaxError,
  type Command,
  type Pop,
  type CommandContext,
  type Taken,
} from "../command.ts";
import { clientKey } from "../databases.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../reply.ts";
import { changeKey } from "../transactions/atomic.ts";
import { keyOf } from "../values.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { popFirst } from "./blocking.ts";
import { visit, walkFromEnd } from "./bounded.ts";
import { pushesOf, type End } from "./lists.ts";
import {
  describe,
  parseCount,
  parseIndex,
  readCollection,
  removalsOf,
  splitKeys,
  writeMembers,
  type Args,
  type Head,
} from "./command-kinds.ts";
import { ReplyRoom } from "./reply-room.ts";
import { additionsOf, doubleIn, replyWith, scoreOf } from "./sorted-sets.ts";

type Type = "list" | "zset";

/** The lowest scores are at the left end of a sorted set. */
const ENDS = { list: ["LEFT", "RIGHT"], zset: ["MIN", "MAX"] } as const;

const MOVE_USAGE = "source destination LEFT | RIGHT LEFT | RIGHT";

export const POP_COMMANDS: readonly Command[] = [
  ...endCommands("list", "LPOP", "left", "the first element"),
  ...endCommands("list", "RPOP", "right", "the last element"),
  ...endCommands("zset", "ZPOPMIN", "left", "the member with the lowest score"),
  ...endCommands("zset", "ZPOPMAX", "right", "the member with the highest score"),
  ...severalKeysCommands("list", "LMPOP"),
  ...severalKeysCommands("zset", "ZMPOP"),
  ...moveCommands(["LMOVE", MOVE_USAGE, [4, 4], "Moves an element from one list to another"], (args) => [
    parseEnd("list", args[2]),
    parseEnd("list", args[3]),
  ]),
  ...moveCommands(["RPOPLPUSH", "source destination", [2, 2], "Moves the last element of a list to the start of another"], () => [
    "right",
    "left",
  ]),
];

function parseEnd(type: Type, arg: Buffer | undefined): End {
  const [left, right] = ENDS[type];
  if (optionName(arg) !== left && optionName(arg) !== right) throw syntaxError(`expected ${left} or ${right}`);
  return optionName(arg) === left ? "left" : "right";
}

/** Returns milliseconds; Infinity for 0. */
function parseTimeout(arg: Buffer): number {
  const ms = doubleIn(arg) * 1000;
  if (Number.isNaN(ms)) throw new CommandError("ERR timeout is not a float or out of range");
  if (ms < 0) throw new CommandError("ERR timeout is negative");
  if (ms >= 2 ** 63) throw new CommandError("ERR timeout is out of range");
  return ms || Infinity;
}

/** Removes up to `count` members from one end, or as many as one reply and one write can hold. */
function popFrom(
  type: Type,
  keys: Args,
  end: End,
  count: number,
  replyOf: (members: readonly CollectionMember[], key: Buffer) => Reply,
): Pop {
  const take = async (draft: CommandContext, key: Buffer): Promise<Taken> => {
    draft.pops.note(key);
    const room = new ReplyRoom(draft);
    const members: CollectionMember[] = [];
    const collection = readCollection(draft, type, key);
    const walk = walkFromEnd(collection, end === "right", Math.min(count, MEMBER_CHANGES_MAX));
    const add = (member: CollectionMember): boolean => room.admits(wordsOf(type, member)) && members.push(member) > 0;
    await inTurns(visit(walk, add));
    if (members.length === collection.count) noteDeadline(draft, key);
    if (members.length > 0) await writeMembers(draft, type, key, removalsOf(members));
    const putBack = async (store: CommandContext): Promise<void> => {
      const additions = type === "zset" ? additionsOf(members) : pushesOf(end, members.map(({ value }) => value).reverse());
      await writeMembers(store, type, key, additions);
      await restoreDeadline({ ...store, client: THIS_PROCESS }, key, members.length);
    };
    return { reply: replyOf(members, clientKey(key)), putBack };
  };
  return { type, keys, take };
}

function noteDeadline({ values, blocking: { deadlines } }: CommandContext, key: Buffer): void {
  const name = keyOf(key);
  const ttlMs = values.kv.get(name)?.expiresInMs;
  deadlines.delete(name);
  if (ttlMs !== undefined) deadlines.set(name, Math.max(1, ttlMs));
}

/** Only nodes send this command. The node that has popped the members knows the deadline, and the reply does not carry it. */
export const RESTORE_DEADLINE: Command = {
  ...describe(["RESTORE-DEADLINE", "key count", [2, 2], "Gives members that were put back the deadline that their key had"]),
  effect: "change",
  keys: ONE_KEY,
  run: (store, [key, count]) =>
    changeKey(store, key!, (current, name) => {
      const ttlMs = store.blocking.deadlines.get(name);
      // Members that another client has added meanwhile must not expire.
      if (ttlMs === undefined || current?.expiresAtMs !== 0 || current.collection?.count !== parseIndex(count!)) return { reply: 0 };
      return { write: expiring(name, ttlMs), reply: 1 };
    }),
};

/** Call this after `count` members were put back. It never rejects, because they are stored either way. */
export async function restoreDeadline(store: CommandContext, key: Buffer, count: number): Promise<void> {
  try {
    await runRouted(store, RESTORE_DEADLINE, [key, Buffer.from(String(count))]);
  } catch {
    // The key has moved, or its node is stopping. It keeps its members longer.
  }
}

function wordsOf(type: Type, member: CollectionMember): readonly Reply[] {
  return type === "list" ? [member.value] : [member.name, scoreOf(member)];
}

function endCommands(type: Type, name: string, end: End, what: string): Command[] {
  const replyOf = (members: readonly CollectionMember[], hasCount: boolean): Reply => {
    if (type === "zset") return hasCount ? replyWith(members, true) : wordsOf(type, members[0]!);
    return hasCount ? members.map(({ value }) => value) : members[0]!.value;
  };
  return [
    {
      ...describe([name, "key [count]", [1, 2], `Removes and returns ${what}, or several`]),
      effect: "grouped",
      keys: ONE_KEY,
      run(store, [key, count]) {
        const hasCount = count !== undefined;
        const pop = popFrom(type, [key!], end, hasCount ? parseCount(count) : 1, (members) => replyOf(members, hasCount));
        return popFirst(store, pop, type === "zset" ? [] : hasCount ? NULL_ARRAY : null);
      },
    },
    {
      ...describe([`B${name}`, "key [key ...] seconds", [2, MANY], `Removes and returns ${what} of the first key that has one, or waits`]),
      effect: "blocking",
      keys: [1, -2, 1],
      run(store, args) {
        const pop = popFrom(type, args.slice(0, -1), end, 1, ([member], key) => [key, ...wordsOf(type, member!)]);
        return store.blocking.pop(store, pop, parseTimeout(args.at(-1)!), NULL_ARRAY);
      },
    },
  ];
}

function severalKeysCommands(type: Type, name: string): Command[] {
  const usage = `count key [key ...] ${ENDS[type].join(" | ")} [COUNT count]`;
  const about = "Removes and returns members of the first key that has any";
  const parse = (args: Args): Pop => {
    const [keys, [end, option, count, ...others]] = splitKeys(args);
    if (others.length > 0 || (option !== undefined && (optionName(option) !== "COUNT" || count === undefined)))
      throw syntaxError("the only option is COUNT count");
    if (count !== undefined && !/^[1-9]\d*$/.test(count.toString("latin1"))) throw new CommandError("ERR count should be greater than 0");
    return popFrom(type, keys, parseEnd(type, end), count === undefined ? 1 : parseIndex(count), (members, key) => [
      key,
      members.map((member) => (type === "list" ? member.value : wordsOf(type, member))),
    ]);
  };
  return [
    {
      ...describe([name, usage, [3, MANY], about]),
      effect: "grouped",
      keys: NO_KEYS,
      keyPositions: countedKeys(0),
      run: (store, args) => popFirst(store, parse(args), NULL_ARRAY),
    },
    {
      ...describe([`B${name}`, `seconds ${usage}`, [4, MANY], `${about}, or waits`]),
      effect: "blocking",
      keys: NO_KEYS,
      keyPositions: countedKeys(1),
      run: (store, [seconds, ...args]) => store.blocking.pop(store, parse(args), parseTimeout(seconds!), NULL_ARRAY),
    },
  ];
}

function moveCommands(head: Head, endsIn: (args: Args) => readonly [from: End, to: End]): Command[] {
  const [name, usage, [count], about] = head;
  const parse = (args: Args): Pop => {
    const [from, to] = endsIn(args);
    const destination = args[1]!;
    const take = async (draft: CommandContext, source: Buffer): Promise<Taken> => {
      draft.pops.note(source);
      readCollection(draft, "list", destination);
      const [element] = readCollection(draft, "list", source).slice(0, 0, from === "right");
      // The push comes first, so that a list that is rotated is never empty and keeps its TTL.
      await writeMembers(draft, "list", destination, pushesOf(to, [element!.value]));
      await writeMembers(draft, "list", source, removalsOf([element!]));
      return { reply: element!.value };
    };
    return { type: "list", keys: [args[0]!], destination, take };
  };
  return [
    { ...describe(head), effect: "grouped", keys: TWO_KEYS, run: (store, args) => popFirst(store, parse(args), null) },
    {
      ...describe([`B${name}`, `${usage} seconds`, [count + 1, count + 1], `${about}, or waits for one`]),
      effect: "blocking",
      keys: TWO_KEYS,
      run: (store, args) => store.blocking.pop(store, parse(args), parseTimeout(args.at(-1)!), null),
    },
  ];
}
