/**
 * What the commands of hashes, sets, sorted sets, lists and streams share. A command is of one of three kinds:
 *
 * - It reads members.
 * - It writes without reading, and builds its reply from the receipt. Such writes are pipelined like SET.
 * - It reads and then writes, in a group commit (../transactions/group-commit.ts).
 */
import { emptySource } from "../../../core/collections/source.ts";
import { CollectionView } from "../../../core/collections/view.ts";
import type { CollectionResult, CollectionType, CollectionMember, MemberChange } from "../../../core/interface/collections.ts";
import { REPLY_ITEMS_MAX, ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { collect, type Steps } from "../../../core/steps.ts";
import { ONE_KEY, optionName, parseInteger, syntaxError, type Command, type Pages, type CommandContext } from "../command.ts";
import { parseKeyPattern, type KeyPattern } from "../key-patterns.ts";
import { nameOfBytes } from "../../../core/data/reserved-keys.ts";
import type { MaybePromise } from "../../../core/interface/remote.ts";
import { CommandError, Pairs, sizeOfReply, wrongType, type Reply } from "../reply.ts";
import { readInTurns } from "../transactions/long-read.ts";
import { inTurns } from "../../../runtime/turns.ts";
import { keyOf } from "../values.ts";
import { BoundedCollection, bytesOfMember, visit, type Selection } from "./bounded.ts";

export type Args = readonly Buffer[];

/** The name, the usage, the number of arguments and a description. */
export type Head = readonly [name: string, usage: string, count: Command["count"], about: string];

export function describe([name, usage, count, about]: Head): Pick<Command, "name" | "usage" | "count" | "about"> {
  return { name, usage, count, about };
}

/** A missing key is an empty collection. A command that reads several keys passes one budget. Throws CommandError for another type. */
export function readCollection(
  { values }: CommandContext,
  type: CollectionType,
  key: Buffer,
  budget = new ReplyBudget(),
): BoundedCollection {
  const value = values.get(key);
  if (value === undefined) return new BoundedCollection(new CollectionView(emptySource(type)), budget);
  // A whole value is read and parsed before its first member.
  if (value.collection === undefined) budget.spend(0, value.value.length);
  const collection = values.collectionIn(keyOf(key), value);
  if (collection?.type !== type) throw wrongType();
  return new BoundedCollection(collection, budget);
}

export async function writeMembers(
  { values }: CommandContext,
  type: CollectionType,
  key: Buffer,
  changes: readonly MemberChange[],
): Promise<CollectionResult> {
  const { collections } = await values.kv.write([{ kind: "members", key: keyOf(key), collection: { type, changes } }]);
  return collections![0]!;
}

/** Replaces whatever the key holds. Without changes the key is deleted. */
export async function replaceMembers(
  { values }: CommandContext,
  type: CollectionType,
  key: Buffer,
  changes: readonly MemberChange[],
): Promise<number> {
  if (changes.length === 0) await values.kv.write([{ kind: "delete", key: keyOf(key) }]);
  else await values.kv.write([{ kind: "members", key: keyOf(key), collection: { type, changes, replaces: true } }]);
  return changes.length;
}

export function removalsOf(members: Iterable<Pick<CollectionMember, "name">>): MemberChange[] {
  return Array.from(members, ({ name }) => ({ kind: "remove", name }));
}

type Read<T> = (collection: BoundedCollection, args: Args, store: CommandContext) => T;

/** `read` gets the arguments after the key. It runs in one piece. */
export function readCommand(type: CollectionType, head: Head, read: Read<Reply>): Command {
  const run: Command["run"] = (store, args) => read(readCollection(store, type, args[0]!), args.slice(1), store);
  return { ...describe(head), effect: "read", keys: ONE_KEY, run };
}

/** Like `readCommand`, for a read that may be long. */
export function longReadCommand(type: CollectionType, head: Head, read: Read<Steps<Reply>>): Command {
  const run: Command["run"] = (store, [key, ...args]) =>
    readInTurns(store, [key!], (from) => read(readCollection(from, type, key!), args, from));
  return { ...describe(head), effect: "read", keys: ONE_KEY, run };
}

/** A command with one reply for each member that it names. */
export function lookupCommand(type: CollectionType, head: Head, replyOf: (collection: BoundedCollection, name: Buffer) => Reply): Command {
  return longReadCommand(type, head, (collection, names) => collect(names, (name) => replyOf(collection, name)));
}

export interface Listing {
  readonly selection: Selection;
  readonly replyOf: (members: readonly CollectionMember[]) => Reply;
}

/** A command that returns many members, and so may need pages. `parse` gets the arguments after the key. */
export function listingCommand(type: CollectionType, head: Head, parse: (args: Args) => Listing): Command {
  function* read(collection: BoundedCollection, args: Args): Steps<Reply> {
    const { selection, replyOf } = parse(args);
    return replyOf(yield* selection.read(collection));
  }
  return { ...longReadCommand(type, head, read), inPages: (store, [key, ...args]) => pagesOf(store, type, key!, parse(args)) };
}

/** A page ends with the member that reaches one of these. */
const PAGE_MEMBERS_MAX = 10_000;
const PAGE_BYTES_MAX = 1024 * 1024;

function pagesOf(store: CommandContext, type: CollectionType, key: Buffer, { selection, replyOf }: Listing): Pages {
  return async (onPage) => {
    const page: CollectionMember[] = [];
    let bytes = 0;
    const walk = await selection.walk(readCollection(store, type, key).unbounded);
    const paging = visit(walk, (member) => {
      bytes += bytesOfMember(member);
      if (page.push(member) < PAGE_MEMBERS_MAX && bytes < PAGE_BYTES_MAX) return true;
      bytes = 0;
      return onPage(replyOf(page.splice(0)));
    });
    await inTurns(paging);
    // Throws if the key has moved to another node, or lost members, during the walk.
    store.values.get(key);
    onPage(replyOf(page));
  };
}

export function writeCommand(
  type: CollectionType,
  head: Head,
  changesOf: (args: Args) => readonly MemberChange[],
  replyOf: (result: CollectionResult) => Reply,
): Command {
  const run = (store: CommandContext, args: Args): Promise<Reply> =>
    writeMembers(store, type, args[0]!, changesOf(args.slice(1))).then(replyOf);
  return { ...describe(head), effect: "write", keys: ONE_KEY, run };
}

export interface ChangeOutcome {
  readonly changes?: readonly MemberChange[];
  readonly reply: Reply;
}

/** `decide` may be called several times. */
export function changeCommand(type: CollectionType, head: Head, decide: Read<MaybePromise<ChangeOutcome>>): Command {
  const run = (store: CommandContext, args: Args): Promise<Reply> => changeMembers(store, type, args, decide);
  return { ...describe(head), effect: "grouped", keys: ONE_KEY, run };
}

export function changeMembers(
  store: CommandContext,
  type: CollectionType,
  [key, ...args]: Args,
  decide: Read<MaybePromise<ChangeOutcome>>,
): Promise<Reply> {
  return store.groups.run(store, [key!], async (draft) => {
    const { changes = [], reply } = await decide(readCollection(draft, type, key!), args, draft);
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
  return large === undefined || BigInt.asIntN(64, BigInt(large)) !== BigInt(large)
    ? parseInteger(arg)
    : (sign === "-" ? -1 : 1) * Number.MAX_SAFE_INTEGER;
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
  if (!/^\d\d*$/.test(max.toString("latin1"))) throw new CommandError("ERR LIMIT can't be negative, and must be an integer");
  return parseIndex(max) || Infinity;
}

/** HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. With the `option`, each name is paired with `valueOf`. */
export function randomCommand(type: CollectionType, name: string, option?: string, valueOf?: (member: CollectionMember) => Reply): Command {
  const usage = option === undefined ? "key [count]" : `key [count [${option}]]`;
  return longReadCommand(
    type,
    [name, usage, [1, option === undefined ? 2 : 3], "Returns random members"],
    function* (collection, [count, word]) {
      if (word !== undefined && optionName(word) !== option) throw syntaxError(`${name} takes ${option}`);
      const wanted = count === undefined ? 1 : parseIndex(count);
      if (wanted < -REPLY_ITEMS_MAX)
        throw new CommandError(`ERR value is out of range: at most ${REPLY_ITEMS_MAX} members may repeat`, "reply-size");
      collection.budget.expect(Math.min(Math.abs(wanted), collection.count));
      const picked =
        collection.count === 0 || wanted === 0 ? [] : yield* collection.randomInSteps(Math.abs(wanted), wanted < 0, Math.random);
      if (count === undefined) return picked[0]?.name ?? null;
      const reply = word === undefined ? picked.map((one) => one.name) : new Pairs(picked.map((one) => [one.name, valueOf!(one)]));
      // A member that was read once can be in the reply many times.
      new ReplyBudget().spend(0, sizeOfReply(reply));
      return reply;
    },
  );
}

/** A collection up to this size is returned in one page, as in Redis, and needs no cursor. */
const SMALL_MEMBERS_MAX = 128;

/** Each name is followed by `valueOf`, unless the client gives the option `without`. */
export function scanCommand(type: CollectionType, name: string, without?: string, valueOf?: (member: CollectionMember) => Reply): Command {
  const usage = `key cursor [MATCH pattern] [COUNT count]${without === undefined ? "" : ` [${without}]`}`;
  const head: Head = [name, usage, [2, without === undefined ? 6 : 7], "Returns a page of members and the next cursor"];
  const run: Command["run"] = (store, [key, cursor, ...options]) => {
    const { cursors, keyspace } = store;
    const collection = readCollection(store, type, key!);
    let pattern: KeyPattern | undefined;
    let limit = 10;
    let shown = valueOf;
    for (let at = 0; at < options.length; at++) {
      const word = optionName(options[at]);
      if (word === without) {
        shown = undefined;
        continue;
      }
      const value = options[++at];
      if (value === undefined || (word !== "MATCH" && word !== "COUNT")) throw syntaxError(`${name} takes ${usage}`);
      if (word === "MATCH") pattern = parseKeyPattern(value);
      else limit = Math.min(parseIndex(value), PAGE_MEMBERS_MAX);
    }
    if (limit < 1) throw syntaxError("COUNT must be at least 1");
    const after = cursors.resolve(cursor!, keyspace, key);
    const isSmall = after === undefined && collection.count <= SMALL_MEMBERS_MAX;
    const min = after === undefined ? undefined : { at: Buffer.from(after, "latin1"), isExclusive: true };
    const { members, isLast } = firstPage(
      collection.members({ by: "name", min }, isSmall ? collection.count : limit),
      isSmall ? Infinity : limit,
    );
    const page = isSmall && isLast ? [...collection.members()] : members;
    const next = isLast ? undefined : members.at(-1)!.name.toString("latin1");
    const matching = page.filter((member) => pattern?.matches(nameOfBytes(member.name)) !== false);
    return [cursors.issue(next), matching.flatMap((member) => (shown === undefined ? [member.name] : [member.name, shown(member)]))];
  };
  return { ...describe(head), effect: "read", keys: ONE_KEY, run };
}

function firstPage(
  all: Iterable<CollectionMember>,
  limit: number,
): { readonly members: readonly CollectionMember[]; readonly isLast: boolean } {
  const members: CollectionMember[] = [];
  let bytes = 0;
  for (const member of all) {
    bytes += bytesOfMember(member);
    if (members.push(member) >= limit || bytes >= PAGE_BYTES_MAX) return { members, isLast: false };
  }
  return { members, isLast: true };
}
