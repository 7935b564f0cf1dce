/** Unions, intersections and differences of sorted sets. An input may be a set, whose elements have the score 1. */
import { takeInSteps } from "../../../core/collections/view.ts";
import type { CollectionMember } from "../../../core/interface/collections.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { collect, sortInSteps, type Steps } from "../../../core/steps.ts";
import { MANY, NO_KEYS, ONE_KEY, countedKeys, optionName, syntaxError, type Command, type CommandContext } from "../command.ts";
import { CommandError } from "../reply.ts";
import { readInTurns } from "../transactions/long-read.ts";
import { copying } from "../transactions/copying.ts";
import { keyOf } from "../values.ts";
import { expectAll, holdsForAll, type BoundedCollection } from "./bounded.ts";
import { parseLimit, readCollection, replaceMembers, splitKeys, type Args } from "./command-kinds.ts";
import { additionsOf, parseScore, replyWith, type Scored } from "./sorted-sets.ts";

interface Input {
  readonly collection: BoundedCollection;
  readonly weight: number;
}

type Aggregate = (a: number, b: number) => number;
/** Has undefined for each read without a result, so that the reader can pause there too. */
type Combined = Iterable<Scored | undefined>;
type Combine = (inputs: readonly Input[], aggregate: Aggregate) => Combined;

/** As in Redis, the sum of both infinities is 0. */
const sum: Aggregate = (a, b) => a + b || 0;

const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ["SUM", sum],
  ["MIN", Math.min],
  ["MAX", Math.max],
]);

const WEIGHTED = " [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX]";

export const COMBINATION_COMMANDS: readonly Command[] = [
  ...combinationCommands("ZUNION", WEIGHTED, "the union of sorted sets", union),
  ...combinationCommands("ZINTER", WEIGHTED, "the intersection of sorted sets", intersection),
  ...combinationCommands("ZDIFF", "", "the members that are only in the first sorted set", difference),
  {
    name: "ZINTERCARD",
    usage: "count key [key ...] [LIMIT limit]",
    count: [2, MANY],
    effect: "read",
    keys: NO_KEYS,
    keyPositions: countedKeys(0),
    about: "Counts the members in the intersection of sorted sets",
    run(store, args) {
      const [keys, options] = splitInputs("ZINTERCARD", args);
      return readInTurns(store, keys, function* (from) {
        const inputs = yield* inputsAt(from, keys, []);
        const limit = parseLimit(options);
        return (yield* takeInSteps(intersection(inputs, sum, limit), limit)).length;
      });
    },
  },
];

function combinationCommands(name: string, options: string, result: string, combine: Combine): Command[] {
  const isWeighted = options !== "";
  return [
    {
      name,
      usage: `count key [key ...]${options} [WITHSCORES]`,
      count: [2, MANY],
      effect: "read",
      keys: NO_KEYS,
      keyPositions: countedKeys(0),
      about: `Returns ${result}`,
      run(store, args) {
        const { keys, weights, aggregate, withScores } = parseOptions(name, args, isWeighted);
        return readInTurns(store, keys, function* (from) {
          const members = yield* takeInSteps(combine(yield* inputsAt(from, keys, weights), aggregate));
          return replyWith(yield* sortInSteps(members, byScore), withScores);
        });
      },
    },
    {
      name: `${name}STORE`,
      usage: `destination count key [key ...]${options}`,
      count: [3, MANY],
      effect: "grouped",
      keys: ONE_KEY,
      keyPositions: (args) => [0, ...countedKeys(1)(args)],
      about: `Stores ${result}, and returns their number`,
      run(store, [destination, ...args]) {
        const { keys, weights, aggregate, withScores } = parseOptions(`${name}STORE`, args, isWeighted);
        if (withScores) throw syntaxError(`${name}STORE always stores the scores`);
        return store.groups.run(store, [destination!, ...keys], async (draft) => {
          const inputs = await copying(draft, inputsAt(draft, keys, weights));
          return replaceMembers(draft, "zset", destination!, additionsOf(await copying(draft, takeInSteps(combine(inputs, aggregate)))));
        });
      },
    },
  ];
}

function splitInputs(name: string, args: Args): ReturnType<typeof splitKeys> {
  if (args[0]!.toString("latin1") === "0") throw new CommandError(`ERR at least 1 input key is needed for '${name.toLowerCase()}' command`);
  return splitKeys(args);
}

function parseOptions(name: string, args: Args, isWeighted: boolean) {
  const [keys, options] = splitInputs(name, args);
  let weights: readonly number[] = [];
  let aggregate = sum;
  let withScores = false;
  for (let at = 0; at < options.length; at++) {
    const word = optionName(options[at]);
    if (word === "WITHSCORES") withScores = true;
    else if (isWeighted && word === "WEIGHTS" && at + keys.length < options.length)
      weights = keys.map(() => parseScore(options[++at]!, "weight value is not a float"));
    else if (isWeighted && word === "AGGREGATE" && AGGREGATES.has(optionName(options[at + 1])))
      aggregate = AGGREGATES.get(optionName(options[++at]))!;
    else throw syntaxError(`the option ${JSON.stringify(word.slice(0, 40))} is unknown or incomplete`);
  }
  return { keys, weights, aggregate, withScores };
}

function inputsAt(store: CommandContext, keys: Args, weights: readonly number[]): Steps<Input[]> {
  const budget = new ReplyBudget();
  return collect(keys, (key, i) => {
    const value = store.values.get(key);
    const isSet = value !== undefined && store.values.kindOf(keyOf(key), value) === "set";
    return { collection: readCollection(store, isSet ? "set" : "zset", key, budget), weight: weights[i] ?? 1 };
  });
}

function weighted({ collection, weight }: Input, { score }: CollectionMember): number {
  return weight * (collection.type === "set" ? 1 : score) || 0;
}

function byScore(a: Scored, b: Scored): number {
  return a.score === b.score ? a.name.compare(b.name) : a.score - b.score;
}

/** Redis's order, on which the rounding of a sum depends. */
function smallestFirst(inputs: readonly Input[]): Input[] {
  return inputs.toSorted((a, b) => a.collection.count - b.collection.count);
}

function* union(inputs: readonly Input[], aggregate: Aggregate): Combined {
  expectAll(inputs.map(({ collection }) => collection));
  const members = new Map<string, Scored>();
  for (const input of smallestFirst(inputs)) {
    for (const member of input.collection.members()) {
      const id = member.name.toString("latin1");
      const before = members.get(id);
      const score = weighted(input, member);
      members.set(id, { name: member.name, score: before === undefined ? score : aggregate(before.score, score) });
      yield undefined;
    }
  }
  yield* members.values();
}

function* intersection(inputs: readonly Input[], aggregate: Aggregate, limit = Infinity): Combined {
  const [smallest, ...others] = smallestFirst(inputs);
  smallest!.collection.budget.expect(Math.min(limit, smallest!.collection.count));
  for (const member of smallest!.collection.members()) {
    let score = weighted(smallest!, member);
    const isShared = yield* holdsForAll(others, (input) => {
      const same = input.collection.get(member.name);
      if (same !== undefined) score = aggregate(score, weighted(input, same));
      return same !== undefined;
    });
    yield isShared ? { name: member.name, score } : undefined;
  }
}

function* difference([first, ...others]: readonly Input[]): Combined {
  for (const member of first!.collection.all()) {
    const isOwn = yield* holdsForAll(others, ({ collection }) => collection.get(member.name) === undefined);
    yield isOwn ? { name: member.name, score: weighted(first!, member) } : undefined;
  }
}
