/**
 * Reads the keys of a Redis server as import records. Each becomes what the same commands store in Concord (lib/api/commands).
 *
 * The package `redis` is optional, and only this file uses it.
 */
import { isUtf8 } from "node:buffer";
import type * as Redis from "redis";
import type { Parsed, Report } from "../../../lib/client/formats/records.ts";
import { fieldsOfBytes } from "../../../lib/client/formats/values.ts";
import { jsonOfBytes, textOfBytes } from "../../../lib/core/collections/member-json.ts";
import { DATABASES, databasePrefix } from "../../../lib/core/data/reserved-keys.ts";
import { installCommand } from "../../../lib/runtime/install-command.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import type { Input } from "./input.ts";

/** Sends a command. Strings in the reply are Buffers. */
type Send = (...words: readonly (string | Buffer)[]) => Promise<unknown>;

const SCAN_COUNT = 1_000;

/** Lower than SCAN_COUNT, because values may be large. */
const CONCURRENT_READS = 250;

/** With `isSingle` it reads only one database, 0 by default, and leaves its keys without a prefix. Throws Failure. */
export async function openRedis(from: string, isSingle: boolean): Promise<Input> {
  const url = URL.canParse(from) ? new URL(from) : undefined;
  if (url === undefined || !/^rediss?:$/.test(url.protocol))
    throw usageFailure("--from must be the URL of a Redis server, such as redis://localhost:6379/0");
  const named = url.pathname.length > 1 ? Number(url.pathname.slice(1)) : isSingle ? 0 : undefined;
  if (!isSingle && named !== undefined && !(named < DATABASES))
    throw usageFailure(`a node has the databases 0 to ${DATABASES - 1}; choose one with --database`);
  // Without the password.
  const name = `${url.protocol}//${url.host}${url.pathname}`;
  const { createClient, RESP_TYPES } = await loadClient();
  const client = createClient({ url: from, socket: { reconnectStrategy: false, connectTimeout: 10_000 } });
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
      reportUnreadData(info, sizes, databases, report);
      for (const database of databases) {
        if (database !== databases[0]) await send("SELECT", String(database));
        yield* readKeys(send, isSingle ? "" : databasePrefix(database));
      }
    },
    close: () => client.destroy(),
  };
}

function reportUnreadData(info: string | undefined, sizes: ReadonlyMap<number, number>, read: readonly number[], report: Report): void {
  if (info === undefined) return report.warn("the server refused INFO, so other databases were not checked for keys");
  for (const [number, keys] of sizes) {
    if (!read.includes(number)) report.warn(`keys in database ${number} were not imported; end the URL with /${number} for them`, keys);
    else if (new RegExp(`^db${number}:.*subexpiry=[1-9]`, "m").test(info)) report.warn("expiry times of hash fields were not imported");
  }
  if (/^cluster_enabled:1/m.test(info)) report.incomplete("the server is one shard of a Redis Cluster; import from each primary");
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

async function* readKeys(send: Send, prefix: string): AsyncGenerator<readonly Parsed[]> {
  let cursor = "0";
  do {
    const [next, keys] = (await send("SCAN", cursor, "COUNT", String(SCAN_COUNT))) as [Buffer, Buffer[]];
    cursor = next.toString();
    for (let from = 0; from < keys.length; from += CONCURRENT_READS) {
      const batch = await Promise.all(keys.slice(from, from + CONCURRENT_READS).map((key) => readKey(send, key, prefix)));
      yield batch.flatMap((one) => one ?? []);
    }
  } while (cursor !== "0");
}

/** Undefined for a key that was deleted or expired since the scan. */
async function readKey(send: Send, name: Buffer, prefix: string): Promise<Parsed | undefined> {
  const [type, ttlMs] = await Promise.all([send("TYPE", name), send("PTTL", name)]);
  const kind = String(type);
  if (kind === "none" || Number(ttlMs) === -2) return undefined;
  const key = name.toString("utf8");
  if (!isUtf8(name)) return { line: 0, key: name.toString("latin1"), why: "the key is not UTF-8 text" };
  const read = READERS[kind];
  if (read === undefined) return { line: 0, key, why: `the Redis type ${kind} is not supported` };
  const fields = await read(send, name);
  const ttl = Number(ttlMs) < 0 ? "" : `,"ttl":${Math.max(1, Number(ttlMs)) / 1_000}`;
  return fields === undefined ? undefined : { line: 0, key: prefix + key, fields: `${fields.slice(0, -1)}${ttl}}` };
}

type ReadValue = (send: Send, name: Buffer) => Promise<string | undefined>;

const READERS: Readonly<Record<string, ReadValue>> = {
  async string(send, name) {
    const value = (await send("GET", name)) as Buffer | null;
    return value === null ? undefined : fieldsOfBytes(value);
  },
  async hash(send, name) {
    const members = inPairs((await send("HGETALL", name)) as Buffer[]).map(([field, value]) => `${textOf(field)}:${jsonOfBytes(value)}`);
    return `"value":{${members.join(",")}},"merge":"fields"}`;
  },
  async set(send, name) {
    return `"value":[${((await send("SMEMBERS", name)) as Buffer[]).map(jsonOfBytes).join(",")}],"merge":"union"}`;
  },
  async list(send, name) {
    return `"value":[${((await send("LRANGE", name, "0", "-1")) as Buffer[]).map(jsonOfBytes).join(",")}],"collection":"list"}`;
  },
  async zset(send, name) {
    const members = inPairs((await send("ZRANGE", name, "0", "-1", "WITHSCORES")) as Buffer[]);
    return `"value":{${members.map(([member, score]) => `${textOf(member)}:${scoreOf(score)}`).join(",")}},"collection":"zset"}`;
  },
};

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
