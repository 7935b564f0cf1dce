/** One use of each command whose cost must not grow with the size of its key, or with the number of keys. */

/** `@` stands for the middle of a collection, and `#` for a number that is new in each round. */
export const SAMPLES: readonly string[] = [
  "SET a 1; GET a; SETEX a 999 1; PSETEX a 999000 1; SETNX a 1; GETSET a 1; GETEX a; STRLEN a; APPEND a 1; SETRANGE a 0 1; INCR a; DECR a",
  "INCRBY a 2; DECRBY a 2; INCRBYFLOAT a 1; RENAME a b; RENAMENX b a; GETDEL a; SET m# 1; MOVE m# 2; SET a 1; UNLINK a; TIME",
  "SETBIT bits 9 1; GETBIT bits 9; BITFIELD bits GET u8 0; BITFIELD_RO bits GET u8 0; PFADD log #; PFCOUNT log",
  "TYPE z; EXPIRE z 9999; PEXPIRE l 9999000; EXPIREAT s 9999999999; PEXPIREAT h 9999999999000; TTL z; PTTL l; EXPIRETIME s; PEXPIRETIME h",
  "PERSIST z; PERSIST l; PERSIST s; PERSIST h; EXISTS z; DBSIZE; RANDOMKEY; SCAN 0; KEYS {k}*; SELECT 1; DBSIZE; RANDOMKEY; SCAN 0; SELECT 0",
  "HSET h n# 1; HSETNX h n# 1; HINCRBY h n# 1; HINCRBYFLOAT h n# 1; HGET h m@; HLEN h; HEXISTS h m@; HSTRLEN h m@; HDEL h n#; HSCAN h 0",
  "HRANDFIELD h; SADD s n#; SCARD s; SISMEMBER s m@; SMOVE s other n#; SREM s n#; SSCAN s 0; SRANDMEMBER s; SPOP s",
  "ZADD z @ n#; ZINCRBY z 1 n#; ZCARD z; ZSCORE z m@; ZRANK z m@; ZREVRANK z m@; ZCOUNT z @ +inf; ZLEXCOUNT z [m2 +; ZREM z n#; ZSCAN z 0",
  "ZRANGE z @ @ WITHSCORES; ZREVRANGE z @ @; ZRANGEBYSCORE z 0 +inf LIMIT @ 10; ZREVRANGEBYSCORE z +inf 1 LIMIT @ 10; ZRANDMEMBER z",
  "ZRANGEBYLEX z - + LIMIT @ 10; ZREVRANGEBYLEX z + [m LIMIT @ 10; ZRANGESTORE y z @ @; ZREMRANGEBYRANK z @ @; ZADD z -1 n#",
  "ZREMRANGEBYSCORE z -1 -1; ZADD z @ n#; ZREMRANGEBYLEX z [n# [n#; ZPOPMIN z; ZPOPMAX z; BZPOPMIN z 0; BZPOPMAX z 0; ZMPOP 1 z MIN",
  "BZMPOP 0 1 z MAX; LPUSH l 1; LPUSHX l 1; RPUSH l 1; RPUSHX l 1; LLEN l; LINDEX l @; LSET l @ 1; LRANGE l @ @; LRANGE l 0 9; LPOP l; RPOP l",
  "LMOVE l l LEFT RIGHT; BLMOVE l l LEFT RIGHT 0; RPOPLPUSH l l; BRPOPLPUSH l l 0; BLPOP l 0; BRPOP l 0; LTRIM l 1 -1",
  "XADD x MAXLEN 9999 2-# f 1; XLEN x; XSETID x 2-#; XDEL x 2-#; XRANGE x 1-@ + COUNT 10; XREVRANGE x + - COUNT 10; XREAD COUNT 10 STREAMS x 1-@",
  "XREADGROUP GROUP g c COUNT 1 STREAMS x >; XPENDING x g; XCLAIM x g d 0 1-#; XAUTOCLAIM x g d 0 1-@ COUNT 1; XACK x g 1-#",
  "MULTI; ZINCRBY z 1 m@; ZREVRANK z m@; ZREVRANGE z @ @; LPUSH l 1; LINDEX l @; EXEC",
].flatMap((line) => line.split("; "));

export const HTTP_SAMPLES: readonly string[] = [
  "/status",
  "/store/hash",
  "/v1/count",
  "/v1/count?db=all",
  "/v1/count?prefix=key",
  "/v1/kv?limit=10&prefix=key",
  "/v1/kv?limit=10&start=key@",
  "/v1/conflicts?limit=10",
  ...["h", "s", "z", "l", "x"].map((key) => `/v1/collections/${key}?limit=10`),
];
