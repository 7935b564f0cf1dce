/** Commands for keys of any type: deletion, expiry and listing. */
import { BulkWrite } from "../../core/routing/bulk-write.ts";
import { errorOfSplitWrite } from "../../core/routing/spread.ts";
import { take } from "../../core/collections/view.ts";
import { BINARY_KEYS } from "../../core/data/binary-keys.ts";
import { databasePrefix, OTHER_DATABASES, splitDatabase } from "../../core/data/reserved-keys.ts";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import { ReplyBudget } from "../../core/interface/reply-budget.ts";
import type { Keyspace } from "../../core/routing/keyspace.ts";
import { Effort } from "../../core/steps.ts";
import {
  ALL_KEYS,
  expiring,
  MANY,
  mayExpire,
  NO_KEYS,
  ONE_KEY,
  syntaxError,
  timeToLive,
  parseInteger,
  optionName,
  type Command,
  type CommandContext,
} from "./command.ts";
import { keyReply } from "./databases.ts";
import { parseKeyPattern, type KeyPattern } from "./key-patterns.ts";
import { OK, CommandError, sizeOfReply, Status, type Reply } from "./reply.ts";
import { changeKey } from "./transactions/atomic.ts";
import { readInTurns } from "./transactions/long-read.ts";
import { nextTurn } from "../../runtime/turns.ts";
import { ALL_DATABASES, keyOf } from "./values.ts";
import { unknownSubcommand } from "./unsupported.ts";

export const KEY_COMMANDS: readonly Command[] = [
  deleteCommand("DEL"),
  deleteCommand("UNLINK"),
  existsCommand("EXISTS"),
  existsCommand("TOUCH"),
  {
    name: "TYPE",
    usage: "key",
    count: [1, 1],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns the type of a key: string, hash, set, zset, list, stream or none",
    run({ values }, [key]) {
      const current = values.get(key!);
      return new Status(current === undefined ? "none" : values.kindOf(keyOf(key!), current));
    },
  },
  expireCommand("EXPIRE", "seconds", "EX"),
  expireCommand("PEXPIRE", "milliseconds", "PX"),
  expireCommand("EXPIREAT", "seconds", "EXAT"),
  expireCommand("PEXPIREAT", "milliseconds", "PXAT"),
  ttlCommand("TTL", "Returns the TTL in seconds", ({ expiresInMs }) => Math.round(expiresInMs! / 1000)),
  ttlCommand("PTTL", "Returns the TTL in milliseconds", ({ expiresInMs }) => Math.ceil(expiresInMs!)),
  ttlCommand("EXPIRETIME", "Returns the expiry in Unix seconds", ({ expiresAtMs }) => Math.round(expiresAtMs / 1000)),
  ttlCommand("PEXPIRETIME", "Returns the expiry in Unix milliseconds", ({ expiresAtMs }) => expiresAtMs),
  {
    name: "PERSIST",
    usage: "key",
    count: [1, 1],
    effect: "change",
    keys: ONE_KEY,
    about: "Removes the expiry of a key",
    run: (store, [key]) =>
      changeKey(store, key!, (current, name) =>
        current?.expiresInMs === undefined ? { reply: 0 } : { write: { kind: "touch", key: name }, reply: 1 },
      ),
  },
  {
    name: "SCAN",
    usage: "cursor [MATCH pattern] [COUNT count] [TYPE type]",
    count: [1, 7],
    effect: "read",
    keys: NO_KEYS,
    about: "Returns a page of keys and the next cursor",
    run: scan,
  },
  {
    name: "KEYS",
    usage: "pattern",
    count: [1, 1],
    effect: "read",
    keys: NO_KEYS,
    about: "Returns all keys that match",
    run: allKeys,
  },
  {
    name: "DBSIZE",
    usage: "",
    count: [0, 0],
    effect: "read",
    keys: NO_KEYS,
    readsAllKeys: true,
    about: "Counts the keys",
    run: (store) => (store.ownKeys === undefined ? countKeys(store.keyspace, store.database) : countOwnKeys(store)),
  },
  {
    name: "RANDOMKEY",
    usage: "",
    count: [0, 0],
    effect: "read",
    keys: NO_KEYS,
    about: "Returns a random key",
    run: randomKey,
  },
  {
    name: "TIME",
    usage: "",
    count: [0, 0],
    effect: "read",
    keys: NO_KEYS,
    about: "Returns the cluster time, which expiry uses: Unix seconds and microseconds",
    run: ({ nowMs }) => [String(Math.floor(nowMs() / 1000)), String(Math.floor((nowMs() % 1000) * 1000))],
  },
  {
    name: "MEMORY",
    usage: "USAGE key [SAMPLES count]",
    count: [1, 4],
    effect: "read",
    keys: [2, 2, 1],
    about: "Returns the size of a key and its value in bytes; for a collection an estimate",
    run({ values }, [what, key, ...options]) {
      const [word, advice] = [optionName(what), "MEMORY takes USAGE key [SAMPLES count]"];
      if (word !== "USAGE") throw unknownSubcommand("MEMORY", word, advice);
      if (key === undefined) throw new CommandError(`ERR wrong number of arguments for 'memory|usage' command: ${advice}`);
      if (options.length > 0 && (optionName(options[0]) !== "SAMPLES" || options.length !== 2)) throw syntaxError(advice);
      const current = values.get(key);
      return current === undefined ? null : key.length + sizeOf(current);
    },
  },
  {
    name: "OBJECT",
    usage: "ENCODING key | REFCOUNT key",
    count: [2, 2],
    effect: "read",
    keys: [2, 2, 1],
    about: "Returns the name of Redis's general encoding for the key's type; each type has only one here",
    run({ values }, [what, key]) {
      const word = optionName(what);
      if (word !== "ENCODING" && word !== "REFCOUNT")
        throw unknownSubcommand("OBJECT", word, "OBJECT takes ENCODING and REFCOUNT; reads are not tracked");
      const current = values.get(key!);
      if (current === undefined) return null;
      return word === "REFCOUNT" ? 1 : ENCODINGS[values.kindOf(keyOf(key!), current)];
    },
  },
  flushCommand("FLUSHDB", "this database"),
  flushCommand("FLUSHALL", "all databases"),
];

/** What is read at a time, before yielding to other clients. Listing a key reads its value. */
const PAGE = { limit: 1_000, bytesMax: 8 * 1024 * 1024, omitsMembers: true, omitsVersions: true } as const;

/** Larger results need SCAN. */
const KEYS_MAX = 100_000;

const ENCODINGS = { string: "raw", hash: "hashtable", set: "hashtable", zset: "skiplist", list: "quicklist", stream: "stream" } as const;

/** The members from which the size of a collection is estimated, if it has uncommitted changes. */
const SAMPLES = 16;

function sizeOf(stored: KvValue): number {
  const { collection } = stored;
  if (collection === undefined) return stored.value.length;
  if (stored.approximateBytes !== undefined) return stored.approximateBytes;
  const sizes = take(collection.members(), SAMPLES).map(({ name, value }) => name.length + value.length);
  return Math.round((sizes.reduce((sum, size) => sum + size, 0) * collection.count) / (sizes.length || 1));
}

function existsCommand(name: string): Command {
  return {
    name,
    usage: "key [key ...]",
    count: [1, MANY],
    effect: "read",
    keys: ALL_KEYS,
    about: "Counts how many of the keys exist",
    run: (store, keys) =>
      readInTurns(store, keys, function* ({ values }) {
        const effort = new Effort();
        let count = 0;
        for (const key of keys) {
          const found = values.get(key);
          if (found !== undefined) count++;
          // Finding a string reads its value, however large.
          if (effort.spend(found?.collection === undefined ? found?.value.length : 0)) yield;
        }
        return count;
      }),
  };
}

function deleteCommand(name: string): Command {
  return {
    name,
    usage: "key [key ...]",
    count: [1, MANY],
    effect: "write",
    keys: ALL_KEYS,
    about: "Deletes keys and returns how many existed",
    async run({ values }, keys) {
      const { changed } = await values.kv.write(keys.map((key) => ({ kind: "delete", key: keyOf(key) })));
      return changed.filter(Boolean).length;
    },
  };
}

function flushCommand(name: "FLUSHDB" | "FLUSHALL", what: string): Command {
  return {
    name,
    usage: "[ASYNC | SYNC]",
    count: [0, 1],
    effect: "change",
    keys: NO_KEYS,
    readsAllKeys: true,
    about: `Deletes the keys of ${what} that this node can see; the deletions replicate`,
    async run(store, [mode]) {
      if (!["", "ASYNC", "SYNC"].includes(optionName(mode))) throw syntaxError(`${name} takes ASYNC or SYNC`);
      const database = name === "FLUSHDB" ? store.database : undefined;
      const bulk = new BulkWrite();
      try {
        for (const prefix of database === undefined ? ALL_DATABASES : [databasePrefix(database)]) await deleteAll(store, prefix, bulk);
      } catch (error) {
        throw errorOfSplitWrite([error], bulk.stored, `${bulk.stored} keys are deleted, and others may remain`);
      } finally {
        store.onBulkDeletion?.({ client: store.client, kind: name, database, keys: bulk.stored });
      }
      return OK;
    },
  };
}

async function deleteAll({ keyspace, client, onUnnamedWrite }: CommandContext, prefix: string, bulk: BulkWrite): Promise<void> {
  for (const nextPage = keyspace.pager({ prefix, ...PAGE, includesHidden: true }); ;) {
    const { entries, cursor } = await nextPage();
    const deletes = entries.map(({ key }) => ({ kind: "delete", key }) as const);
    for (const { key } of deletes) onUnnamedWrite?.(key);
    if (deletes.length > 0) await bulk.add(deletes.length, 1, () => keyspace.write(deletes, { isLoose: true, client }));
    if (cursor === undefined) return;
  }
}

function ttlCommand(name: string, about: string, convert: (value: KvValue) => number): Command {
  return {
    name,
    usage: "key",
    count: [1, 1],
    effect: "read",
    keys: ONE_KEY,
    about: `${about}; -1 if the key has no expiry, -2 if it does not exist`,
    run({ values }, [key]) {
      const current = values.get(key!);
      if (current === undefined) return -2;
      return current.expiresInMs === undefined ? -1 : convert(current);
    },
  };
}

function expireCommand(name: string, time: string, unit: string): Command {
  return {
    name,
    usage: `key ${time} [NX | XX | GT | LT]`,
    count: [2, 4],
    effect: "change",
    effectWith: (args) => (args.length === 2 ? "write" : "change"),
    keys: ONE_KEY,
    about: "Sets when a key expires",
    run(store, [key, amount, ...options]) {
      const ttlMs = timeToLive(unit, amount, store.nowMs(), name);
      if (options.length === 0) return expireWithoutOptions(store, keyOf(key!), ttlMs);
      const words = options.map(optionName);
      const unknown = words.find((word) => !["NX", "XX", "GT", "LT"].includes(word));
      if (unknown !== undefined) throw new CommandError(`ERR Unsupported option ${unknown.slice(0, 40)}`);
      if (words.includes("GT") && words.includes("LT")) throw new CommandError("ERR GT and LT options at the same time are not compatible");
      if (words.includes("NX") && words.some((word) => word !== "NX")) {
        throw new CommandError("ERR NX and XX, GT or LT options at the same time are not compatible");
      }
      return changeKey(store, key!, (current, stored) => {
        if (current === undefined || !words.every((word) => mayExpire(word, current.expiresInMs, ttlMs))) return { reply: 0 };
        return { write: expiring(stored, ttlMs), reply: 1 };
      });
    },
  };
}

const REFUSALS: readonly (ErrorCode | undefined)[] = ["disk-full", "invalid", "too-large"];

/** An empty hash or set counts as absent. A write earlier in the pipeline may fill it, so a condition decides, and not this read. */
async function expireWithoutOptions({ values }: CommandContext, key: string, ttlMs: number): Promise<Reply> {
  const stored = values.kv.get(key);
  const isEmpty = stored !== undefined && values.unlessEmpty(key, stored) === undefined;
  try {
    const condition = isEmpty ? ({ kind: "unmatched", tags: [stored.tag] } as const) : undefined;
    const { changed } = await values.kv.write([{ ...expiring(key, ttlMs), condition }]);
    return Number(changed[0]);
  } catch (error) {
    const code = error instanceof ConcordError ? error.code : undefined;
    // A key that is absent, or has an impossible name, needs no write.
    if (code === "condition-failed" || (REFUSALS.includes(code) && values.unlessEmpty(key, values.kv.get(key)) === undefined)) return 0;
    throw error;
  }
}

function betweenCounts(): Promise<boolean> {
  return new Promise((resolve) => setImmediate(resolve, true));
}

export async function countKeys(keyspace: Keyspace, database: number): Promise<number> {
  const { sources } = keyspace;
  const areAllHere = sources.covering("").every((source) => source === sources.local);
  if (!areAllHere || database !== 0) return (await keyspace.count({ prefix: databasePrefix(database) }, betweenCounts)).count;
  // The node knows the total of all databases without reading any keys.
  const keys = keyspace.kv.keyCount();
  return Math.max(0, keys - (await keyspace.count({ prefix: OTHER_DATABASES }, betweenCounts)).count);
}

const EVERY_KEY: KeyPattern = { prefixes: [""], matches: () => true };

async function countOwnKeys(store: CommandContext): Promise<number> {
  let count = 0;
  for await (const keys of matchingKeys(store, EVERY_KEY)) count += keys.length;
  return count;
}

async function scan(store: CommandContext, [cursor, ...options]: readonly Buffer[]): Promise<Reply> {
  const { values, cursors, database } = store;
  let pattern = EVERY_KEY;
  let limit = 10;
  let kind: string | undefined;
  for (let at = 0; at < options.length; at += 2) {
    const word = optionName(options[at]);
    const value = options[at + 1];
    if (value === undefined) throw syntaxError(`${word.slice(0, 40)} needs a value`);
    if (word === "MATCH") pattern = parseKeyPattern(value);
    else if (word === "COUNT") limit = parseInteger(value);
    else if (word === "TYPE") kind = value.toString("latin1").toLowerCase();
    else throw syntaxError("SCAN takes MATCH, COUNT and TYPE");
  }
  if (limit < 1) throw syntaxError("COUNT must be at least 1");
  const after = cursors.resolve(cursor!, store.keyspace);
  const prefix = databasePrefix(database);
  const isOwn = await store.ownKeys?.();
  const page = await scanPage(store, pattern, after, Math.min(limit, PAGE.limit));
  const wanted = asDrafted(store, page.entries, after === undefined ? prefix : undefined)
    .filter(({ key, value }) => kind === undefined || values.kindOf(key, value) === kind)
    .map(({ key }) => key.slice(prefix.length))
    .filter((key) => pattern.matches(key) && isOwn?.(key) !== false);
  return [cursors.issue(page.cursor?.slice(prefix.length)), wanted.map(keyReply)];
}

/** When the text keys end, the same page goes on with the binary keys. The name in a cursor therefore tells its range. */
async function scanPage(store: CommandContext, { prefixes }: KeyPattern, after: string | undefined, limit: number) {
  const { keyspace, database } = store;
  addToReadSet(store, prefixes);
  const base = databasePrefix(database);
  const [first, second] = after?.startsWith(BINARY_KEYS) === true ? prefixes.slice(-1) : prefixes;
  const page = await keyspace.list({ ...PAGE, limit, prefix: base + first!, ...(after !== undefined && { after: base + after }) });
  if (page.cursor !== undefined || second === undefined) return page;
  const rest = await keyspace.list({ ...PAGE, limit: Math.max(1, limit - page.entries.length), prefix: base + second });
  return { entries: [...page.entries, ...rest.entries], cursor: rest.cursor };
}

async function allKeys(store: CommandContext, [pattern]: readonly Buffer[]): Promise<Reply> {
  const keys = new Set<string>();
  const budget = new ReplyBudget();
  for await (const matching of matchingKeys(store, parseKeyPattern(pattern!))) {
    budget.spend(0, sizeOfReply(matching));
    for (const key of matching) keys.add(key);
    if (keys.size > KEYS_MAX) throw new CommandError(`ERR more than ${KEYS_MAX} keys match: use SCAN`, "reply-size");
  }
  return [...keys].map(keyReply);
}

/** Yields pages of key names without the database prefix, and lets other clients run in between. */
async function* matchingKeys(store: CommandContext, pattern: KeyPattern): AsyncGenerator<string[]> {
  const isOwn = await store.ownKeys?.();
  const prefix = databasePrefix(store.database);
  addToReadSet(store, pattern.prefixes);
  let isFirst = true;
  for (const start of pattern.prefixes) {
    const nextPage = store.keyspace.pager({ prefix: prefix + start, ...PAGE });
    for (;;) {
      const { entries, cursor } = await nextPage();
      const keys = asDrafted(store, entries, isFirst ? prefix : undefined).map(({ key }) => key.slice(prefix.length));
      isFirst = false;
      yield keys.filter((key) => pattern.matches(key) && isOwn?.(key) !== false);
      if (cursor === undefined) break;
      await nextTurn();
    }
  }
}

/** Only the outermost transaction is validated against the store. */
function addToReadSet({ drafts, database }: CommandContext, prefixes: readonly string[]): void {
  for (const prefix of prefixes) drafts?.[0]?.options.addPrefix?.(databasePrefix(database) + prefix);
}

type Listed = readonly { readonly key: string; readonly value: KvValue }[];

/**
 * Applies a transaction's own changes to a page of stored keys. The first page, for which `prefix` is that of the database, also gets the
 * keys that the transaction has created.
 */
function asDrafted({ drafts, values }: CommandContext, stored: Listed, prefix: string | undefined): Listed {
  if (drafts === undefined) return stored;
  const created = prefix === undefined ? [] : createdIn(drafts, prefix);
  const storedValues = new Map(stored.map(({ key, value }) => [key, value]));
  return [...new Set([...storedValues.keys(), ...created])].flatMap((key) => {
    const value = drafts.some((draft) => draft.hasChanged(key)) ? values.kv.get(key) : storedValues.get(key);
    return value === undefined ? [] : [{ key, value }];
  });
}

/** The keys with this database's prefix that the transaction has created. */
function createdIn(drafts: CommandContext["drafts"] = [], prefix: string): string[] {
  return drafts.flatMap((draft) => draft.created()).filter((key) => databasePrefix(splitDatabase(key).database) === prefix);
}

/** After this many draws, nearly all stored keys have expired or been deleted. */
const DRAWS_MAX = 32;

async function randomKey(store: CommandContext): Promise<Reply> {
  const { keyspace, database, drafts, values } = store;
  const prefix = databasePrefix(database);
  addToReadSet(store, EVERY_KEY.prefixes);
  for (let draws = 0; draws < DRAWS_MAX; draws++) {
    const key = await keyspace.draw({ prefix, others: createdIn(drafts, prefix), random: Math.random }, betweenCounts);
    if (key === undefined) break;
    const isDrafted = drafts?.some((draft) => draft.hasChanged(key)) === true;
    const reader = isDrafted ? values.kv : await keyspace.reader([key], { omitsMembers: true });
    if (reader.get(key) !== undefined) return keyReply(key.slice(prefix.length));
  }
  for await (const keys of matchingKeys(store, EVERY_KEY))
    if (keys.length > 0) return keyReply(keys[Math.floor(Math.random() * keys.length)]!);
  return null;
}
