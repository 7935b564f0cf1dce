/**
 * Lists, sorted sets, databases, transactions, scripts and agreed keys since 0.3.0; streams, HyperLogLogs, bits and types since 0.4.0;
 * consumer groups and binary keys since 0.6.0.
 */
import { Redis } from "ioredis";
import { send } from "../support/http.ts";
import { isSinceFourth, isSinceSixth } from "./releases.ts";

/** Replies by command. */
export type KindReplies = Readonly<Record<string, unknown>>;

/** 2045-01-01 in seconds. */
const DEADLINE = 2_366_841_600;
/** More than a collection keeps in the order of writing. */
const MANY = Array.from({ length: 150 }, (_, i) => `m${i}`);

const JSON_TYPE = { "content-type": "application/json" };

export interface Kinds {
  /** Writes under keys that contain `mark`, and changes some of those that contain `before`. `lock:` may be agreed. */
  readonly write: (url: string, mark: string, before?: string) => Promise<KindReplies>;
  readonly read: (url: string, mark: string) => Promise<KindReplies>;
}

/** Only the kinds that this release knows. */
export function kindsOf(release: string): Kinds {
  const third = { write: writeThird, read: readThird };
  if (!isSinceFourth(release)) return third;
  const fourth = both(third, { write: writeFourth, read: readFourth });
  return isSinceSixth(release) ? both(fourth, { write: writeSixth, read: readSixth }) : fourth;
}

function both(first: Kinds, second: Kinds): Kinds {
  return {
    write: async (...args) => ({ ...(await first.write(...args)), ...(await second.write(...args)) }),
    read: async (...args) => ({ ...(await first.read(...args)), ...(await second.read(...args)) }),
  };
}

async function writeThird(url: string, mark: string, before?: string): Promise<KindReplies> {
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
  const http = [
    await send(url, "PUT", `/v1/kv/${mark}:put?ttl=${DEADLINE}`, { body: '{"a":1}', headers: { ...JSON_TYPE, "if-none-match": "*" } }),
    await send(url, "POST", `/v1/kv/${mark}:count/increment`, { body: '{"by":2}', headers: JSON_TYPE }),
    await send(url, "POST", `/v1/kv/${mark}:put/touch?ttl=none`),
    await send(url, "DELETE", `/v1/kv/${before ?? "nobody"}:put`),
  ];
  return { ...replies, http: http.map(({ status }) => status) };
}

async function readThird(url: string, mark: string): Promise<KindReplies> {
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

async function writeFourth(url: string, mark: string, before?: string): Promise<KindReplies> {
  const own = [
    ...[1, 2, 3, 4].map((ms) => `XADD ${mark}:stream ${ms}-1 n ${ms} of ${mark}`),
    `XDEL ${mark}:stream 3-1`,
    `XTRIM ${mark}:stream MINID 2`,
    `XSETID ${mark}:stream 9-0`,
    `EXPIREAT ${mark}:stream ${DEADLINE}`,
    // A stream without records still exists, and keeps its last id.
    `XADD ${mark}:drained MAXLEN 0 5-5 a b`,
    `PFADD ${mark}:visitors a b c`,
    `PFADD ${mark}:crowd ${MANY.join(" ")}`,
    `SETBIT ${mark}:bits 100 1`,
    `BITFIELD ${mark}:bits SET u8 0 200 INCRBY i5 8 3`,
    `PFADD lock:${mark}:visitors a b`,
    ...["SELECT 3", `XADD ${mark}:stream 7-7 in three`, "SELECT 0"],
  ];
  const changes = [
    `XADD ${before}:stream 9-* n 9`,
    `XDEL ${before}:stream 2-1`,
    `XADD ${before}:drained 5-* c d`,
    `PFADD ${before}:visitors c d`,
    `SETBIT ${before}:bits 100 0`,
  ];
  const replies = await runAll(url, before === undefined ? own : [...own, ...changes]);
  const members = JSON.stringify({ type: "zset", set: [{ name: mark, score: 9 }], remove: ["bob"] });
  const typed = [
    await send(url, "PUT", `/v1/kv/${mark}:scores?type=zset&db=5`, { body: '{"ada":7,"bob":3}', headers: JSON_TYPE }),
    await send(url, "PUT", `/v1/kv/${mark}:total?type=counter`, { body: "5.5", headers: JSON_TYPE }),
    await send(url, "POST", `/v1/collections/${before ?? mark}:scores?db=5`, { body: members, headers: JSON_TYPE }),
  ];
  return { ...replies, typed: typed.map(({ status }) => status) };
}

async function readFourth(url: string, mark: string): Promise<KindReplies> {
  const replies = await runAll(url, [
    `XRANGE ${mark}:stream - +`,
    `XINFO STREAM ${mark}:stream`,
    `EXPIRETIME ${mark}:stream`,
    `XINFO STREAM ${mark}:drained`,
    `PFCOUNT ${mark}:visitors`,
    `PFCOUNT ${mark}:crowd`,
    `BITFIELD_RO ${mark}:bits GET u8 0 GET i5 8 GET u1 100`,
    `PFCOUNT lock:${mark}:visitors`,
    `GET ${mark}:total`,
    ...["SELECT 3", `XREVRANGE ${mark}:stream + -`],
  ]);
  const listed = (await send(url, "GET", `/v1/kv?prefix=${mark}:&types`)).json as { entries?: { key: string; type: string }[] };
  return {
    ...replies,
    types: listed.entries?.map(({ key, type }) => `${key} ${type}`),
    scores: (await send(url, "GET", `/v1/collections/${mark}:scores?db=5`)).json.members,
  };
}

function writeSixth(url: string, mark: string, before?: string): Promise<KindReplies> {
  const own = [
    ...[1, 2, 3, 4].map((ms) => `XADD ${mark}:jobs ${ms}-1 n ${ms}`),
    `XGROUP CREATE ${mark}:jobs mailers 0`,
    `XGROUP CREATE ${mark}:jobs late $`,
    `XREADGROUP GROUP mailers ann COUNT 3 STREAMS ${mark}:jobs >`,
    `XACK ${mark}:jobs mailers 1-1`,
    `XCLAIM ${mark}:jobs mailers bob 0 2-1 JUSTID`,
    ...["SELECT 6", `SET ${mark}:\xff one`, `SET ${mark}:\xfe other`, `RPUSH ${mark}:\xc3\x28 a b`, "SELECT 0"],
  ];
  const changes = [
    `XREADGROUP GROUP mailers bob STREAMS ${before}:jobs >`,
    `XACK ${before}:jobs mailers 2-1`,
    `XGROUP DESTROY ${before}:jobs late`,
    ...["SELECT 6", `DEL ${before}:\xfe`, `LPOP ${before}:\xc3\x28`],
  ];
  return runAll(url, before === undefined ? own : [...own, ...changes]);
}

async function readSixth(url: string, mark: string): Promise<KindReplies> {
  const replies = await runAll(url, [
    `XINFO GROUPS ${mark}:jobs`,
    `XPENDING ${mark}:jobs mailers`,
    ...["SELECT 6", `GET ${mark}:\xff`, `GET ${mark}:\xfe`, `LRANGE ${mark}:\xc3\x28 0 -1`],
  ]);
  const listed = (await send(url, "GET", "/v1/kv?db=6")).json as { entries?: { key: string }[] };
  return { ...replies, binaryKeys: listed.entries?.map(({ key }) => key).filter((key) => key.includes(`${mark}:`)) };
}

/** Each character of a command is one byte. */
async function runAll(url: string, commands: readonly string[]): Promise<KindReplies> {
  const redis = new Redis({ host: "127.0.0.1", port: Number(new URL(url).port), retryStrategy: () => null });
  const replies: Record<string, unknown> = {};
  try {
    for (const command of commands) {
      const [name = "", ...args] = command.split(" ");
      replies[command] = await redis.call(
        name,
        args.map((word) => Buffer.from(word, "latin1")),
      );
    }
    return replies;
  } finally {
    redis.disconnect();
  }
}
