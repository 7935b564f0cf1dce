/** Hashes, sets, counters and expiry written through the Redis protocol, which was added in 0.2.0. */
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";

/** Replies as redis-cli shows them, by command. */
export type Replies = Readonly<Record<string, string>>;

/** 2045-01-01 in seconds, because a field's TTL is limited to twenty years. An absolute deadline is the same in every run. */
const DEADLINE = 2_366_841_600;

/** Writes under keys that begin with `mark`, and changes some of the keys that begin with `before`. */
export function writeCollections(url: string, mark: string, before?: string): Promise<Replies> {
  const own = [
    `HSET ${mark}:hash name Ann age 30 city Oslo removed soon`,
    `HDEL ${mark}:hash removed`,
    `HINCRBY ${mark}:hash visits 5`,
    `HINCRBY ${mark}:hash visits -2`,
    `HSET ${mark}:fields long 1 kept 2 plain 3`,
    `HEXPIREAT ${mark}:fields ${DEADLINE} FIELDS 2 long kept`,
    `HPERSIST ${mark}:fields FIELDS 1 kept`,
    `SADD ${mark}:set red green blue 7`,
    `SREM ${mark}:set green`,
    `SADD ${mark}:expiring a b`,
    `EXPIREAT ${mark}:expiring ${DEADLINE}`,
    `INCRBY ${mark}:count 40`,
    `DECR ${mark}:count`,
    `SET ${mark}:reset 100`,
    `INCRBY ${mark}:reset 5`,
    `INCRBYFLOAT ${mark}:float 1.5`,
    `SET ${mark}:string hello`,
    `APPEND ${mark}:string " world"`,
  ];
  const changes = [
    `HSET ${before}:hash city Bergen`,
    `HDEL ${before}:hash age`,
    `HINCRBY ${before}:hash visits 10`,
    `HSET ${before}:fields more 4`,
    `SADD ${before}:set yellow`,
    `SREM ${before}:set red`,
    `INCR ${before}:count`,
  ];
  return runAll(url, before === undefined ? own : [...own, ...changes]);
}

/** Only commands whose replies have a fixed order. */
export function readCollections(url: string, mark: string): Promise<Replies> {
  return runAll(url, [
    `TYPE ${mark}:hash`,
    `HLEN ${mark}:hash`,
    `HMGET ${mark}:hash name age city removed visits`,
    `HMGET ${mark}:fields long kept plain more`,
    `HEXPIRETIME ${mark}:fields FIELDS 3 long kept plain`,
    `TYPE ${mark}:set`,
    `SCARD ${mark}:set`,
    `SMISMEMBER ${mark}:set red green blue 7 yellow`,
    `SMISMEMBER ${mark}:expiring a b`,
    `EXPIRETIME ${mark}:expiring`,
    `MGET ${mark}:count ${mark}:reset ${mark}:float ${mark}:string`,
  ]);
}

async function runAll(url: string, commands: readonly string[]): Promise<Replies> {
  const replies: Record<string, string> = {};
  for (const command of commands) {
    const reply = await runRemoteCommand({ url }, command);
    if (/^(\(error\)|Error)/.test(reply)) throw new Error(`${command}: ${reply}`);
    replies[command] = reply;
  }
  return replies;
}
