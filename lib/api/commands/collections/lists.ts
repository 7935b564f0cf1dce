/** List commands, apart from the pops (pops.ts). Elements that are pushed on different nodes all stay, in the order of their times. */
import type { Collection, Member, MemberChange } from "../../../core/interface/collections.ts";
import { MANY, optionName, syntaxError, type Command } from "../command.ts";
import { CommandError, OK, type Reply } from "../reply.ts";
import { changeCommand, parseIndex, readCommand, removalsOf, take, writeCommand, type Args, type Outcome } from "./members.ts";

export type End = "left" | "right";

export const LIST_COMMANDS: readonly Command[] = [
  ...pushCommands("LPUSH", "left"),
  ...pushCommands("RPUSH", "right"),
  readCommand("list", ["LLEN", "key", [1, 1], "Counts the elements"], (list) => list.count),
  readCommand("list", ["LRANGE", "key start stop", [3, 3], "Returns the elements between two indexes"], (list, [start, stop]) =>
    list.slice(parseIndex(start!), parseIndex(stop!)).map(({ value }) => value),
  ),
  readCommand("list", ["LINDEX", "key index", [2, 2], "Returns the element at an index"], (list, [index]) =>
    list.count === 0 ? null : (elementAt(list, index!)?.value ?? null),
  ),
  readCommand(
    "list",
    ["LPOS", "key element [RANK rank] [COUNT count] [MAXLEN length]", [2, MANY], "Finds an element's index"],
    findIndexes,
  ),
  changeCommand("list", ["LSET", "key index element", [3, 3], "Replaces the element at an index"], (list, [index, value]) => {
    if (list.count === 0) throw new CommandError("ERR no such key");
    const element = elementAt(list, index!);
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

function elementAt(list: Collection, arg: Buffer): Member | undefined {
  const index = parseIndex(arg);
  return index < -list.count ? undefined : list.slice(index, index)[0];
}

/** The elements that equal `value`, among the first `length` from one end. */
function* matchesOf(list: Collection, value: Buffer, reverse: boolean, length = Infinity): Iterable<{ name: Buffer; index: number }> {
  let passed = 0;
  for (const element of list.members({ by: "name", reverse })) {
    if (element.value.equals(value)) yield { name: element.name, index: reverse ? list.count - 1 - passed : passed };
    if (++passed >= length) return;
  }
}

function findIndexes(list: Collection, [value, ...options]: Args): Reply {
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
    if (word !== "RANK" && number < 0) throw new CommandError(`ERR ${word} can't be negative`);
    given.set(word, number);
  }
  const [rank, count] = [given.get("RANK") ?? 1, given.get("COUNT")];
  const matches = matchesOf(list, value!, rank < 0, given.get("MAXLEN") || Infinity);
  const indexes = take(matches, count === 0 ? Infinity : (count ?? 1), Math.abs(rank) - 1).map(({ index }) => index);
  return count === undefined ? (indexes[0] ?? null) : indexes;
}

function insert(list: Collection, [where, pivot, value]: Args): Outcome {
  const isBefore = optionName(where) === "BEFORE";
  if (!isBefore && optionName(where) !== "AFTER") throw syntaxError("LINSERT takes BEFORE or AFTER");
  const [found] = matchesOf(list, pivot!, false);
  if (found === undefined) return { reply: list.count === 0 ? 0 : -1 };
  const bound = { at: found.name, isExclusive: true };
  const [neighbour] = list.members(isBefore ? { by: "name", max: bound, reverse: true } : { by: "name", min: bound });
  const reply = list.count + 1;
  if (neighbour === undefined) return { changes: pushesOf(isBefore ? "left" : "right", [value!]), reply };
  const [left, right] = isBefore ? [neighbour.name, found.name] : [found.name, neighbour.name];
  return { changes: [{ kind: "insert", left, right, value: value! }], reply };
}

function remove(list: Collection, [count, value]: Args): Outcome {
  const wanted = parseIndex(count!);
  const changes = removalsOf(take(matchesOf(list, value!, wanted < 0), Math.abs(wanted) || Infinity));
  return { changes, reply: changes.length };
}

function trim(list: Collection, args: Args): Outcome {
  const [start, stop] = args.map(parseIndex).map((index) => (index < 0 ? list.count + index : index)) as [number, number];
  const isEmptied = stop < Math.max(0, start);
  const left = isEmptied ? list.slice(0, -1) : start > 0 ? list.slice(0, start - 1) : [];
  const right = isEmptied || stop >= list.count - 1 ? [] : list.slice(stop + 1, -1);
  return { changes: removalsOf(left.concat(right)), reply: OK };
}
