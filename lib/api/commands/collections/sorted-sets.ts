/** Sorted-set commands for single members. Of concurrent ZADDs of a member the latest wins, and concurrent increments add up. */
import type { Collection, CollectionMember, MemberChange } from "../../../core/interface/collections.ts";
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../command.ts";
import { CommandError, Double, NULL_ARRAY, Pairs, type Reply } from "../reply.ts";
import {
  changeMembers,
  countAdded,
  randomCommand,
  longReadCommand,
  lookupCommand,
  readCommand,
  removeCommand,
  scanCommand,
  writeCommand,
  writeMembers,
} from "./command-kinds.ts";
import type { Args, ChangeOutcome } from "./command-kinds.ts";

const ADD_OPTIONS: readonly string[] = ["NX", "XX", "GT", "LT", "CH", "INCR"];

export const SORTED_SET_COMMANDS: readonly Command[] = [
  {
    name: "ZADD",
    usage: "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
    count: [3, MANY],
    effect: "write",
    effectWith: (args) => (ADD_OPTIONS.includes(optionName(args[1])) ? "grouped" : "write"),
    keys: ONE_KEY,
    about: "Adds members, or changes their scores",
    run: add,
  },
  writeCommand(
    "zset",
    ["ZINCRBY", "key increment member", [3, 3], "Adds to a score; increments from all nodes add up"],
    ([by, name]) => [{ kind: "increment", name: name!, by: parseScore(by!) }],
    ({ outcomes }) => scoreOf(outcomes[0]!.after),
  ),
  removeCommand("zset", ["ZREM", "key member [member ...]", [2, MANY], "Removes members"]),
  readCommand("zset", ["ZCARD", "key", [1, 1], "Counts the members"], (set) => set.count),
  readCommand("zset", ["ZSCORE", "key member", [2, 2], "Returns the score of a member"], (set, [name]) => scoreOf(set.get(name!))),
  lookupCommand("zset", ["ZMSCORE", "key member [member ...]", [2, MANY], "Returns the scores of several members"], (set, name) =>
    scoreOf(set.get(name)),
  ),
  rankCommand("ZRANK", "lowest"),
  rankCommand("ZREVRANK", "highest"),
  randomCommand("zset", "ZRANDMEMBER", "WITHSCORES", scoreOf),
  scanCommand("zset", "ZSCAN", "NOSCORES", ({ score }) => new Double(score).text),
];

export type Scored = Pick<CollectionMember, "name" | "score">;

export function scoreOf(member: Scored | undefined): Reply {
  return member === undefined ? null : new Double(member.score);
}

export function replyWith(members: readonly Scored[], withScores: boolean): Reply {
  return withScores ? new Pairs(members.map((member) => [member.name, scoreOf(member)])) : members.map(({ name }) => name);
}

export function additionsOf(members: readonly Scored[]): MemberChange[] {
  return members.map(({ name, score }) => ({ kind: "set", name, score }));
}

/** Reads a number as Redis does. NaN if it is none, or is too large for a double. */
export function doubleIn(arg: Buffer): number {
  const text = arg.toString("latin1");
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return text.startsWith("-") ? -Infinity : Infinity;
  const number = /^[+-]?(?:\d\d*(?:\.\d*)?|\.\d\d*)(?:e[+-]?\d\d*)?$/i.test(text) ? Number(text) : NaN;
  // Adding 0 turns -0 into 0.
  return Number.isFinite(number) ? number + 0 : NaN;
}

export function parseScore(arg: Buffer, problem = "value is not a valid float"): number {
  const score = doubleIn(arg);
  if (Number.isNaN(score)) throw new CommandError(`ERR ${problem}`);
  return score;
}

function rankCommand(name: string, first: string): Command {
  const about = `Returns the index of a member, counted from the ${first} score`;
  return longReadCommand("zset", [name, "key member [WITHSCORE]", [2, 3], about], function* (set, [wanted, option]) {
    if (option !== undefined && optionName(option) !== "WITHSCORE") throw syntaxError(`${name} takes WITHSCORE`);
    const member = set.get(wanted!);
    if (member === undefined) return option === undefined ? null : NULL_ARRAY;
    const rank = yield* set.rankInSteps(member, name === "ZREVRANK");
    return option === undefined ? rank : [rank, scoreOf(member)];
  });
}

function add(store: CommandContext, args: Args): Promise<Reply> {
  const options = new Set<string>();
  let at = 1;
  while (ADD_OPTIONS.includes(optionName(args[at]))) options.add(optionName(args[at++]));
  if (at === args.length || (args.length - at) % 2 === 1) throw syntaxError("ZADD needs a score and a member, one or more times");
  if (options.has("NX") && options.has("XX")) throw new CommandError("ERR XX and NX options at the same time are not compatible");
  if (["NX", "GT", "LT"].filter((option) => options.has(option)).length > 1)
    throw new CommandError("ERR GT, LT, and/or NX options at the same time are not compatible");
  if (options.has("INCR") && args.length - at > 2) throw new CommandError("ERR INCR option supports a single increment-element pair");
  const members: Scored[] = [];
  for (; at < args.length; at += 2) members.push({ score: parseScore(args[at]!), name: args[at + 1]! });
  if (options.size === 0) return writeMembers(store, "zset", args[0]!, additionsOf(members)).then(countAdded);
  return changeMembers(store, "zset", args, (set) =>
    options.has("INCR") ? incrementIf(set, members[0]!, options) : addIf(set, members, options),
  );
}

function isAllowed(options: ReadonlySet<string>, before: number | undefined, after: number): boolean {
  if (before === undefined) return !options.has("XX");
  return !options.has("NX") && !(options.has("GT") && after <= before) && !(options.has("LT") && after >= before);
}

function incrementIf(set: Collection, { name, score: by }: Scored, options: ReadonlySet<string>): ChangeOutcome {
  const before = set.get(name)?.score;
  const after = (before ?? 0) + by;
  if (!isAllowed(options, before, after)) return { reply: null };
  if (Number.isNaN(after)) throw new CommandError("ERR resulting score is not a number (NaN)");
  return { changes: [{ kind: "increment", name, by }], reply: new Double(after) };
}

function addIf(set: Collection, members: readonly Scored[], options: ReadonlySet<string>): ChangeOutcome {
  /** A command may name a member twice. */
  const written = new Map<string, Scored>();
  let counted = 0;
  for (const member of members) {
    const id = member.name.toString("latin1");
    const before = (written.get(id) ?? set.get(member.name))?.score;
    if (!isAllowed(options, before, member.score)) continue;
    written.set(id, member);
    if (before === undefined || (options.has("CH") && before !== member.score)) counted++;
  }
  return { changes: additionsOf([...written.values()]), reply: counted };
}
