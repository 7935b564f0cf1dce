/** List commands, apart from the pops (pops.ts). Elements that are pushed on different nodes all stay, in the order of their times. */
import { checkChangeCount } from "../../../core/collections/changes.ts";
import type { CollectionMember, MemberChange } from "../../../core/interface/collections.ts";
import type { Steps } from "../../../core/steps.ts";
import { MANY, optionName, syntaxError, type Command } from "../command.ts";
import { CommandError, OK, type Reply } from "../reply.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { byRank, visit, walkFromEnd, type BoundedCollection } from "./bounded.ts";
import {
  changeCommand,
  listingCommand,
  parseIndex,
  readCommand,
  removalsOf,
  writeCommand,
  longReadCommand,
  type Args,
  type ChangeOutcome,
} from "./command-kinds.ts";

export type End = "left" | "right";

export const LIST_COMMANDS: readonly Command[] = [
  ...pushCommands("LPUSH", "left"),
  ...pushCommands("RPUSH", "right"),
  readCommand("list", ["LLEN", "key", [1, 1], "Counts the elements"], (list) => list.count),
  listingCommand("list", ["LRANGE", "key start stop", [3, 3], "Returns the elements between two indexes"], ([start, stop]) => ({
    selection: byRank(parseIndex(start!), parseIndex(stop!)),
    replyOf: (elements) => elements.map(({ value }) => value),
  })),
  longReadCommand("list", ["LINDEX", "key index", [2, 2], "Returns the element at an index"], function* (list, [index]) {
    return list.count === 0 ? null : ((yield* elementAt(list, index!))?.value ?? null);
  }),
  longReadCommand(
    "list",
    ["LPOS", "key element [RANK rank] [COUNT count] [MAXLEN length]", [2, MANY], "Finds an element's index"],
    findIndexes,
  ),
  changeCommand("list", ["LSET", "key index element", [3, 3], "Replaces the element at an index"], async (list, [index, value]) => {
    if (list.count === 0) throw new CommandError("ERR no such key");
    const element = await inTurns(elementAt(list, index!));
    if (element === undefined) throw new CommandError("ERR index out of range");
    return { changes: [{ kind: "set", name: element.name, value }], reply: OK };
  }),
  changeCommand("list", ["LINSERT", "key BEFORE | AFTER pivot element", [4, 4], "Inserts an element beside another"], insert),
  changeCommand("list", ["LREM", "key count element", [3, 3], "Removes equal elements; a negative count starts at the right"], remove),
  changeCommand("list", ["LTRIM", "key start stop", [3, 3], "Keeps only the elements between two indexes"], trim),
];

export function pushesOf(end: End, values: Args): MemberChange[] {
  return values.map((value) => ({ kind: "push", end, value }));
}

function pushCommands(name: string, end: End): Command[] {
  const usage = "key element [element ...]";
  return [
    writeCommand(
      "list",
      [name, usage, [2, MANY], `Adds elements at the ${end} end`],
      (values) => pushesOf(end, values),
      ({ count }) => count,
    ),
    changeCommand("list", [`${name}X`, usage, [2, MANY], `Adds elements at the ${end} end of a list that exists`], ({ count }, values) =>
      count === 0 ? { reply: 0 } : { changes: pushesOf(end, values), reply: count + values.length },
    ),
  ];
}

function* elementAt(list: BoundedCollection, arg: Buffer): Steps<CollectionMember | undefined> {
  const index = parseIndex(arg);
  return index < -list.count ? undefined : (yield* list.unbounded.sliceInSteps(index, index))[0];
}

interface Search {
  /** Without it, every element matches. */
  readonly value?: Buffer | undefined;
  readonly reverse: boolean;
  /** The number of matches to return, after `skipped` others. */
  readonly count: number;
  readonly skipped?: number;
  /** The number of elements to examine. */
  readonly length?: number;
}

/** Only the matches are spent, so a list of any length can be searched. */
function* search(list: BoundedCollection, wanted: Search): Steps<{ readonly name: Buffer; readonly index: number }[]> {
  const { value, reverse, count, skipped = 0, length = Infinity } = wanted;
  const matches: { name: Buffer; index: number }[] = [];
  let seen = 0;
  yield* visit(walkFromEnd(list, reverse, length, value === undefined ? count : 1), (element, passed) => {
    if (value?.equals(element.value) === false || seen++ < skipped) return true;
    list.budget.spend(1, 0);
    return matches.push({ name: element.name, index: reverse ? list.count - 1 - passed : passed }) < count;
  });
  return matches;
}

function* findIndexes(list: BoundedCollection, [value, ...options]: Args): Steps<Reply> {
  const given = new Map<string, number>();
  for (let at = 0; at < options.length; at += 2) {
    const word = optionName(options[at]);
    if (!["RANK", "COUNT", "MAXLEN"].includes(word) || at + 1 === options.length)
      throw syntaxError("LPOS takes RANK, COUNT and MAXLEN, each with a number");
    const number = parseIndex(options[at + 1]!);
    if (word === "RANK" && number === 0)
      throw new CommandError(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
      );
    if (word === "RANK" && String(options[at + 1]) === "-9223372036854775808")
      throw new CommandError("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
    if (word !== "RANK" && number < 0) throw new CommandError(`ERR ${word} can't be negative`);
    given.set(word, number);
  }
  const rank = given.get("RANK") ?? 1;
  const count = given.get("COUNT");
  const limits = { count: count === 0 ? Infinity : (count ?? 1), skipped: Math.abs(rank) - 1, length: given.get("MAXLEN") || Infinity };
  const indexes = (yield* search(list, { value, reverse: rank < 0, ...limits })).map(({ index }) => index);
  return count === undefined ? (indexes[0] ?? null) : indexes;
}

async function insert(list: BoundedCollection, [where, pivot, value]: Args): Promise<ChangeOutcome> {
  const isBefore = optionName(where) === "BEFORE";
  if (!isBefore && optionName(where) !== "AFTER") throw syntaxError("LINSERT takes BEFORE or AFTER");
  const [found] = await inTurns(search(list, { value: pivot, reverse: false, count: 1 }));
  if (found === undefined) return { reply: list.count === 0 ? 0 : -1 };
  const bound = { at: found.name, isExclusive: true };
  const [neighbour] = list.members(isBefore ? { by: "name", max: bound, reverse: true } : { by: "name", min: bound });
  const reply = list.count + 1;
  if (neighbour === undefined) return { changes: pushesOf(isBefore ? "left" : "right", [value!]), reply };
  const [left, right] = isBefore ? [neighbour.name, found.name] : [found.name, neighbour.name];
  return { changes: [{ kind: "insert", left, right, value: value! }], reply };
}

async function remove(list: BoundedCollection, [count, value]: Args): Promise<ChangeOutcome> {
  const wanted = parseIndex(count!);
  const changes = removalsOf(await inTurns(search(list, { value, reverse: wanted < 0, count: Math.abs(wanted) || Infinity })));
  return { changes, reply: changes.length };
}

async function trim(list: BoundedCollection, args: Args): Promise<ChangeOutcome> {
  const [start, stop] = args.map(parseIndex).map((index) => (index < 0 ? list.count + index : index)) as [number, number];
  const isEmptied = stop < Math.max(0, start);
  const leftCount = isEmptied ? list.count : Math.min(list.count, Math.max(0, start));
  const rightCount = isEmptied ? 0 : Math.max(0, list.count - 1 - stop);
  checkChangeCount(leftCount + rightCount);
  const left = leftCount === 0 ? [] : await inTurns(search(list, { reverse: false, count: leftCount }));
  const right = rightCount === 0 ? [] : await inTurns(search(list, { reverse: true, count: rightCount }));
  return { changes: removalsOf(left.concat(right)), reply: OK };
}
