/** Set commands. An element that is added on one node while another removes it stays. */
import { takeInSteps } from "../../../core/collections/view.ts";
import type { MemberChange } from "../../../core/interface/collections.ts";
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { collect, type Steps } from "../../../core/steps.ts";
import { ALL_KEYS, MANY, NO_KEYS, TWO_KEYS, countedKeys, type Command, type CommandContext } from "../command.ts";
import { readInTurns } from "../transactions/long-read.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { copying } from "../transactions/copying.ts";
import { ALL_MEMBERS, expectAll, holdsForAll, type BoundedCollection } from "./bounded.ts";
import {
  changeCommand,
  countAdded,
  listingCommand,
  parseCount,
  parseLimit,
  randomCommand,
  readCollection,
  lookupCommand,
  readCommand,
} from "./command-kinds.ts";
import {
  removalsOf,
  removeCommand,
  replaceMembers,
  scanCommand,
  splitKeys,
  writeCommand,
  writeMembers,
  type Args,
} from "./command-kinds.ts";

export const SET_COMMANDS: readonly Command[] = [
  writeCommand("set", ["SADD", "key element [element ...]", [2, MANY], "Adds elements"], additionsOf, countAdded),
  removeCommand("set", ["SREM", "key element [element ...]", [2, MANY], "Removes elements"]),
  changeCommand("set", ["SPOP", "key [count]", [1, 2], "Removes and returns random elements"], async (set, [count]) => {
    const wanted = count === undefined ? 1 : parseCount(count);
    set.budget.expect(Math.min(wanted, set.count));
    const picked = await inTurns(set.randomInSteps(wanted, false, Math.random));
    const names = picked.map(({ name }) => name);
    return { changes: removalsOf(picked), reply: count === undefined ? (names[0] ?? null) : new Set(names) };
  }),
  randomCommand("set", "SRANDMEMBER"),
  listingCommand("set", ["SMEMBERS", "key", [1, 1], "Returns all elements"], () => ({
    selection: ALL_MEMBERS,
    replyOf: (elements) => new Set(elements.map(({ name }) => name)),
  })),
  readCommand("set", ["SCARD", "key", [1, 1], "Counts the elements"], (set) => set.count),
  readCommand("set", ["SISMEMBER", "key element", [2, 2], "Checks whether an element is in the set"], (set, [element]) =>
    Number(set.get(element!) !== undefined),
  ),
  lookupCommand("set", ["SMISMEMBER", "key element [element ...]", [2, MANY], "Checks which elements are in the set"], (set, element) =>
    Number(set.get(element) !== undefined),
  ),
  ...operationCommands("SUNION", "the union of the sets", union),
  ...operationCommands("SINTER", "the intersection of the sets", intersection),
  ...operationCommands("SDIFF", "the elements that are only in the first set", difference),
  {
    name: "SINTERCARD",
    usage: "count key [key ...] [LIMIT limit]",
    count: [2, MANY],
    effect: "read",
    keys: NO_KEYS,
    keyPositions: countedKeys(0),
    about: "Counts the elements in the intersection of the sets",
    run(store, args) {
      const [keys, options] = splitKeys(args);
      const limit = parseLimit(options);
      return readInTurns(store, keys, function* (from) {
        return (yield* takeInSteps(intersection(yield* setsAt(from, keys), limit), limit)).length;
      });
    },
  },
  {
    name: "SMOVE",
    usage: "source destination element",
    count: [3, 3],
    effect: "grouped",
    keys: TWO_KEYS,
    about: "Moves an element from one set to another",
    run: (store, args) => store.groups.run(store, args.slice(0, 2), (draft) => move(draft, args)),
  },
  scanCommand("set", "SSCAN"),
];

/** An element that is named twice is written once, at its first position. */
function additionsOf(names: Iterable<Buffer>): MemberChange[] {
  const distinct = new Map(Array.from(names, (name) => [name.toString("latin1"), name]));
  return Array.from(distinct.values(), (name) => ({ kind: "set", name }));
}

function setsAt(store: CommandContext, keys: Args): Steps<BoundedCollection[]> {
  const budget = new ReplyBudget();
  return collect(keys, (key) => readCollection(store, "set", key, budget));
}

async function move(draft: CommandContext, [source, destination, name]: Args): Promise<number> {
  const from = readCollection(draft, "set", source!);
  if (from.count === 0) return 0;
  readCollection(draft, "set", destination!);
  if (from.get(name!) === undefined) return 0;
  if (source!.equals(destination!)) return 1;
  await writeMembers(draft, "set", destination!, additionsOf([name!]));
  await writeMembers(draft, "set", source!, [{ kind: "remove", name: name! }]);
  return 1;
}

/** Has undefined for each read without a result, so that the reader can pause there too. */
type Elements = Iterable<Buffer | undefined>;

function operationCommands(name: string, result: string, combine: (sets: readonly BoundedCollection[]) => Elements): Command[] {
  function* elementsOf(store: CommandContext, keys: Args): Steps<Buffer[]> {
    return yield* takeInSteps(combine(yield* setsAt(store, keys)));
  }
  return [
    {
      name,
      usage: "key [key ...]",
      count: [1, MANY],
      effect: "read",
      keys: ALL_KEYS,
      about: `Returns ${result}`,
      run: (store, keys) =>
        readInTurns(store, keys, function* (from) {
          return new Set(yield* elementsOf(from, keys));
        }),
    },
    {
      name: `${name}STORE`,
      usage: "destination key [key ...]",
      count: [2, MANY],
      effect: "grouped",
      keys: ALL_KEYS,
      about: `Stores ${result}, and returns their number`,
      run: (store, keys) =>
        store.groups.run(store, keys, async (draft) =>
          replaceMembers(draft, "set", keys[0]!, additionsOf(await copying(draft, elementsOf(draft, keys.slice(1))))),
        ),
    },
  ];
}

function* union(sets: readonly BoundedCollection[]): Elements {
  expectAll(sets);
  const seen = new Set<string>();
  for (const set of sets) {
    for (const { name } of set.members(undefined, set.count)) {
      yield sets.length === 1 || seen.size < seen.add(name.toString("latin1")).size ? name : undefined;
    }
  }
}

/** Reads only the smallest set whole. */
function* intersection(sets: readonly BoundedCollection[], limit = Infinity): Elements {
  const [smallest, ...others] = sets.toSorted((a, b) => a.count - b.count);
  smallest!.budget.expect(Math.min(limit, smallest!.count));
  for (const { name } of smallest!.members(undefined, Math.min(limit, smallest!.count)))
    yield (yield* holdsForAll(others, (set) => set.get(name) !== undefined)) ? name : undefined;
}

function* difference([first, ...others]: readonly BoundedCollection[]): Elements {
  for (const { name } of first!.all()) yield (yield* holdsForAll(others, (set) => set.get(name) === undefined)) ? name : undefined;
}
