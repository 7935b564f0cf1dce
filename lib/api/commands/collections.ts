/**
 * Commands of hashes and sets. A hash is a JSON object that merges by its properties, a set is a JSON array that merges by its elements: what two nodes
 * change in one while they are apart is in both afterwards. Each write says so itself, and the key needs no merge policy. Where it has one that takes
 * something else, such as `max`, the store refuses.
 *
 * One that is empty stays as `{}` or `[]` and counts as not there: a deletion would not tell the other nodes which parts went.
 */
import { parsedLately } from "../../core/data/parse-cache.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import {
  ALL_KEYS,
  keepTime,
  MANY,
  NO_KEYS,
  ONE_KEY,
  syntaxError,
  wholeNumber,
  wordOf,
  type Command,
  type Effect,
  type Store,
} from "./command.ts";
import { parseGlob } from "./glob.ts";
import { OK, Pairs, Refused, type Reply } from "./reply.ts";
import { keyOf, lettersOf, partOf, textOf, textOfPart, type Kind } from "./values.ts";

/** Field → value, or element → element; both values as JSON text. */
export type Parts = Map<string, string>;
type ReadParts = ReadonlyMap<string, string>;
type PartsKind = Exclude<Kind, "string">;

const POLICIES = { hash: "fields", set: "union" } as const;

export const HASH_COMMANDS: readonly Command[] = [
  ...["HSET", "HMSET"].map((name) =>
    changing("hash", name, "key field value [field value ...]", [3, MANY], "Writes fields", (fields, given) => {
      if (given.length % 2 === 1)
        throw new Refused(`ERR wrong number of arguments for '${name.toLowerCase()}' command: each field is followed by its value`);
      let added = 0;
      for (let i = 0; i < given.length; i += 2) {
        const field = textOfPart(given[i]!);
        if (!fields.has(field)) added++;
        fields.set(field, partOf(given[i + 1]!));
      }
      return name === "HSET" ? added : OK;
    }),
  ),
  changing("hash", "HSETNX", "key field value", [3, 3], "Writes a field if it is not there", (fields, [field, value]) => {
    const name = textOfPart(field!);
    if (fields.has(name)) return 0;
    fields.set(name, partOf(value!));
    return 1;
  }),
  changing("hash", "HDEL", "key field [field ...]", [2, MANY], "Deletes fields", deleteParts),
  reading("hash", "HGET", "key field", [2, 2], "Gives a field", (fields, [field]) => lettersAt(fields, field!)),
  reading("hash", "HMGET", "key field [field ...]", [2, MANY], "Gives fields", (fields, given) =>
    given.map((field) => lettersAt(fields, field)),
  ),
  reading(
    "hash",
    "HGETALL",
    "key",
    [1, 1],
    "Gives all fields",
    (fields) => new Map([...fields].map(([name, json]) => [name, lettersOf(json)])),
  ),
  reading("hash", "HKEYS", "key", [1, 1], "Gives the names of all fields", (fields) => [...fields.keys()]),
  reading("hash", "HVALS", "key", [1, 1], "Gives the values of all fields", (fields) => [...fields.values()].map(lettersOf)),
  reading("hash", "HLEN", "key", [1, 1], "Counts the fields", (fields) => fields.size),
  reading("hash", "HEXISTS", "key field", [2, 2], "Says whether a field is there", (fields, [field]) =>
    Number(fields.has(textOfPart(field!))),
  ),
  reading("hash", "HSTRLEN", "key field", [2, 2], "Counts the bytes of a field", (fields, [field]) =>
    Buffer.byteLength(lettersAt(fields, field!) ?? ""),
  ),
  reading("hash", "HRANDFIELD", "key [count [WITHVALUES]]", [1, 3], "Gives some fields", (fields, [count, option]) => {
    if (option !== undefined && wordOf(option) !== "WITHVALUES") throw syntaxError("HRANDFIELD takes WITHVALUES");
    const picked = pick(fields, count);
    if (count === undefined) return picked[0] ?? null;
    return option === undefined ? picked : new Pairs(picked.map((name) => [name, lettersOf(fields.get(name)!)] as const));
  }),
  scanning("hash", "HSCAN", ([name, json]) => [name, lettersOf(json)]),
];

export const SET_COMMANDS: readonly Command[] = [
  changing("set", "SADD", "key element [element ...]", [2, MANY], "Adds elements", (elements, given) => {
    const before = elements.size;
    for (const one of given) if (!elements.has(textOfPart(one))) elements.set(textOfPart(one), partOf(one));
    return elements.size - before;
  }),
  changing("set", "SREM", "key element [element ...]", [2, MANY], "Removes elements", deleteParts),
  changing("set", "SPOP", "key [count]", [1, 2], "Removes some elements and gives them", (elements, [count]) => {
    if (count !== undefined && wholeNumber(count) < 0) throw new Refused("ERR value is out of range, must be positive");
    const picked = pick(elements, count);
    for (const one of picked) elements.delete(one);
    return count === undefined ? (picked[0] ?? null) : new Set(picked);
  }),
  reading("set", "SRANDMEMBER", "key [count]", [1, 2], "Gives some elements", (elements, [count]) => {
    const picked = pick(elements, count);
    return count === undefined ? (picked[0] ?? null) : picked;
  }),
  reading("set", "SMEMBERS", "key", [1, 1], "Gives all elements", (elements) => new Set(elements.keys())),
  reading("set", "SCARD", "key", [1, 1], "Counts the elements", (elements) => elements.size),
  reading("set", "SISMEMBER", "key element", [2, 2], "Says whether an element is there", (elements, [one]) =>
    Number(elements.has(textOfPart(one!))),
  ),
  reading("set", "SMISMEMBER", "key element [element ...]", [2, MANY], "Says which elements are there", (elements, given) =>
    given.map((one) => Number(elements.has(textOfPart(one)))),
  ),
  combining("SUNION", "Gives what is in any of the sets", (sets) => sets.flatMap((set) => [...set])),
  combining("SINTER", "Gives what is in all of the sets", ([first, ...others]) =>
    [...first!].filter((one) => others.every((set) => set.has(one))),
  ),
  combining("SDIFF", "Gives what is in the first set alone", ([first, ...others]) =>
    [...first!].filter((one) => !others.some((set) => set.has(one))),
  ),
  {
    name: "SINTERCARD",
    takes: "count key [key ...] [LIMIT most]",
    count: [2, MANY],
    effect: "read",
    keys: NO_KEYS,
    about: "Counts what is in all of the sets",
    run({ values }, [count, ...given]) {
      const keys = given.slice(0, wholeNumber(count!));
      const [option, most, ...others] = given.slice(keys.length);
      if (keys.length === 0 || wholeNumber(count!) !== keys.length)
        throw new Refused("ERR numkeys should be greater than 0 and not over the number of keys");
      if (others.length > 0 || (option !== undefined && (wordOf(option) !== "LIMIT" || most === undefined)))
        throw syntaxError("SINTERCARD takes LIMIT");
      const limit = most === undefined ? 0 : wholeNumber(most);
      if (limit < 0) throw new Refused("ERR LIMIT can't be negative");
      const [first, ...rest] = keys.map((key) => readParts(values, "set", keyOf(key), values.get(key)));
      const shared = [...first!.keys()].filter((one) => rest.every((set) => set.has(one))).length;
      return limit === 0 ? shared : Math.min(limit, shared);
    },
  },
  scanning("set", "SSCAN", ([name]) => [name]),
];

function reading(
  kind: PartsKind,
  name: string,
  takes: string,
  count: Command["count"],
  about: string,
  read: (parts: ReadParts, given: readonly Buffer[]) => Reply,
): Command {
  const run = ({ values }: Store, [key, ...given]: readonly Buffer[]): Reply =>
    read(readParts(values, kind, keyOf(key!), values.get(key!)), given);
  return { name, takes, count, effect: "read", keys: ONE_KEY, about, run };
}

/** `change` changes the parts themselves. */
function changing(
  kind: PartsKind,
  name: string,
  takes: string,
  count: Command["count"],
  about: string,
  change: (parts: Parts, given: readonly Buffer[]) => Reply,
): Command {
  const effect: Effect = "change";
  const run = ({ values, changes }: Store, [first, ...given]: readonly Buffer[]): Promise<Reply> =>
    changes.change(first!, (held, key) => {
      const before = readParts(values, kind, key, held);
      const parts = new Map(before);
      const reply = change(parts, given);
      if (parts.size === before.size && [...parts].every(([part, json]) => before.get(part) === json)) return { reply };
      return {
        write: { value: Buffer.from(textFor(kind, parts), "utf8"), contentType: "", parts: POLICIES[kind], ...keepTime(held) },
        reply,
      };
    });
  return { name, takes, count, effect, keys: ONE_KEY, about, run };
}

function combining(name: string, about: string, combine: (sets: readonly ReadonlySet<string>[]) => readonly string[]): Command {
  const run = ({ values }: Store, keys: readonly Buffer[]): Reply =>
    new Set(combine(keys.map((key) => new Set(readParts(values, "set", keyOf(key), values.get(key)).keys()))));
  return { name, takes: "key [key ...]", count: [1, MANY], effect: "read", keys: ALL_KEYS, about, run };
}

/** All parts in one answer, as Redis does with small ones. */
function scanning(kind: PartsKind, name: string, tell: (part: readonly [name: string, json: string]) => readonly string[]): Command {
  return reading(
    kind,
    name,
    "key cursor [MATCH pattern] [COUNT count]",
    [2, 6],
    "Gives all parts, and the cursor 0",
    (parts, [, ...options]) => {
      let matches = (_name: string): boolean => true;
      for (let at = 0; at < options.length; at += 2) {
        const [word, value] = [wordOf(options[at]), options[at + 1]];
        if (value === undefined || (word !== "MATCH" && word !== "COUNT"))
          throw syntaxError(`${name} takes MATCH and COUNT, each with a value`);
        if (word === "MATCH") ({ matches } = parseGlob(value.toString("utf8")));
      }
      return ["0", [...parts].filter(([part]) => matches(part)).flatMap(tell)];
    },
  );
}

/** A copy, to be changed. Throws Refused when the key holds something else. */
export function partsIn(values: Store["values"], kind: PartsKind, key: string, held: KvValue | undefined): Parts {
  return new Map(readParts(values, kind, key, held));
}

function readParts(values: Store["values"], kind: PartsKind, key: string, held: KvValue | undefined): ReadParts {
  if (held === undefined) return new Map();
  const parts = values.kindOf(key, held) === kind ? parseParts(held.value) : undefined;
  if (parts === undefined) throw new Refused("WRONGTYPE Operation against a key holding the wrong kind of value");
  return parts;
}

/** Of a JSON object or array. */
const parseParts = parsedLately((value): ReadParts | undefined => {
  const checked = validateJson(textOf(value));
  if (!checked.ok) return undefined;
  return membersOf(checked.text) ?? new Map(elementsOf(checked.text)!.map((json) => [lettersOf(json), json]));
});

export function textFor(kind: PartsKind, parts: Parts): string {
  if (kind === "set") return `[${[...parts.values()].join(",")}]`;
  return `{${[...parts].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

function lettersAt(parts: ReadParts, name: Buffer): string | null {
  const json = parts.get(textOfPart(name));
  return json === undefined ? null : lettersOf(json);
}

function deleteParts(parts: Parts, given: readonly Buffer[]): number {
  return given.filter((name) => parts.delete(textOfPart(name))).length;
}

/** One, or so many different ones; of a negative count so many that may be the same. */
function pick(parts: ReadParts, count: Buffer | undefined): string[] {
  const names = [...parts.keys()];
  const wanted = count === undefined ? 1 : wholeNumber(count);
  const anyOf = (from: number): number => from + Math.floor(Math.random() * (names.length - from));
  if (wanted < 0) return names.length === 0 ? [] : Array.from({ length: Math.min(-wanted, PICKED_MAX) }, () => names[anyOf(0)]!);
  const left = Math.min(wanted, names.length);
  for (let i = 0; i < left; i++) {
    const other = anyOf(i);
    [names[i], names[other]] = [names[other]!, names[i]!];
  }
  return names.slice(0, left);
}

const PICKED_MAX = 10_000;
