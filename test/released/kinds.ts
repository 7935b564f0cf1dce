/** Lists, sorted sets, databases, transactions, scripts and agreed keys, which were added in 0.3.0. */
import { Redis } from "ioredis";
import { send } from "../support/http.ts";

/** Replies by command. */
export type KindReplies = Readonly<Record<string, unknown>>;

/** 2045-01-01 in seconds. */
const DEADLINE = 2_366_841_600;
/** More than a collection keeps in the order of writing. */
const MANY = Array.from({ length: 150 }, (_, i) => `m${i}`);

/** Writes under keys that contain `mark`, and changes some of those that contain `before`. `lock:` may be agreed. */
export async function writeKinds(url: string, mark: string, before?: string): Promise<KindReplies> {
  const own = [
    `RPUSH ${mark}:list a b c d`,
    `LPOP ${mark}:list`,
    `LINSERT ${mark}:list AFTER b x`,
    `EXPIREAT ${mark}:list ${DEADLINE}`,
    `ZADD ${mark}:zset 1 a 2.5 b inf c`,
    `ZINCRBY ${mark}:zset 3 a`,
    `SADD ${mark}:large ${MANY.join(" ")}`,
    `HSET ${mark}:hash a 1 b 2`,
    `HEXPIREAT ${mark}:hash ${DEADLINE} FIELDS 1 b`,
    `HINCRBY ${mark}:hash n 10`,
    `SET lock:${mark} holder NX`,
    `SET lock:${mark} other NX`,
    `HSET lock:${mark}:hash f 1`,
    `INCRBY lock:${mark}:count 7`,
    ...["MULTI", `RPUSH {${mark}}:from 1 2 3`, `LMOVE {${mark}}:from {${mark}}:to LEFT RIGHT`, "EXEC"],
    `EVAL return(redis.call('INCRBY',KEYS[1],ARGV[1])) 1 ${mark}:scripted 4`,
    `BLPOP {${mark}}:from 10`,
    ...["SELECT 3", `SET ${mark}:list elsewhere`, `RPUSH ${mark}:queue job`, "SELECT 0"],
  ];
  const changes = [
    `RPUSH ${before}:list e`,
    `LREM ${before}:list 1 x`,
    `ZREM ${before}:zset b`,
    `SREM ${before}:large m7`,
    `HINCRBY ${before}:hash n 5`,
    `SET lock:${before} thief NX`,
    `INCR lock:${before}:count`,
    ...["SELECT 3", `DEL ${before}:queue`],
  ];
  const replies = await runAll(url, before === undefined ? own : [...own, ...changes]);
  const json = { "content-type": "application/json" };
  const http = [
    await send(url, "PUT", `/v1/kv/${mark}:put?ttl=${DEADLINE}`, { body: '{"a":1}', headers: { ...json, "if-none-match": "*" } }),
    await send(url, "POST", `/v1/kv/${mark}:count/increment`, { body: '{"by":2}', headers: json }),
    await send(url, "POST", `/v1/kv/${mark}:put/touch?ttl=none`),
    await send(url, "DELETE", `/v1/kv/${before ?? "nobody"}:put`),
  ];
  return { ...replies, http: http.map(({ status }) => status) };
}

export async function readKinds(url: string, mark: string): Promise<KindReplies> {
  const replies = await runAll(url, [
    `LRANGE ${mark}:list 0 -1`,
    `EXPIRETIME ${mark}:list`,
    `ZRANGE ${mark}:zset 0 -1 WITHSCORES`,
    `SCARD ${mark}:large`,
    `SMISMEMBER ${mark}:large m0 m7 m149`,
    `HMGET ${mark}:hash a b n`,
    `HEXPIRETIME ${mark}:hash FIELDS 2 a b`,
    `GET lock:${mark}`,
    `HGET lock:${mark}:hash f`,
    `GET lock:${mark}:count`,
    `LRANGE {${mark}}:from 0 -1`,
    `LRANGE {${mark}}:to 0 -1`,
    `MGET ${mark}:scripted ${mark}:count ${mark}:put`,
    ...["SELECT 3", `GET ${mark}:list`, `LRANGE ${mark}:queue 0 -1`],
  ]);
  const listed = (await send(url, "GET", `/v1/kv?prefix=${mark}:`)).json as { entries?: { key: string }[] };
  return { ...replies, keys: listed.entries?.map(({ key }) => key), zset: (await send(url, "GET", `/v1/kv/${mark}:zset`)).json };
}

async function runAll(url: string, commands: readonly string[]): Promise<KindReplies> {
  const redis = new Redis({ host: "127.0.0.1", port: Number(new URL(url).port), retryStrategy: () => null });
  const replies: Record<string, unknown> = {};
  try {
    for (const command of commands) {
      const [name = "", ...args] = command.split(" ");
      replies[command] = await redis.call(name, args);
    }
    return replies;
  } finally {
    redis.disconnect();
  }
}
