/**
 * Reads the keys of a Redis server as import records. Each becomes what the same commands store in Concord (lib/api/commands).
 *
 * The package `redis` is optional, and only this file uses it.
 */
import type * as Redis from "redis";
import type { Parsed, Report } from "../../../lib/client/formats/records.ts";
import { recordEndOf } from "../../../lib/client/formats/values.ts";
import { jsonOfBytes, textOfBytes } from "../../../lib/core/collections/member-json.ts";
import { DATABASES, databasePrefix, nameOfBytes } from "../../../lib/core/data/reserved-keys.ts";
import { installCommand } from "../../../lib/runtime/install-command.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import type { Input } from "./input.ts";
import { groupElementsOf } from "./redis-groups.ts";

/** Sends a command. Strings in the reply are Buffers. */
type Send = (...words: readonly (string | Buffer)[]) => Promise<unknown>;

interface RedisSource {
  readonly send: Send;
  readonly hasFieldTtls: boolean;
}

const SCAN_COUNT = 1_000;

/** Lower than SCAN_COUNT, because values may be large. */
const CONCURRENT_READS = 250;

/** Fields in one HPTTL. */
const FIELDS_PER_COMMAND = 1_000;

/** Replies of PTTL and HPTTL. */
const NO_TTL = -1;
const GONE = -2;

/** A raw /, ? or # in a password ends the host early, and leaves the @ behind it. */
function hasEncodedLogin({ username, password, pathname, search, hash }: URL): boolean {
  try {
    decodeURIComponent(`${username}:${password}`);
  } catch {
    return false;
  }
  return !(pathname + search + hash).includes("@");
}

/** With `isSingle` it reads only one database, 0 by default, and leaves its keys without a prefix. Throws Failure. */
export async function openRedis(from: string, isSingle: boolean): Promise<Input> {
  const url = URL.canParse(from) ? new URL(from) : undefined;
  if (url === undefined || !/^rediss?:$/.test(url.protocol) || !hasEncodedLogin(url))
    throw usageFailure(
      "--from must be the URL of a Redis server, such as redis://localhost:6379/0; in a password write %2F for /, %23 for #, %3F for ? and %25 for %",
    );
  const named = url.pathname.length > 1 ? Number(url.pathname.slice(1)) : isSingle ? 0 : undefined;
  if (!isSingle && named !== undefined && !(named < DATABASES))
    throw usageFailure(`a node has the databases 0 to ${DATABASES - 1}; choose one with --database`);
  // Without the password.
  const name = `${url.protocol}//${url.host}${url.pathname}`;
  const { createClient, RESP_TYPES } = await loadClient();
  const client = createClient({
    url: from,
    // The readers expect the flat replies of RESP2, and servers before Redis 6 have no other protocol.
    RESP: 2,
    // By default a command fails after 5 s in the client's queue, which a slow link can exceed.
    commandOptions: { timeout: 0 },
    socket: { reconnectStrategy: false, connectTimeout: 10_000 },
  });
  // Commands reject with the same error. Without a listener it would end the process.
  client.on("error", () => undefined);
  const fail = (error: unknown): never => {
    const { message, code } = error as NodeJS.ErrnoException;
    throw new Failure(EXIT.refused, `${name} cannot be read as a Redis server: ${message || code}`, { cause: error });
  };
  await client.connect().catch(fail);
  const options = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } };
  const send: Send = (...words) => client.sendCommand(words, options).catch(fail);
  // Some proxies and access rules refuse INFO.
  const info = await send("INFO").then(String, () => undefined);
  const sizes = new Map([...(info ?? "").matchAll(/^db(\d+):keys=([1-9]\d*)/gm)].map(([, number, keys]) => [Number(number), Number(keys)]));
  const databases = named === undefined ? [0, ...[...sizes.keys()].filter((number) => number > 0 && number < DATABASES)] : [named];
  return {
    format: "redis",
    description: `the keys of ${name}`,
    prefix: "",
    database: isSingle ? undefined : named,
    records: databases.slice(1).reduce((sum, number) => sum + sizes.get(number)!, Number(await send("DBSIZE"))),
    async *read(report) {
      reportUnreadData(info, sizes, databases, url.pathname.length > 1, report);
      const source = { send, hasFieldTtls: await supportsFieldTtls(send, report) };
      for (const database of databases) {
        if (database !== databases[0]) await send("SELECT", String(database));
        yield* readKeys(source, isSingle ? "" : databasePrefix(database));
      }
    },
    close: () => client.destroy(),
  };
}

/** `isChosen`: the URL names one database, so the rest of the server is not missed. */
function reportUnreadData(
  info: string | undefined,
  sizes: ReadonlyMap<number, number>,
  read: readonly number[],
  isChosen: boolean,
  report: Report,
): void {
  const warn = (message: string, count = 1): void => report.warn(message, count, isChosen ? undefined : "left out");
  if (info === undefined) return warn("the server refused INFO, so other databases were not checked; end the URL with /0, /1 and so on");
  for (const [number, keys] of sizes) {
    const target = number < DATABASES ? "" : " and add --database";
    if (!read.includes(number)) warn(`keys in database ${number} were not imported; end the URL with /${number}${target} for them`, keys);
  }
  if (/^number_of_functions:[1-9]/m.test(info)) warn("the server's functions were not imported; send their code with EVAL");
  if (/^cluster_enabled:1/m.test(info)) report.incomplete("the server is one shard of a Redis Cluster; import from each primary");
}

/** Redis 7.4 and Valkey 9 report field TTLs differently in INFO, so the command itself is tried. */
async function supportsFieldTtls(send: Send, report: Report): Promise<boolean> {
  try {
    await send("HPTTL", "any-key", "FIELDS", "1", "any-field");
    return true;
  } catch (error) {
    const { message } = error as Error;
    if (message.includes("WRONGTYPE")) return true;
    if (!/unknown command/i.test(message))
      report.warn("the server refused HPTTL, so hash fields were imported without expiry times", 1, "left out");
    return false;
  }
}

async function loadClient(): Promise<typeof Redis> {
  try {
    return await import("redis");
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== "ERR_MODULE_NOT_FOUND" || !message.includes("'redis'")) throw error;
    throw usageFailure(`--from needs the package redis, which is not installed: ${installCommand("redis")}`);
  }
}

async function* readKeys(source: RedisSource, prefix: string): AsyncGenerator<readonly Parsed[]> {
  let cursor = "0";
  do {
    const [next, keys] = (await source.send("SCAN", cursor, "COUNT", String(SCAN_COUNT))) as [Buffer, Buffer[]];
    cursor = next.toString();
    for (let from = 0; from < keys.length; from += CONCURRENT_READS) {
      const batch = await Promise.all(keys.slice(from, from + CONCURRENT_READS).map((key) => readKey(source, key, prefix)));
      yield batch.flatMap((one) => one ?? []);
    }
  } while (cursor !== "0");
}

/** Undefined for a key that was deleted or expired since the scan. */
async function readKey(source: RedisSource, name: Buffer, prefix: string): Promise<Parsed | undefined> {
  const [type, ttlMs] = await Promise.all([source.send("TYPE", name), source.send("PTTL", name)]);
  const kind = String(type);
  if (kind === "none" || ttlMs === GONE) return undefined;
  const key = nameOfBytes(name);
  const read = READERS[kind];
  if (read === undefined) return { line: 0, key, why: `the Redis type ${kind} is not supported` };
  const fields = await read(source, name);
  const ttl = ttlMs === NO_TTL ? "" : `,"ttl":${secondsOf(Number(ttlMs))}`;
  return fields === undefined ? undefined : { line: 0, key: prefix + key, fields: `${fields.slice(0, -1)}${ttl}}` };
}

type ReadValue = (source: RedisSource, name: Buffer) => Promise<string | undefined>;

const READERS: Readonly<Record<string, ReadValue>> = {
  async string({ send }, name) {
    const value = (await send("GET", name)) as Buffer | null;
    return value === null ? undefined : recordEndOf(value);
  },
  async hash({ send, hasFieldTtls }, name) {
    const all = inPairs((await send("HGETALL", name)) as Buffer[]);
    const ttlsMs = hasFieldTtls ? await fieldTtlsOf(send, name, all) : [];
    const members: string[] = [];
    const ttls: string[] = [];
    for (const [at, [field, value]] of all.entries()) {
      const ttlMs = ttlsMs[at] ?? NO_TTL;
      if (ttlMs === GONE) continue;
      members.push(`${textOf(field)}:${jsonOfBytes(value)}`);
      if (ttlMs !== NO_TTL) ttls.push(`${textOf(field)}:${secondsOf(ttlMs)}`);
    }
    const fieldTtls = ttls.length === 0 ? "" : `,"fieldTtls":{${ttls.join(",")}}`;
    return members.length === 0 ? undefined : `"value":{${members.join(",")}},"merge":"fields"${fieldTtls}}`;
  },
  async set({ send }, name) {
    return `"value":[${((await send("SMEMBERS", name)) as Buffer[]).map(jsonOfBytes).join(",")}],"merge":"union"}`;
  },
  async list({ send }, name) {
    return `"value":[${((await send("LRANGE", name, "0", "-1")) as Buffer[]).map(jsonOfBytes).join(",")}],"collection":"list"}`;
  },
  async zset({ send }, name) {
    const members = inPairs((await send("ZRANGE", name, "0", "-1", "WITHSCORES")) as Buffer[]);
    return `"value":{${members.map(([member, score]) => `${textOf(member)}:${scoreOf(score)}`).join(",")}},"collection":"zset"}`;
  },
  async stream({ send }, name) {
    // The groups come first, so that no position is ahead of the records that were read.
    const groups = await groupElementsOf(send, name);
    const records = (await send("XRANGE", name, "-", "+")) as [id: Buffer, fields: Buffer[]][];
    const texts = records.map(([id, fields]) => `{"id":${textOf(id)},"fields":[${fields.map(jsonOfBytes).join(",")}]}`);
    const head = streamHeadIn((await send("XINFO", "STREAM", name)) as Buffer[], String(records.at(-1)?.[0]));
    return `"value":[${[...head, ...texts, ...groups].join(",")}],"collection":"stream"}`;
  },
};

/** Empty if the records alone give the same stream. Redis before 7.0 reports only the last id. */
function streamHeadIn(reply: readonly Buffer[], lastRecordId: string): string[] {
  const info = new Map(inPairs(reply).map(([name, value]) => [String(name), String(value)]));
  const lastId = info.get("last-generated-id");
  const maxDeletedId = info.get("max-deleted-entry-id") ?? "0-0";
  const removed = Number(info.get("entries-added") ?? info.get("length")) - Number(info.get("length"));
  return lastId === lastRecordId && maxDeletedId === "0-0" && removed === 0 ? [] : [JSON.stringify({ lastId, maxDeletedId, removed })];
}

async function fieldTtlsOf(send: Send, name: Buffer, members: readonly (readonly [Buffer, Buffer])[]): Promise<number[]> {
  const ttlsMs: number[] = [];
  for (let from = 0; from < members.length; from += FIELDS_PER_COMMAND) {
    const fields = members.slice(from, from + FIELDS_PER_COMMAND).map(([field]) => field);
    ttlsMs.push(...((await send("HPTTL", name, "FIELDS", String(fields.length), ...fields)) as number[]));
  }
  return ttlsMs;
}

/** At least a millisecond, because a TTL of 0 is not valid in an import. */
function secondsOf(ms: number): number {
  return Math.max(1, ms) / 1_000;
}

function inPairs(list: readonly Buffer[]): (readonly [Buffer, Buffer])[] {
  return list.flatMap((one, i) => (i % 2 === 0 ? [[one, list[i + 1]!] as const] : []));
}

function textOf(bytes: Buffer): string {
  return JSON.stringify(textOfBytes(bytes));
}

/** JSON has no number for `inf`. */
function scoreOf(bytes: Buffer): string {
  const score = bytes.toString("latin1");
  return Number.isFinite(Number(score)) ? score : JSON.stringify(score);
}
