/** Sorted-set commands for ranges by rank, score and name. */
import { NAME_BYTES_INLINE } from "../../../core/collections/ids.ts";
import type { Bound, MemberRange } from "../../../core/interface/collections.ts";
import { MANY, TWO_KEYS, optionName, syntaxError, type Command } from "../command.ts";
import { CommandError } from "../reply.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { copying } from "../transactions/copying.ts";
import { byRange, byRank, type Selection } from "./bounded.ts";
import {
  changeCommand,
  listingCommand,
  longReadCommand,
  parseIndex,
  readCollection,
  removalsOf,
  replaceMembers,
  type Args,
} from "./command-kinds.ts";
import { additionsOf, parseScore, replyWith } from "./sorted-sets.ts";

type By = "rank" | "score" | "name";

/** What a command's name already says. Only ZRANGE and ZRANGESTORE take it from their options. */
interface Order {
  readonly by: By;
  readonly reverse: boolean;
}

const LIMIT = "[LIMIT offset count]";

export const RANGE_COMMANDS: readonly Command[] = [
  rangeCommand("ZRANGE", `start stop [BYSCORE | BYLEX] [REV] ${LIMIT} [WITHSCORES]`),
  rangeCommand("ZREVRANGE", "start stop [WITHSCORES]", { by: "rank", reverse: true }),
  rangeCommand("ZRANGEBYSCORE", `min max [WITHSCORES] ${LIMIT}`, { by: "score", reverse: false }),
  rangeCommand("ZREVRANGEBYSCORE", `max min [WITHSCORES] ${LIMIT}`, { by: "score", reverse: true }),
  rangeCommand("ZRANGEBYLEX", `min max ${LIMIT}`, { by: "name", reverse: false }),
  rangeCommand("ZREVRANGEBYLEX", `max min ${LIMIT}`, { by: "name", reverse: true }),
  {
    name: "ZRANGESTORE",
    usage: `destination source start stop [BYSCORE | BYLEX] [REV] ${LIMIT}`,
    count: [4, MANY],
    effect: "grouped",
    keys: TWO_KEYS,
    about: "Stores a range of members in another key",
    run(store, [destination, source, ...args]) {
      const { selection, withScores } = parseQuery(args);
      if (withScores) throw syntaxError("ZRANGESTORE always stores the scores");
      return store.groups.run(store, [destination!, source!], async (draft) =>
        replaceMembers(
          draft,
          "zset",
          destination!,
          additionsOf(await copying(draft, selection.read(readCollection(draft, "zset", source!)))),
        ),
      );
    },
  },
  countCommand("ZCOUNT", "score"),
  countCommand("ZLEXCOUNT", "name"),
  removeRangeCommand("ZREMRANGEBYRANK", "start stop", "rank"),
  removeRangeCommand("ZREMRANGEBYSCORE", "min max", "score"),
  removeRangeCommand("ZREMRANGEBYLEX", "min max", "name"),
];

function rangeCommand(name: string, usage: string, order?: Order): Command {
  const about = `Returns a range of members by ${order?.by ?? "rank, score or name"}${order?.reverse === true ? ", highest first" : ""}`;
  return listingCommand("zset", [name, `key ${usage}`, [3, MANY], about], (args) => {
    const { selection, withScores } = parseQuery(args, order);
    return { selection, replyOf: (members) => replyWith(members, withScores) };
  });
}

function countCommand(name: string, by: Exclude<By, "rank">): Command {
  return longReadCommand("zset", [name, "key min max", [3, 3], `Counts the members in a range by ${by}`], function* (set, [min, max]) {
    const range = parseRange(by, min!, max!);
    return range === undefined ? 0 : yield* set.countInSteps(range);
  });
}

function removeRangeCommand(name: string, usage: string, by: By): Command {
  return changeCommand("zset", [name, `key ${usage}`, [3, 3], `Removes a range of members by ${by}`], async (set, args) => {
    const changes = removalsOf(await inTurns(parseQuery(args, { by, reverse: false }).selection.read(set)));
    return { changes, reply: changes.length };
  });
}

interface Query {
  readonly selection: Selection;
  readonly withScores: boolean;
}

/** Parses the two ends of a range, and the options after them. */
function parseQuery([first, last, ...options]: Args, order?: Order): Query {
  let { by, reverse }: Partial<Order> = order ?? {};
  let withScores = false;
  let offset = 0;
  let count = -1;
  for (let at = 0; at < options.length; at++) {
    const word = optionName(options[at]);
    if (word === "WITHSCORES") withScores = true;
    else if (word === "LIMIT" && at + 2 < options.length) {
      offset = parseIndex(options[++at]!);
      count = parseIndex(options[++at]!);
    } else if (word === "REV" && reverse === undefined) reverse = true;
    else if ((word === "BYSCORE" || word === "BYLEX") && by === undefined) by = word === "BYSCORE" ? "score" : "name";
    else throw syntaxError(`the option ${JSON.stringify(word.slice(0, 40))} is unknown, incomplete or not allowed here`);
  }
  if (by === undefined || by === "rank") {
    if (count !== -1) throw syntaxError("LIMIT is only supported in combination with either BYSCORE or BYLEX");
    return { withScores, selection: byRank(parseIndex(first!), parseIndex(last!), reverse) };
  }
  if (by === "name" && withScores) throw syntaxError("WITHSCORES not supported in combination with BYLEX");
  const range = reverse === true ? parseRange(by, last!, first!) : parseRange(by, first!, last!);
  if (range === undefined || offset < 0) return { withScores, selection: byRank(1, 0) };
  return { withScores, selection: byRange({ ...range, reverse }, offset, count < 0 ? Infinity : count) };
}

/** Undefined for a range of names that starts at `+` or ends at `-`, and so is empty. */
function parseRange(by: Exclude<By, "rank">, min: Buffer, max: Buffer): MemberRange | undefined {
  if (by === "score") return { by, min: scoreBound(min), max: scoreBound(max) };
  const range = { by, min: nameBound(min), max: nameBound(max) };
  return min[0] === PLUS || max[0] === MINUS ? undefined : range;
}

const [PLUS, MINUS, EXCLUSIVE, INCLUSIVE] = Buffer.from("+-([");

function scoreBound(arg: Buffer): Bound<number> {
  const isExclusive = arg[0] === EXCLUSIVE;
  return { at: parseScore(arg.subarray(Number(isExclusive)), "min or max is not a float"), isExclusive };
}

function nameBound(arg: Buffer): Bound<Uint8Array> | undefined {
  if (arg.length === 1 && (arg[0] === PLUS || arg[0] === MINUS)) return undefined;
  if (arg[0] !== EXCLUSIVE && arg[0] !== INCLUSIVE)
    throw new CommandError("ERR min or max not valid string range item: it starts with ( or [, or is - or +");
  if (arg.length - 1 > NAME_BYTES_INLINE)
    throw new CommandError(
      `ERR a lexical bound is limited to ${NAME_BYTES_INLINE} bytes, because members are ordered only by that many`,
      "name-length",
    );
  return { at: arg.subarray(1), isExclusive: arg[0] === EXCLUSIVE };
}
