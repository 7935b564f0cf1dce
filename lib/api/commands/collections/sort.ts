/** SORT and SORT_RO: the elements of a list, set or sorted set, ordered by themselves or by the values of other keys. */
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { collect, sortInSteps, type Steps } from "../../../core/steps.ts";
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../command.ts";
import { databaseOf, storedKey } from "../databases.ts";
import { wrongType } from "../reply.ts";
import { readInTurns } from "../transactions/long-read.ts";
import { copying } from "../transactions/copying.ts";
import { bytesOf, keyOf } from "../values.ts";
import { pushesOf } from "./lists.ts";
import { parseIndex, readCollection, replaceMembers, type Args } from "./command-kinds.ts";
import { parseScore } from "./sorted-sets.ts";

const USAGE = "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA]";

/** The number of arguments of each option. */
const OPTIONS: ReadonlyMap<string, number> = new Map(Object.entries({ ASC: 0, DESC: 0, ALPHA: 0, BY: 1, GET: 1, STORE: 1, LIMIT: 2 }));

export const SORT_COMMANDS: readonly Command[] = [
  {
    name: "SORT",
    usage: `${USAGE} [STORE destination]`,
    count: [1, MANY],
    effect: "grouped",
    keys: ONE_KEY,
    keyPositions: (args) => [0, ...positionsOf(args, "STORE").slice(-1)],
    about: "Returns or stores the sorted elements of a list, set or sorted set",
    run(store, args) {
      const destination = valuesOf(args, "STORE").at(-1);
      return store.groups.run(store, destination === undefined ? [args[0]!] : [args[0]!, destination], async (draft) => {
        const sorted = await copying(draft, sort(draft, args));
        if (destination === undefined) return sorted;
        const elements = sorted.map((value) => value ?? EMPTY);
        return replaceMembers(draft, "list", destination, pushesOf("right", elements));
      });
    },
  },
  {
    name: "SORT_RO",
    usage: USAGE,
    count: [1, MANY],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns the sorted elements of a list, set or sorted set",
    run(store, args) {
      if (positionsOf(args, "STORE").length > 0) throw syntaxError("SORT_RO cannot store its result");
      return readInTurns(store, [args[0]!], (from) => sort(from, args));
    },
  },
];

const EMPTY = Buffer.alloc(0);

/** Each option with the position after its name. An unknown or incomplete one has the name "". */
function optionsIn(args: Args): { readonly name: string; readonly at: number }[] {
  const options = [];
  for (let at = 1; at < args.length;) {
    const name = optionName(args[at++]);
    const end = at + (OPTIONS.get(name) ?? Infinity);
    options.push({ name: end > args.length ? "" : name, at });
    at = end;
  }
  return options;
}

function positionsOf(args: Args, option: string): number[] {
  return optionsIn(args).flatMap(({ name, at }) => (name === option ? at : []));
}

function valuesOf(args: Args, option: string): Buffer[] {
  return positionsOf(args, option).map((at) => args[at]!);
}

function* sort(store: CommandContext, args: Args): Steps<(Buffer | null)[]> {
  const names = optionsIn(args).map(({ name }) => name);
  if (names.includes("")) throw syntaxError(`SORT takes ${USAGE}`);
  const limit = positionsOf(args, "LIMIT").at(-1);
  const [offset, count] = limit === undefined ? [0, -1] : [Math.max(0, parseIndex(args[limit]!)), parseIndex(args[limit + 1]!)];
  const key = args[0]!;
  const value = store.values.get(key);
  const type = value === undefined ? "list" : store.values.kindOf(keyOf(key), value);
  if (type === "string" || type === "hash") throw wrongType();
  const by = valuesOf(args, "BY").at(-1);
  const budget = new ReplyBudget();
  const place = { store, database: databaseOf(key), budget };
  let elements = yield* collect(readCollection(store, type, key, budget).all(), (member) => (type === "list" ? member.value : member.name));
  const isSorted = by?.includes("*") !== false;
  if (isSorted) elements = yield* ordered(elements, names.includes("ALPHA"), (one) => (by === undefined ? one : lookUp(place, by, one)));
  // As in Redis, what a script sees or what is stored must not depend on a set's order.
  else if (type === "set" && (store.isInScript === true || names.includes("STORE")))
    elements = yield* ordered(elements, true, (one) => one);
  if (names.lastIndexOf("DESC") > names.lastIndexOf("ASC")) elements.reverse();
  const page = elements.slice(offset, count < 0 ? undefined : offset + count);
  const gets = valuesOf(args, "GET");
  budget.expect(page.length * gets.length);
  if (gets.length === 0) return page;
  const lookups = page.flatMap((element) => gets.map((pattern) => ({ element, pattern })));
  return yield* collect(lookups, ({ element, pattern }) => lookUp(place, pattern, element));
}

function* ordered(elements: readonly Buffer[], isAlpha: boolean, weightOf: (element: Buffer) => Buffer | null): Steps<Buffer[]> {
  const weighted = yield* collect(elements, (element) => {
    const weight = weightOf(element) ?? EMPTY;
    const score = isAlpha || weight.length === 0 ? 0 : parseScore(weight, "One or more scores can't be converted into double");
    return { element, score, text: isAlpha ? weight : EMPTY };
  });
  const sorted = yield* sortInSteps(weighted, (a, b) =>
    a.score === b.score ? a.text.compare(b.text) || a.element.compare(b.element) : a.score - b.score,
  );
  return sorted.map(({ element }) => element);
}

/** Where patterns are looked up. */
interface Place {
  readonly store: CommandContext;
  readonly database: number;
  readonly budget: ReplyBudget;
}

/** `#` is the element itself. In any other pattern the element replaces the first `*`, and `->` names a field. */
function lookUp({ store, database, budget }: Place, pattern: Buffer, element: Buffer): Buffer | null {
  budget.spend(1, pattern.length + element.length);
  if (pattern.toString("latin1") === "#") return element;
  const star = pattern.indexOf("*");
  if (star < 0) return null;
  const arrow = pattern.indexOf("->", star);
  const hasField = arrow >= 0 && arrow + 2 < pattern.length;
  const key = storedKey(
    database,
    Buffer.concat([pattern.subarray(0, star), element, pattern.subarray(star + 1, hasField ? arrow : undefined)]),
  );
  const value = key.length === 0 ? undefined : store.values.get(key);
  if (value === undefined) return null;
  if (value.collection === undefined) budget.spend(0, value.value.length);
  if (store.values.kindOf(keyOf(key), value) !== (hasField ? "hash" : "string")) return null;
  if (!hasField) return Buffer.from(bytesOf(value));
  return readCollection(store, "hash", key, budget).get(pattern.subarray(arrow + 2))?.value ?? null;
}
