/**
 * What Redis 7.2 reports about each command, beyond the arity and the keys in the command table. Cluster clients route by these facts.
 * test/api/redis/full/introspection.test.ts compares them with a real server.
 */

/** Where some of a command's keys are, and what the command does with them. Positions count from 1. */
export type KeySpec = { readonly flags: string } & (
  | { readonly kind: "range"; readonly index: number; readonly last: number; readonly step: number }
  | { readonly kind: "counted"; readonly index: number }
  | { readonly kind: "half"; readonly keyword: string; readonly start: number }
  | { readonly kind: "unknown" }
);

export interface Facts {
  /** The chapter of Redis's manual. */
  readonly group: string;
  /** The ACL categories that do not follow from the flags. */
  readonly categories: readonly string[];
  readonly flags: readonly string[];
  readonly keySpecs: readonly KeySpec[];
  readonly tips: readonly string[];
  /** Only for a subcommand. */
  readonly arity: number | undefined;
}

/** A subcommand is written as `CLIENT|ID:2`, with its arity. Among the flags, a word with `@` is a further category. */
type Row = readonly [names: string, flags: string, keySpecs?: readonly KeySpec[], tips?: string];

const at = (index: number, flags: string): KeySpec => ({ kind: "range", index, last: 0, step: 1, flags });
const from = (index: number, flags: string, last = -1, step = 1): KeySpec => ({ kind: "range", index, last, step, flags });
const counted = (index: number, flags: string): KeySpec => ({ kind: "counted", index, flags });
const somewhere = (flags: string): KeySpec => ({ kind: "unknown", flags });

const INSPECTS = [at(1, "RO")];
const READS = [at(1, "RO access")];
const INSERTS = [at(1, "RW insert")];
const UPDATES = [at(1, "RW update")];
const DELETES = [at(1, "RW delete")];
const CHANGES = [at(1, "RW access update")];
const TAKES = [at(1, "RW access delete")];
const MOVES = [...TAKES, at(2, "RW insert")];
const OVERWRITES = at(1, "OW update");

const VARIES = "nondeterministic_output";
const UNORDERED = "nondeterministic_output_order";
const policy = (request: string, response: string): string => `request_policy:${request} response_policy:${response}`;

const STRINGS: readonly Row[] = [
  ["GET", "readonly fast", READS],
  ["GETRANGE", "readonly", READS],
  ["STRLEN", "readonly fast", INSPECTS],
  ["MGET", "readonly fast", [from(1, "RO access")], "request_policy:multi_shard"],
  ["SET", "write denyoom", [at(1, "RW access update variable_flags")]],
  ["SETEX PSETEX", "write denyoom", [OVERWRITES]],
  ["SETNX", "write denyoom fast", [at(1, "OW insert")]],
  ["GETSET INCR DECR INCRBY DECRBY INCRBYFLOAT", "write denyoom fast", CHANGES],
  ["GETDEL", "write fast", TAKES],
  ["GETEX", "write fast", CHANGES],
  ["MSET", "write denyoom", [from(1, "OW update", -1, 2)], policy("multi_shard", "all_succeeded")],
  ["MSETNX", "write denyoom", [from(1, "OW insert", -1, 2)]],
  ["SETRANGE", "write denyoom", UPDATES],
  ["APPEND", "write denyoom fast", INSERTS],
];

const BITS: readonly Row[] = [
  ["GETBIT BITFIELD_RO", "readonly fast", READS],
  ["BITCOUNT BITPOS", "readonly", READS],
  ["SETBIT", "write denyoom", CHANGES],
  ["BITFIELD", "write denyoom", [at(1, "RW access update variable_flags")]],
  ["BITOP", "write denyoom", [at(2, "OW update"), from(3, "RO access")]],
];

const HYPERLOGLOGS: readonly Row[] = [
  ["PFADD", "write denyoom fast", INSERTS],
  ["PFCOUNT", "readonly", [from(1, "RW access")]],
  ["PFMERGE", "write denyoom", [at(1, "RW access insert"), from(2, "RO access")]],
];

const KEYS: readonly Row[] = [
  ["DEL", "write @keyspace", [from(1, "RM delete")], policy("multi_shard", "agg_sum")],
  ["UNLINK", "write fast @keyspace", [from(1, "RM delete")], policy("multi_shard", "agg_sum")],
  ["EXISTS TOUCH", "readonly fast @keyspace", [from(1, "RO")], policy("multi_shard", "agg_sum")],
  ["TYPE", "readonly fast @keyspace", INSPECTS],
  ["EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST", "write fast @keyspace", UPDATES],
  ["TTL PTTL", "readonly fast @keyspace", READS, VARIES],
  ["EXPIRETIME PEXPIRETIME", "readonly fast @keyspace", READS],
  ["SCAN", "readonly @keyspace", [], `${VARIES} ${policy("special", "special")}`],
  ["KEYS", "readonly @keyspace @dangerous", [], `request_policy:all_shards ${UNORDERED}`],
  ["RANDOMKEY", "readonly @keyspace", [], `${policy("all_shards", "special")} ${VARIES}`],
  ["COPY", "write denyoom @keyspace", [...READS, at(2, "OW update")]],
  ["MOVE", "write fast @keyspace", CHANGES],
  ["RENAME", "write @keyspace", [...TAKES, at(2, "OW update")]],
  ["RENAMENX", "write fast @keyspace", [...TAKES, at(2, "OW insert")]],
  ["OBJECT", ""],
  ["OBJECT|ENCODING:3 OBJECT|REFCOUNT:3", "readonly @keyspace", [at(2, "RO")], VARIES],
  ["SORT", "write denyoom @set @sortedset @list @dangerous", [...READS, somewhere("RO access"), somewhere("OW update")]],
  ["SORT_RO", "readonly @set @sortedset @list @dangerous", [...READS, somewhere("RO access")]],
  ["WAIT", "@connection", [], policy("all_shards", "agg_min")],
  ["WAITAOF", "noscript @connection", [], policy("all_shards", "agg_min")],
];

const HASHES: readonly Row[] = [
  ["HGET HMGET", "readonly fast", READS],
  ["HLEN HEXISTS HSTRLEN", "readonly fast", INSPECTS],
  ["HGETALL HKEYS HVALS", "readonly", READS, UNORDERED],
  ["HRANDFIELD HSCAN", "readonly", READS, VARIES],
  ["HSET HMSET", "write denyoom fast", UPDATES],
  ["HSETNX", "write denyoom fast", INSERTS],
  ["HDEL", "write fast", DELETES],
  ["HINCRBY HINCRBYFLOAT", "write denyoom fast", CHANGES],
  // Field expiry is newer than Redis 7.2.
  ["HSETEX", "write denyoom fast", UPDATES],
  ["HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT HPERSIST", "write fast", UPDATES],
  ["HTTL HPTTL", "readonly fast", READS, VARIES],
  ["HEXPIRETIME HPEXPIRETIME", "readonly fast", READS],
];

const SETS: readonly Row[] = [
  ["SCARD SISMEMBER", "readonly fast", INSPECTS],
  ["SMISMEMBER", "readonly fast", READS],
  ["SMEMBERS", "readonly", READS, UNORDERED],
  ["SRANDMEMBER SSCAN", "readonly", READS, VARIES],
  ["SUNION SINTER SDIFF", "readonly", [from(1, "RO access")], UNORDERED],
  ["SINTERCARD", "readonly", [counted(1, "RO access")]],
  ["SADD", "write denyoom fast", INSERTS],
  ["SREM", "write fast", DELETES],
  ["SPOP", "write fast", TAKES, VARIES],
  ["SMOVE", "write fast", MOVES],
  ["SUNIONSTORE SDIFFSTORE", "write denyoom", [OVERWRITES, from(2, "RO access")]],
  ["SINTERSTORE", "write denyoom", [...UPDATES, from(2, "RO access")]],
];

const SORTED_SETS: readonly Row[] = [
  ["ZCARD", "readonly fast", INSPECTS],
  ["ZSCORE ZMSCORE ZRANK ZREVRANK ZCOUNT ZLEXCOUNT", "readonly fast", READS],
  ["ZRANGE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE ZRANGEBYLEX ZREVRANGEBYLEX", "readonly", READS],
  ["ZRANDMEMBER ZSCAN", "readonly", READS, VARIES],
  ["ZUNION ZINTER ZDIFF ZINTERCARD", "readonly", [counted(1, "RO access")]],
  ["ZADD", "write denyoom fast", UPDATES],
  ["ZINCRBY", "write denyoom fast", CHANGES],
  ["ZREM", "write fast", DELETES],
  ["ZREMRANGEBYRANK ZREMRANGEBYSCORE ZREMRANGEBYLEX", "write", DELETES],
  ["ZRANGESTORE", "write denyoom", [OVERWRITES, at(2, "RO access")]],
  ["ZUNIONSTORE ZINTERSTORE ZDIFFSTORE", "write denyoom", [OVERWRITES, counted(2, "RO access")]],
  ["ZPOPMIN ZPOPMAX", "write fast", TAKES],
  ["BZPOPMIN BZPOPMAX", "write blocking fast", [from(1, "RW access delete", -2)]],
  ["ZMPOP", "write", [counted(1, "RW access delete")]],
  ["BZMPOP", "write blocking", [counted(2, "RW access delete")]],
];

const LISTS: readonly Row[] = [
  ["LLEN", "readonly fast", INSPECTS],
  ["LRANGE LINDEX LPOS", "readonly", READS],
  ["LPUSH LPUSHX RPUSH RPUSHX", "write denyoom fast", INSERTS],
  ["LSET", "write denyoom", UPDATES],
  ["LINSERT", "write denyoom", INSERTS],
  ["LREM LTRIM", "write", DELETES],
  ["LPOP RPOP", "write fast", TAKES],
  ["BLPOP BRPOP", "write blocking", [from(1, "RW access delete", -2)]],
  ["LMPOP", "write", [counted(1, "RW access delete")]],
  ["BLMPOP", "write blocking", [counted(2, "RW access delete")]],
  ["LMOVE RPOPLPUSH", "write denyoom", MOVES],
  ["BLMOVE BRPOPLPUSH", "write denyoom blocking", MOVES],
];

const STREAMS: readonly Row[] = [
  ["XLEN", "readonly fast @stream", INSPECTS],
  ["XRANGE XREVRANGE", "readonly @stream", READS],
  ["XREAD", "readonly blocking @stream", [{ kind: "half", keyword: "STREAMS", start: 1, flags: "RO access" }]],
  ["XREADGROUP", "write blocking @stream", [{ kind: "half", keyword: "STREAMS", start: 4, flags: "RO access" }]],
  ["XINFO XGROUP", ""],
  ["XGROUP|CREATE:-5 XGROUP|CREATECONSUMER:5", "write denyoom @stream", [at(2, "RW insert")]],
  ["XGROUP|SETID:-5", "write @stream", [at(2, "RW update")]],
  ["XGROUP|DESTROY:4 XGROUP|DELCONSUMER:5", "write @stream", [at(2, "RW delete")]],
  ["XACK", "write fast @stream", UPDATES],
  ["XCLAIM", "write fast @stream", UPDATES, VARIES],
  ["XAUTOCLAIM", "write fast @stream", DELETES, VARIES],
  ["XPENDING", "readonly @stream", READS, VARIES],
  ["XINFO|CONSUMERS:4", "readonly @stream", [at(2, "RO access")], VARIES],
  ["XINFO|GROUPS:3 XINFO|STREAM:-3", "readonly @stream", [at(2, "RO access")]],
  ["XADD", "write denyoom fast @stream", UPDATES, VARIES],
  ["XSETID", "write denyoom fast @stream", UPDATES],
  ["XTRIM", "write @stream", DELETES, VARIES],
  ["XDEL", "write fast @stream", DELETES],
];

const CHANNELS: readonly Row[] = [
  ["PUBLISH", "pubsub loading stale fast"],
  ["SUBSCRIBE UNSUBSCRIBE PSUBSCRIBE PUNSUBSCRIBE", "pubsub noscript loading stale"],
  ["SPUBLISH", "pubsub loading stale fast", [at(1, "not_key")]],
  ["SSUBSCRIBE SUNSUBSCRIBE", "pubsub noscript loading stale", [from(1, "not_key")]],
  ["PUBSUB", ""],
  ["PUBSUB|CHANNELS:-2 PUBSUB|NUMSUB:-2 PUBSUB|NUMPAT:2 PUBSUB|SHARDCHANNELS:-2 PUBSUB|SHARDNUMSUB:-2", "pubsub loading stale"],
];

const SCRIPTS: readonly Row[] = [
  ["EVAL EVALSHA", "noscript stale skip_monitor no_mandatory_keys @scripting", [counted(2, "RW access update")]],
  ["EVAL_RO EVALSHA_RO", "readonly noscript stale skip_monitor no_mandatory_keys @scripting", [counted(2, "RO access")]],
  ["SCRIPT", ""],
  ["SCRIPT|LOAD:3", "noscript stale @scripting", [], policy("all_nodes", "all_succeeded")],
  ["SCRIPT|EXISTS:-3", "noscript @scripting", [], policy("all_shards", "agg_logical_and")],
  ["SCRIPT|FLUSH:-2", "noscript @scripting", [], policy("all_nodes", "all_succeeded")],
  ["SCRIPT|KILL:2", "noscript allow_busy @scripting", [], policy("all_shards", "one_succeeded")],
];

const TRANSACTIONS: readonly Row[] = [
  ["MULTI DISCARD UNWATCH", "noscript loading stale fast allow_busy"],
  ["WATCH", "noscript loading stale fast allow_busy", [from(1, "RO")]],
  ["EXEC", "noscript loading stale skip_slowlog"],
];

const CONNECTIONS: readonly Row[] = [
  ["PING", "fast @connection", [], policy("all_shards", "all_succeeded")],
  ["ECHO SELECT", "loading stale fast @connection"],
  ["AUTH HELLO QUIT", "noscript loading stale fast no_auth allow_busy @connection"],
  ["CLIENT", ""],
  ["CLIENT|ID:2 CLIENT|GETNAME:2", "noscript loading stale @connection"],
  ["CLIENT|SETNAME:3 CLIENT|SETINFO:4", "noscript loading stale @connection", [], policy("all_nodes", "all_succeeded")],
  ["CLIENT|INFO:2", "noscript loading stale @connection", [], VARIES],
  ["CLIENT|LIST:-2", "admin noscript loading stale @connection", [], VARIES],
  ["CLIENT|KILL:-3", "admin noscript loading stale @connection"],
];

const SERVER: readonly Row[] = [
  ["DBSIZE", "readonly fast @keyspace", [], policy("all_shards", "agg_sum")],
  ["FLUSHDB FLUSHALL", "write @keyspace @dangerous", [], policy("all_shards", "all_succeeded")],
  ["TIME", "loading stale fast", [], VARIES],
  ["INFO", "loading stale @dangerous", [], `${VARIES} ${policy("all_shards", "special")}`],
  ["ROLE", "noscript loading stale fast @admin @dangerous"],
  ["COMMAND COMMAND|INFO:-2 COMMAND|DOCS:-2 COMMAND|LIST:-2", "loading stale @connection", [], UNORDERED],
  ["COMMAND|COUNT:2 COMMAND|GETKEYS:-3", "loading stale @connection"],
  ["MEMORY CONFIG SLOWLOG LATENCY", ""],
  ["MEMORY|USAGE:-3", "readonly", [at(2, "RO")]],
  ["CONFIG|GET:-3", "admin noscript loading stale"],
  ["CONFIG|SET:-4 CONFIG|RESETSTAT:2", "admin noscript loading stale", [], policy("all_nodes", "all_succeeded")],
  ["SLOWLOG|GET:-2", "admin loading stale", [], `request_policy:all_nodes ${VARIES}`],
  ["SLOWLOG|LEN:2", "admin loading stale", [], `${policy("all_nodes", "agg_sum")} ${VARIES}`],
  ["SLOWLOG|RESET:2", "admin loading stale", [], policy("all_nodes", "all_succeeded")],
  [
    "LATENCY|HISTOGRAM:-2 LATENCY|HISTORY:3 LATENCY|LATEST:2",
    "admin noscript loading stale",
    [],
    `${VARIES} ${policy("all_nodes", "special")}`,
  ],
  ["LATENCY|RESET:-2", "admin noscript loading stale", [], policy("all_nodes", "agg_sum")],
];

const CLUSTER: readonly Row[] = [
  ["CLUSTER", ""],
  ["CLUSTER|KEYSLOT:3 CLUSTER|MYID:2", "stale"],
  ["CLUSTER|NODES:2 CLUSTER|INFO:2", "stale", [], VARIES],
  ["CLUSTER|SLOTS:2 CLUSTER|SHARDS:2", "loading stale", [], VARIES],
  ["READONLY READWRITE", "loading stale fast @connection"],
  ["ASKING", "fast @connection"],
];

/** Each group has the category that all of its commands share, if there is one. */
const GROUPS: readonly (readonly [group: string, rows: readonly Row[], category?: string])[] = [
  ["string", STRINGS, "@string"],
  ["bitmap", BITS, "@bitmap"],
  ["hyperloglog", HYPERLOGLOGS, "@hyperloglog"],
  ["hash", HASHES, "@hash"],
  ["set", SETS, "@set"],
  ["sorted-set", SORTED_SETS, "@sortedset"],
  ["list", LISTS, "@list"],
  ["transactions", TRANSACTIONS, "@transaction"],
  ["stream", STREAMS],
  ["generic", KEYS],
  ["pubsub", CHANNELS],
  ["scripting", SCRIPTS],
  ["connection", CONNECTIONS],
  ["server", SERVER],
  ["cluster", CLUSTER],
  ["sentinel", [["SENTINEL", "admin"]]],
];

/** By upper-case name, such as `GET` or `CLIENT|ID`. */
export const FACTS: ReadonlyMap<string, Facts> = new Map(
  GROUPS.flatMap(([group, rows, category = ""]) => rows.flatMap((row) => factsIn(row, group, category))),
);

function factsIn([names, flagsAndCategories, keySpecs = [], tips = ""]: Row, group: string, category: string): [string, Facts][] {
  const words = wordsIn(`${flagsAndCategories} ${category}`);
  const flags = words.filter((word) => !word.startsWith("@"));
  const categories = words.filter((word) => word.startsWith("@"));
  return wordsIn(names).map((word) => {
    const [name, arity] = word.split(":");
    return [name!, { group, categories, flags, keySpecs, tips: wordsIn(tips), arity: arity === undefined ? undefined : Number(arity) }];
  });
}

function wordsIn(text: string): string[] {
  return text.split(" ").filter((word) => word !== "");
}
