/**
 * What the commands of hashes, sets, sorted sets and lists share. A command is of one of three kinds:
 *
 * - It reads members.
 * - It writes without reading, and builds its reply from the receipt. Such writes are pipelined like SET.
 * - It reads and then writes, in a group commit (../transactions/group-commit.ts).
 */
import type { Collection, CollectionResult, CollectionType, Member, MemberChange } from "../../../core/interface/collections.ts";
import { ONE_KEY, optionName, parseInteger, syntaxError, type Command, type Store } from "../command.ts";
import { parseGlob, type Glob } from "../glob.ts";
import { CommandError, Pairs, wrongType, type Reply } from "../reply.ts";
import { keyOf } from "../values.ts";

export type Args = readonly Buffer[];

/** The name, the usage, the number of arguments and a description. */
export type Head = readonly [name: string, usage: string, count: Command["count"], about: string];

export function describe([name, usage, count, about]: Head): Pick<Command, "name" | "usage" | "count" | "about"> {
  return { name, usage, count, about };
}

/** A missing key is an empty collection. Throws CommandError if the key holds another type. */
export function readCollection({ values }: Store, type: CollectionType, key: Buffer): Collection {
  const value = values.get(key);
  if (value === undefined) return emptyCollection(type);
  const collection = values.collectionIn(keyOf(key), value);
  if (collection?.type !== type) throw wrongType();
  return collection;
}

function emptyCollection(type: CollectionType): Collection {
  const [nothing, none] = [(): undefined => undefined, (): Member[] => []];
  return { type, count: 0, get: nothing, rank: nothing, members: none, slice: none, random: none, countIn: () => 0 };
}

export async function writeMembers(
  { values }: Store,
  type: CollectionType,
  key: Buffer,
  changes: readonly MemberChange[],
): Promise<CollectionResult> {
  const { collections } = await values.kv.write([{ key: keyOf(key), value: undefined, collection: { type, changes } }]);
  return collections![0]!;
}

/** Replaces whatever the key holds. Without changes the key is deleted. */
export async function replaceMembers(
  { values }: Store,
  type: CollectionType,
  key: Buffer,
  changes: readonly MemberChange[],
): Promise<number> {
  const content = changes.length === 0 ? {} : { collection: { type, changes, replaces: true } };
  await values.kv.write([{ key: keyOf(key), value: undefined, ...content }]);
  return changes.length;
}

export function removalsOf(members: Iterable<Pick<Member, "name">>): MemberChange[] {
  return Array.from(members, ({ name }) => ({ kind: "remove", name }));
}

/** `read` gets the arguments after the key. */
export function readCommand(type: CollectionType, head: Head, read: (collection: Collection, args: Args, store: Store) => Reply): Command {
  const run = (store: Store, args: Args): Reply => read(readCollection(store, type, args[0]!), args.slice(1), store);
  return { ...describe(head), effect: "read", keys: ONE_KEY, run };
}

export function writeCommand(
  type: CollectionType,
  head: Head,
  changesOf: (args: Args) => readonly MemberChange[],
  replyOf: (result: CollectionResult) => Reply,
): Command {
  const run = (store: Store, args: Args): Promise<Reply> => writeMembers(store, type, args[0]!, changesOf(args.slice(1))).then(replyOf);
  return { ...describe(head), effect: "write", keys: ONE_KEY, run };
}

export interface Outcome {
  readonly changes?: readonly MemberChange[];
  readonly reply: Reply;
}

type Decide = (collection: Collection, args: Args, store: Store) => Outcome;

/** `decide` may be called several times. */
export function changeCommand(type: CollectionType, head: Head, decide: Decide): Command {
  const run = (store: Store, args: Args): Promise<Reply> => changeMembers(store, type, args, decide);
  return { ...describe(head), effect: "grouped", keys: ONE_KEY, run };
}

export function changeMembers(store: Store, type: CollectionType, [key, ...args]: Args, decide: Decide): Promise<Reply> {
  return store.groups.run(store, [key!], async (draft) => {
    const { changes = [], reply } = decide(readCollection(draft, type, key!), args, draft);
    if (changes.length > 0) await writeMembers(draft, type, key!, changes);
    return reply;
  });
}

export function countAdded({ outcomes }: CollectionResult): number {
  return outcomes.filter(({ before }) => before === undefined).length;
}

export function removeCommand(type: CollectionType, head: Head): Command {
  return writeCommand(
    type,
    head,
    (names) => names.map((name) => ({ kind: "remove", name })),
    ({ outcomes }) => outcomes.filter(({ before }) => before !== undefined).length,
  );
}

/** An index or a count. Redis accepts 64 bits, and any such number is beyond the end of a collection. */
export function parseIndex(arg: Buffer): number {
  const [large, sign] = /^(-?)[1-9]\d{15,18}$/.exec(arg.toString("latin1")) ?? [];
  return large === undefined ? parseInteger(arg) : (sign === "-" ? -1 : 1) * Number.MAX_SAFE_INTEGER;
}

export function parseCount(arg: Buffer): number {
  const count = parseIndex(arg);
  if (count < 0) throw new CommandError("ERR value is out of range, must be positive");
  return count;
}

/** Splits `numkeys key [key ...] rest`. Throws CommandError. */
export function splitKeys([count, ...args]: Args): readonly [keys: Args, rest: Args] {
  const keys = /^[1-9]\d{0,8}$/.test(count!.toString("latin1")) ? parseInteger(count!) : 0;
  if (keys === 0) throw new CommandError("ERR numkeys should be greater than 0: at least 1 input key is needed");
  if (keys > args.length) throw syntaxError("Number of keys can't be greater than number of args");
  return [args.slice(0, keys), args.slice(keys)];
}

/** Parses the options of SINTERCARD and ZINTERCARD. */
export function parseLimit([option, max, ...others]: Args): number {
  if (option === undefined) return Infinity;
  if (others.length > 0 || optionName(option) !== "LIMIT" || max === undefined) throw syntaxError("the only option is LIMIT limit");
  if (!/^\d+$/.test(max.toString("latin1"))) throw new CommandError("ERR LIMIT can't be negative, and must be an integer");
  return parseIndex(max) || Infinity;
}

/** Skips `offset` items and takes up to `count`, without reading any further. */
export function take<T>(items: Iterable<T>, count: number, offset = 0): T[] {
  const taken: T[] = [];
  if (count <= 0) return taken;
  let skipped = 0;
  for (const item of items) if (skipped++ >= offset && taken.push(item) >= count) break;
  return taken;
}

/** A negative count allows repeats, so the collection does not bound the reply. */
const REPEATED_MAX = 1_000_000;

/** HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. With the `option`, each name is paired with `valueOf`. */
export function randomCommand(type: CollectionType, name: string, option?: string, valueOf?: (member: Member) => Reply): Command {
  const usage = option === undefined ? "key [count]" : `key [count [${option}]]`;
  return readCommand(type, [name, usage, [1, option === undefined ? 2 : 3], "Returns random members"], (collection, [count, word]) => {
    if (word !== undefined && optionName(word) !== option) throw syntaxError(`${name} takes ${option}`);
    const wanted = count === undefined ? 1 : parseIndex(count);
    if (wanted < -REPEATED_MAX) throw new CommandError(`ERR value is out of range: at most ${REPEATED_MAX} members may repeat`);
    const picked = collection.count === 0 || wanted === 0 ? [] : collection.random(Math.abs(wanted), wanted < 0, Math.random);
    if (count === undefined) return picked[0]?.name ?? null;
    return word === undefined ? picked.map((member) => member.name) : new Pairs(picked.map((member) => [member.name, valueOf!(member)]));
  });
}

/** A collection up to this size is returned in one page, as in Redis, and needs no cursor. */
const SMALL_MEMBERS_MAX = 128;
const PAGE_MEMBERS_MAX = 10_000;

export function scanCommand(type: CollectionType, name: string, wordsOf: (member: Member) => readonly Reply[]): Command {
  const head: Head = [name, "key cursor [MATCH pattern] [COUNT count]", [2, 6], "Returns a page of members and the next cursor"];
  return readCommand(type, head, (collection, [cursor, ...options], { cursors }) => {
    let glob: Glob | undefined;
    let limit = 10;
    for (let at = 0; at < options.length; at += 2) {
      const [word, value] = [optionName(options[at]), options[at + 1]];
      if (value === undefined || (word !== "MATCH" && word !== "COUNT"))
        throw syntaxError(`${name} takes MATCH and COUNT, each with a value`);
      if (word === "MATCH") glob = parseGlob(value.toString("utf8"));
      else limit = Math.min(parseIndex(value), PAGE_MEMBERS_MAX);
    }
    if (limit < 1) throw syntaxError("COUNT must be at least 1");
    const after = cursors.resolve(cursor!.toString("latin1"));
    const isWhole = after === undefined && collection.count <= SMALL_MEMBERS_MAX;
    const min = after === undefined ? undefined : { at: Buffer.from(after, "latin1"), isExclusive: true };
    const page = isWhole ? [...collection.members()] : take(collection.members({ by: "name", min }), limit);
    const next = isWhole || page.length < limit ? undefined : page.at(-1)!.name.toString("latin1");
    return [cursors.issue(next), page.filter((member) => glob?.matches(member.name.toString("utf8")) !== false).flatMap(wordsOf)];
  });
}
