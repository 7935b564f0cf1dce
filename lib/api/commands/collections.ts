/**
 * Hash and set commands. A hash is a JSON object that merges by property, and a set is a JSON array that merges by element, so concurrent
 * changes on two nodes both survive. Each write carries its merge rule, so the key needs no merge policy. The store rejects the write if
 * the key has an incompatible policy, such as `max`.
 *
 * An emptied collection is stored as `{}` or `[]` and treated as absent. Deleting the key would not show other nodes which parts were
 * removed.
 */
import { cachedParser } from "../../core/data/parse-cache.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import {
  ALL_KEYS,
  countedKeys,
  keepTtl,
  MANY,
  NO_KEYS,
  ONE_KEY,
  syntaxError,
  parseInteger,
  optionName,
  type Command,
  type Effect,
  type Store,
} from "./command.ts";
import { parseGlob } from "./glob.ts";
import { OK, Pairs, CommandError, type Reply } from "./reply.ts";
import { keyOf, unquoteJson, partOf, textOf, textOfPart, type Kind } from "./values.ts";

/** Maps a hash field to its value, or a set element to itself. The map's values are JSON text. */
export type Parts = Map<string, string>;
type ReadParts = ReadonlyMap<string, string>;
type PartsKind = Exclude<Kind, "string">;

const POLICIES = { hash: "fields", set: "union" } as const;

export const HASH_COMMANDS: readonly Command[] = [
  ...["HSET", "HMSET"].map((name) =>
    writeCommand("hash", name, "key field value [field value ...]", [3, MANY], "Sets fields", (fields, args) => {
      if (args.length % 2 === 1)
        throw new CommandError(`ERR wrong number of arguments for '${name.toLowerCase()}' command: each field needs a value`);
      let added = 0;
      for (let i = 0; i < args.length; i += 2) {
        const field = textOfPart(args[i]!);
        if (!fields.has(field)) added++;
        fields.set(field, partOf(args[i + 1]!));
      }
      return name === "HSET" ? added : OK;
    }),
  ),
  writeCommand("hash", "HSETNX", "key field value", [3, 3], "Sets a field if it does not exist", (fields, [field, value]) => {
    const name = textOfPart(field!);
    if (fields.has(name)) return 0;
    fields.set(name, partOf(value!));
    return 1;
  }),
  writeCommand("hash", "HDEL", "key field [field ...]", [2, MANY], "Deletes fields", deleteParts),
  readCommand("hash", "HGET", "key field", [2, 2], "Returns the value of a field", (fields, [field]) => fieldValue(fields, field!)),
  readCommand("hash", "HMGET", "key field [field ...]", [2, MANY], "Returns the values of several fields", (fields, args) =>
    args.map((field) => fieldValue(fields, field)),
  ),
  readCommand(
    "hash",
    "HGETALL",
    "key",
    [1, 1],
    "Returns all fields",
    (fields) => new Map([...fields].map(([name, json]) => [name, unquoteJson(json)])),
  ),
  readCommand("hash", "HKEYS", "key", [1, 1], "Returns the names of all fields", (fields) => [...fields.keys()]),
  readCommand("hash", "HVALS", "key", [1, 1], "Returns the values of all fields", (fields) => [...fields.values()].map(unquoteJson)),
  readCommand("hash", "HLEN", "key", [1, 1], "Counts the fields", (fields) => fields.size),
  readCommand("hash", "HEXISTS", "key field", [2, 2], "Checks whether a field exists", (fields, [field]) =>
    Number(fields.has(textOfPart(field!))),
  ),
  readCommand("hash", "HSTRLEN", "key field", [2, 2], "Returns the length of a field's value in bytes", (fields, [field]) =>
    Buffer.byteLength(fieldValue(fields, field!) ?? ""),
  ),
  readCommand("hash", "HRANDFIELD", "key [count [WITHVALUES]]", [1, 3], "Returns random fields", (fields, [count, option]) => {
    if (option !== undefined && optionName(option) !== "WITHVALUES") throw syntaxError("HRANDFIELD takes WITHVALUES");
    const picked = pick(fields, count);
    if (count === undefined) return picked[0] ?? null;
    return option === undefined ? picked : new Pairs(picked.map((name) => [name, unquoteJson(fields.get(name)!)] as const));
  }),
  scanCommand("hash", "HSCAN", ([name, json]) => [name, unquoteJson(json)]),
];

export const SET_COMMANDS: readonly Command[] = [
  writeCommand("set", "SADD", "key element [element ...]", [2, MANY], "Adds elements", (elements, args) => {
    const before = elements.size;
    for (const element of args) if (!elements.has(textOfPart(element))) elements.set(textOfPart(element), partOf(element));
    return elements.size - before;
  }),
  writeCommand("set", "SREM", "key element [element ...]", [2, MANY], "Removes elements", deleteParts),
  writeCommand("set", "SPOP", "key [count]", [1, 2], "Removes and returns random elements", (elements, [count]) => {
    if (count !== undefined && parseInteger(count) < 0) throw new CommandError("ERR value is out of range, must be positive");
    const picked = pick(elements, count);
    for (const element of picked) elements.delete(element);
    return count === undefined ? (picked[0] ?? null) : new Set(picked);
  }),
  readCommand("set", "SRANDMEMBER", "key [count]", [1, 2], "Returns random elements", (elements, [count]) => {
    const picked = pick(elements, count);
    return count === undefined ? (picked[0] ?? null) : picked;
  }),
  readCommand("set", "SMEMBERS", "key", [1, 1], "Returns all elements", (elements) => new Set(elements.keys())),
  readCommand("set", "SCARD", "key", [1, 1], "Counts the elements", (elements) => elements.size),
  readCommand("set", "SISMEMBER", "key element", [2, 2], "Checks whether an element is in the set", (elements, [element]) =>
    Number(elements.has(textOfPart(element!))),
  ),
  readCommand("set", "SMISMEMBER", "key element [element ...]", [2, MANY], "Checks which elements are in the set", (elements, args) =>
    args.map((element) => Number(elements.has(textOfPart(element)))),
  ),
  setOperation("SUNION", "Returns the union of the sets", (sets) => sets.flatMap((set) => [...set])),
  setOperation("SINTER", "Returns the intersection of the sets", ([first, ...others]) =>
    [...first!].filter((element) => others.every((set) => set.has(element))),
  ),
  setOperation("SDIFF", "Returns the elements that are only in the first set", ([first, ...others]) =>
    [...first!].filter((element) => !others.some((set) => set.has(element))),
  ),
  {
    name: "SINTERCARD",
    usage: "count key [key ...] [LIMIT limit]",
    count: [2, MANY],
    effect: "read",
    keys: NO_KEYS,
    keyPositions: countedKeys(0),
    about: "Counts the elements in the intersection of the sets",
    run({ values }, [count, ...args]) {
      const keys = args.slice(0, parseInteger(count!));
      const [option, max, ...others] = args.slice(keys.length);
      if (keys.length === 0 || parseInteger(count!) !== keys.length)
        throw new CommandError("ERR numkeys should be greater than 0 and not over the number of keys");
      if (others.length > 0 || (option !== undefined && (optionName(option) !== "LIMIT" || max === undefined)))
        throw syntaxError("SINTERCARD takes LIMIT");
      const limit = max === undefined ? 0 : parseInteger(max);
      if (limit < 0) throw new CommandError("ERR LIMIT can't be negative");
      const [first, ...rest] = keys.map((key) => readParts(values, "set", keyOf(key), values.get(key)));
      const shared = [...first!.keys()].filter((element) => rest.every((set) => set.has(element))).length;
      return limit === 0 ? shared : Math.min(limit, shared);
    },
  },
  scanCommand("set", "SSCAN", ([name]) => [name]),
];

function readCommand(
  kind: PartsKind,
  name: string,
  usage: string,
  count: Command["count"],
  about: string,
  read: (parts: ReadParts, args: readonly Buffer[]) => Reply,
): Command {
  const run = ({ values }: Store, [key, ...args]: readonly Buffer[]): Reply =>
    read(readParts(values, kind, keyOf(key!), values.get(key!)), args);
  return { name, usage, count, effect: "read", keys: ONE_KEY, about, run };
}

/** `change` modifies the parts in place. */
function writeCommand(
  kind: PartsKind,
  name: string,
  usage: string,
  count: Command["count"],
  about: string,
  change: (parts: Parts, args: readonly Buffer[]) => Reply,
): Command {
  const effect: Effect = "change";
  const run = ({ values, changes }: Store, [first, ...args]: readonly Buffer[]): Promise<Reply> =>
    changes.change(first!, (current, key) => {
      const before = readParts(values, kind, key, current);
      const parts = new Map(before);
      const reply = change(parts, args);
      if (parts.size === before.size && [...parts].every(([part, json]) => before.get(part) === json)) return { reply };
      return {
        write: { value: Buffer.from(textFor(kind, parts), "utf8"), contentType: "", parts: POLICIES[kind], ...keepTtl(current) },
        reply,
      };
    });
  return { name, usage, count, effect, keys: ONE_KEY, about, run };
}

function setOperation(name: string, about: string, combine: (sets: readonly ReadonlySet<string>[]) => readonly string[]): Command {
  const run = ({ values }: Store, keys: readonly Buffer[]): Reply =>
    new Set(combine(keys.map((key) => new Set(readParts(values, "set", keyOf(key), values.get(key)).keys()))));
  return { name, usage: "key [key ...]", count: [1, MANY], effect: "read", keys: ALL_KEYS, about, run };
}

/** Returns all parts in one reply, as Redis does for small collections. */
function scanCommand(kind: PartsKind, name: string, toReply: (part: readonly [name: string, json: string]) => readonly string[]): Command {
  return readCommand(
    kind,
    name,
    "key cursor [MATCH pattern] [COUNT count]",
    [2, 6],
    "Returns all fields or elements, with cursor 0",
    (parts, [, ...options]) => {
      let matches = (_name: string): boolean => true;
      for (let at = 0; at < options.length; at += 2) {
        const [word, value] = [optionName(options[at]), options[at + 1]];
        if (value === undefined || (word !== "MATCH" && word !== "COUNT"))
          throw syntaxError(`${name} takes MATCH and COUNT, each with a value`);
        if (word === "MATCH") ({ matches } = parseGlob(value.toString("utf8")));
      }
      return ["0", [...parts].filter(([part]) => matches(part)).flatMap(toReply)];
    },
  );
}

/** Returns a copy that the caller may modify. Throws CommandError if the key holds another type. */
export function partsIn(values: Store["values"], kind: PartsKind, key: string, current: KvValue | undefined): Parts {
  return new Map(readParts(values, kind, key, current));
}

function readParts(values: Store["values"], kind: PartsKind, key: string, current: KvValue | undefined): ReadParts {
  if (current === undefined) return new Map();
  const parts = values.kindOf(key, current) === kind ? parseParts(current.value) : undefined;
  if (parts === undefined) throw new CommandError("WRONGTYPE Operation against a key holding the wrong kind of value");
  return parts;
}

/** Parses a JSON object or array. */
const parseParts = cachedParser((value): ReadParts | undefined => {
  const checked = validateJson(textOf(value));
  if (!checked.ok) return undefined;
  return membersOf(checked.text) ?? new Map(elementsOf(checked.text)!.map((json) => [unquoteJson(json), json]));
});

export function textFor(kind: PartsKind, parts: Parts): string {
  if (kind === "set") return `[${[...parts.values()].join(",")}]`;
  return `{${[...parts].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

function fieldValue(parts: ReadParts, name: Buffer): string | null {
  const json = parts.get(textOfPart(name));
  return json === undefined ? null : unquoteJson(json);
}

function deleteParts(parts: Parts, args: readonly Buffer[]): number {
  return args.filter((name) => parts.delete(textOfPart(name))).length;
}

/** Picks one random part, or `count` distinct ones. A negative count allows repeats. */
function pick(parts: ReadParts, count: Buffer | undefined): string[] {
  const names = [...parts.keys()];
  const wanted = count === undefined ? 1 : parseInteger(count);
  const randomIndex = (from: number): number => from + Math.floor(Math.random() * (names.length - from));
  if (wanted < 0) return names.length === 0 ? [] : Array.from({ length: Math.min(-wanted, PICKED_MAX) }, () => names[randomIndex(0)]!);
  const left = Math.min(wanted, names.length);
  for (let i = 0; i < left; i++) {
    const other = randomIndex(i);
    [names[i], names[other]] = [names[other]!, names[i]!];
  }
  return names.slice(0, left);
}

const PICKED_MAX = 10_000;
