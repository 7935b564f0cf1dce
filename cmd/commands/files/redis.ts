/**
 * The keys of a Redis server, as lines of an import: what SET, HSET and SADD have written becomes what the same commands write here (lib/api/commands). Lists and sorted sets
 * have no form that merges; they become arrays and objects, which are replaced as a whole.
 *
 * The client is the package `redis`, which only those need who import so: it does not come with this one. This is the only file that knows it.
 */
import { isUtf8 } from "node:buffer";
import type * as Redis from "redis";
import type { Found } from "../../../lib/client/formats/found.ts";
import { jsonOfTyped, restOfBytes } from "../../../lib/client/formats/values.ts";
import { installCommand } from "../../../lib/runtime/install-command.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";

/** Answers as they come, with texts as bytes. */
type Ask = (...words: readonly (string | Buffer)[]) => Promise<unknown>;

export interface RedisSource {
  /** Without a password. */
  readonly name: string;
  /** How many keys there are. */
  readonly keys: number;
  readonly read: () => AsyncIterable<readonly Found[]>;
  readonly close: () => void;
}

/** Of one answer; and those whose values are on their way at once, which may be large. */
const KEYS_AT_ONCE = 1_000;
const VALUES_AT_ONCE = 250;

/** Throws Failure. */
export async function openRedis(from: string, onNote: (what: string) => void): Promise<RedisSource> {
  const url = URL.canParse(from) ? new URL(from) : undefined;
  if (url === undefined || !/^rediss?:$/.test(url.protocol))
    throw usageFailure("--from is the URL of a Redis server, such as redis://localhost:6379/0");
  const name = `${url.protocol}//${url.host}${url.pathname}`;
  const { createClient, RESP_TYPES } = await loadClient();
  const client = createClient({ url: from, socket: { reconnectStrategy: false, connectTimeout: 10_000 } });
  // Each request is told of it; without a listener it would end the process.
  client.on("error", () => undefined);
  const told = (error: unknown): never => {
    const { message, code } = error as NodeJS.ErrnoException;
    throw new Failure(EXIT.refused, `${name} did not answer as a Redis server does: ${message || code}`, { cause: error });
  };
  await client.connect().catch(told);
  const options = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } };
  const ask: Ask = (...words) => client.sendCommand(words, options).catch(told);
  return { name, keys: Number(await ask("DBSIZE")), read: () => readKeys(ask, onNote), close: () => client.destroy() };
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

async function* readKeys(ask: Ask, onNote: (what: string) => void): AsyncGenerator<readonly Found[]> {
  let cursor = "0";
  do {
    const [next, keys] = (await ask("SCAN", cursor, "COUNT", String(KEYS_AT_ONCE))) as [Buffer, Buffer[]];
    cursor = next.toString();
    for (let from = 0; from < keys.length; from += VALUES_AT_ONCE) {
      const found = await Promise.all(keys.slice(from, from + VALUES_AT_ONCE).map((key) => readKey(ask, key, onNote)));
      yield found.flatMap((one) => one ?? []);
    }
  } while (cursor !== "0");
}

/** Undefined for a key that has gone meanwhile. */
async function readKey(ask: Ask, name: Buffer, onNote: (what: string) => void): Promise<Found | undefined> {
  const [type, left] = await Promise.all([ask("TYPE", name), ask("PTTL", name)]);
  const kind = String(type);
  if (kind === "none" || Number(left) === -2) return undefined;
  const key = name.toString("utf8");
  if (!isUtf8(name)) return { line: 0, key: name.toString("latin1"), why: "a key is UTF-8 text here" };
  const read = KINDS[kind];
  if (read === undefined) return { line: 0, key, why: `there is nothing here like a ${kind} of Redis` };
  try {
    const rest = await read(ask, name, onNote);
    const ttl = Number(left) < 0 ? "" : `,"ttl":${Math.max(1, Number(left)) / 1_000}`;
    return rest === undefined ? undefined : { line: 0, key, rest: `${rest.slice(0, -1)}${ttl}}` };
  } catch (error) {
    if (error instanceof NoText) return { line: 0, key, why: `a ${kind} holds UTF-8 text here, and this one has other bytes` };
    throw error;
  }
}

class NoText extends Error {}

type ReadKind = (ask: Ask, name: Buffer, onNote: (what: string) => void) => Promise<string | undefined>;

const KINDS: Readonly<Record<string, ReadKind>> = {
  async string(ask, name) {
    const value = (await ask("GET", name)) as Buffer | null;
    return value === null ? undefined : restOfBytes(value);
  },
  async hash(ask, name) {
    const members = inPairs((await ask("HGETALL", name)) as Buffer[]).map(([field, value]) => `${textOf(field)}:${partOf(value)}`);
    return `"value":{${members.join(",")}},"merge":"fields"}`;
  },
  async set(ask, name) {
    return `"value":[${((await ask("SMEMBERS", name)) as Buffer[]).map(partOf).join(",")}],"merge":"union"}`;
  },
  async list(ask, name, onNote) {
    onNote("lists are arrays here");
    return `"value":[${((await ask("LRANGE", name, "0", "-1")) as Buffer[]).map(partOf).join(",")}]}`;
  },
  async zset(ask, name, onNote) {
    onNote("sorted sets are objects of scores here");
    const members = inPairs((await ask("ZRANGE", name, "0", "-1", "WITHSCORES")) as Buffer[]);
    return `"value":{${members.map(([member, score]) => `${textOf(member)}:${scoreOf(score)}`).join(",")}}}`;
  },
};

function inPairs(list: readonly Buffer[]): (readonly [Buffer, Buffer])[] {
  return list.flatMap((one, i) => (i % 2 === 0 ? [[one, list[i + 1]!] as const] : []));
}

/** Throws NoText. */
function textOf(bytes: Buffer): string {
  if (!isUtf8(bytes)) throw new NoText();
  return JSON.stringify(bytes.toString("utf8"));
}

/** `inf` is no number in JSON. */
function scoreOf(bytes: Buffer): string {
  return jsonOfTyped(bytes.toString("latin1"));
}

/** A number that is written as JSON writes it, or a text. */
function partOf(bytes: Buffer): string {
  const text = bytes.toString("latin1");
  return /^(?:0|-?[1-9]\d{0,14})$/.test(text) ? text : textOf(bytes);
}
