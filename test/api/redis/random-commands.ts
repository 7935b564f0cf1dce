/** Random programs of Redis commands over a few keys, with awkward values. Strings have one character for each byte. */
import * as fc from "fast-check";

export type Words = readonly string[];

export type Step =
  | { readonly kind: "plain" | "script"; readonly commands: readonly Words[] }
  /** `commands[0]` runs between WATCH and MULTI if a key is watched. */
  | { readonly kind: "multi"; readonly commands: readonly Words[]; readonly watch: string | undefined };

const utf8 = (text: string): string => Buffer.from(text).toString("latin1");

export const KEYS = ["a", "b", "h", "s", utf8("{ü} *"), "l", "m", "z", "y", "x"];

const JSON_LIKE = ['{"a": 1}', '{"f":1}', "{abc}", "{", "{}", "[]", "[1,2]", "[", '"quoted"', '"', "null", "true", "__proto__"];
const NUMBERS = ["0", "1", "-1", "7", "10", "-0", "007", "+5", " 1", "1.0", "1.5", "-0.25", ".5", "5.", "1e3", "1E2"];
const BIG_NUMBERS = ["999999999999999", "1000000000000000", "9007199254740991", "9007199254740993", "9223372036854775807", "1e400"];
const TEXTS = ["", "text", "a b", "\r\n", "\0", "\\", "\\u0041", utf8("grüße 😀"), utf8("\ufeffbom"), utf8("\ufffd"), "x".repeat(300)];
const BYTES = ["\xff\xfe", "\xc3", "\xed\xa0\x80"];

const of = (...words: string[]): fc.Arbitrary<string> => fc.constantFrom(...words);
const mostly = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ arbitrary: usual, weight: 6 }, { arbitrary: rare, weight: 1 });

const UINT64_MAX = "18446744073709551615";

const key = of(...KEYS);
const value = fc.oneof(of(...JSON_LIKE), of(...NUMBERS), of(...NUMBERS.slice(0, 5)), of(...TEXTS), of(...BIG_NUMBERS, ...BYTES));
const integer = mostly(of("0", "1", "-1", "2", "5", "-3", "100"), of("", "x", "1.5", "007", "9007199254740991"));

/** What the placeholders in the templates stand for. Keys lean towards one type each, so that most commands get past the type check. */
const PLACEHOLDERS: Readonly<Record<string, fc.Arbitrary<string>>> = {
  key,
  string: mostly(of("a", "b"), key),
  hash: mostly(of("h"), key),
  set: mostly(of("s", KEYS[4]!), key),
  list: mostly(of("l", "l", "m"), key),
  zset: mostly(of("z", "z", "y"), key),
  stream: mostly(of("x", "x", "y"), key),
  id: mostly(
    of("1", "1-1", "2-0", "2-5", "3", "5-1", "9-9", "10-0", "256-0"),
    of("0", "0-1", "x", "1-", "-", `7-${UINT64_MAX}`, `${UINT64_MAX}-${UINT64_MAX}`, "18446744073709551616"),
  ),
  fresh: of("1-*", "2-*", "2-*", "7-*", "16-*", "0-*"),
  edge: mostly(of("-", "+", "2", "(2", "2-1", "(2-1", "7", "(7-0"), of("(-", "(0-0", "x", `(${UINT64_MAX}-${UINT64_MAX}`)),
  group: mostly(of("g"), of("h", "\xff", "", "x".repeat(300))),
  consumer: mostly(of("ann", "bob"), of("1", "\xff", "", "x".repeat(300))),
  known: mostly(of("1-0", "1-1", "2-0", "2-1", "2-2", "7-0"), of("0", "x", "16")),
  // Idle times are 0 or hours, so that no result depends on how fast a program runs.
  idle: mostly(of("0", "0", "3600000"), of("-1", "x")),
  item: mostly(of("f", "g", "1", "2"), value),
  // Sums and products of these are exact, so Redis 7.0 prints them as later versions do.
  score: mostly(of("0", "1", "1", "2", "-3", "1.5", "-0.25", "1e2"), of("inf", "-inf", "+inf", "nan", "x", "", " 1", "1e400")),
  weight: mostly(of("1", "2", "0.5", "3"), of("x", "nan")),
  bound: mostly(of("-inf", "+inf", "0", "1", "(1", "2", "(2", "1.5", "(-3"), of("x", "[1", "nan")),
  index: mostly(of("0", "0", "1", "2", "-1", "-1", "-2", "5", "-7"), of("x", "9223372036854775807")),
  some: mostly(of("1", "2", "3", "100"), of("0", "-1", "x")),
  end: mostly(of("LEFT", "RIGHT"), of("MIN")),
  extreme: mostly(of("MIN", "MAX"), of("LEFT")),
  side: of("BEFORE", "AFTER"),
  aggregate: of("SUM", "MIN", "MAX"),
  database: of("0", "0", "1", "15"),
  value,
  field: mostly(of("f", "g", "1"), value),
  element: fc.oneof(of("f", "1"), value),
  integer,
  offset: of("0", "1", "3", "20", "-1", "x"),
  float: mostly(of("1", "0.5", "-0.25", "1e2", ".5", "0"), of("", "x", "inf", "nan", "+2", "1.")),
  // At least the size of any collection, so that the choice is not random.
  all: of("1000", "1000", "0", "x"),
  time: mostly(of("<1>", "<2>", "<3>"), of("0", "-1", "x")),
  date: mostly(of("<40>", "<41>"), of("0", "1", "-1", "x")),
  // After SET with a past date, DBSIZE in Redis depends on when its sweep runs.
  future: mostly(of("<40>", "<41>"), of("0", "-1", "x")),
  when: of("NX", "XX", "GT", "LT"),
  if: of("NX", "XX"),
  bit: mostly(of("0", "1", "1"), of("2", "-1", "x")),
  position: mostly(of("0", "1", "7", "8", "13", "100"), of("#1", "#2", "-1", "x", "4294967296")),
  unit: mostly(of("BIT", "BYTE"), of("x")),
  operator: mostly(of("AND", "OR", "XOR"), of("NOT", "x")),
  encoding: mostly(of("u1", "u4", "i5", "u8", "i8", "u16", "u63", "i63", "i64"), of("u64", "i0", "x")),
  // Near -2^63, Redis saturates at the wrong end.
  wide: mostly(of("1", "-1", "7", "-8", "255", "-129", "9007199254740993", "9223372036854775807", "-4611686018427387904"), of("x")),
  overflow: mostly(of("WRAP", "SAT", "FAIL"), of("x")),
  sketch: mostly(of("p", "q"), key),
  pattern: of("*", "?", "[a-f]", "[^a]*", "{*", "\\*", "f*"),
};

// Scans get a COUNT, because the pages of Redis are unspecified. It pages even a small sorted set once SORT has read it.
const TEMPLATES = `
  GET string; SET string value; SET key value; SET string value if; SET string value GET; SET string value if GET; SET string value KEEPTTL
  SET string value EX time; SET string value if EX time GET; SET string value EXAT future; SET string value NX XX; SET string value NX NX
  SETEX string time value; SETNX key value; GETSET string value; GETDEL string; GETEX string; GETEX string EX time; GETEX string PERSIST
  GETEX string EXAT date; MGET string string; MSET string value string value; MSETNX key value key value; MSET key value key
  STRLEN string; GETRANGE string integer integer; SETRANGE string offset value; APPEND string value
  INCR string; DECR string; INCRBY string integer; DECRBY string integer; INCRBYFLOAT string float
  DEL key; DEL key key; UNLINK key; EXISTS key key; TOUCH key; TYPE key; COPY key key; COPY key key REPLACE; COPY key key REPLACE DB 0
  RENAME key key; RENAMENX key key; KEYS pattern; DBSIZE
  EXPIRE key time; EXPIRE key time when; EXPIRE key time when when; EXPIREAT key date; TTL key; EXPIRETIME key; PERSIST key
  HSET hash field value; HSET hash field value field value; HSET hash field value field; HMSET hash field value; HSETNX hash field value
  HGET hash field; HMGET hash field field; HGETALL hash; HKEYS hash; HVALS hash; HLEN hash; HEXISTS hash field; HSTRLEN hash field
  HDEL hash field; HDEL hash f g 1; HINCRBY hash field integer; HINCRBYFLOAT hash field float; HRANDFIELD hash all
  HSCAN hash 0 MATCH pattern COUNT 1000
  SADD set element; SADD set element element element; SREM set element element; SPOP set all; SPOP set -1; SRANDMEMBER set all; SMEMBERS set
  SCARD set; SISMEMBER set element; SMISMEMBER set element element; SUNION set set; SINTER set set; SDIFF set set; SMOVE set set element
  SUNIONSTORE key set set; SINTERSTORE key set set; SDIFFSTORE key set set; SINTERCARD 2 set set; SINTERCARD 1 set LIMIT integer
  SSCAN set 0 COUNT 1000
  GET; NONSENSE key`;

/** Agreed keys hold no lists or sorted sets. Ranges by name are left out, because Redis defines them only if all scores are equal. */
const ORDERED_TEMPLATES = `
  LPUSH list item; RPUSH list item item item; RPUSH list f g f 1 g; LPUSH list item item; LPUSHX list item; RPUSHX list item item; LLEN list
  LPOP list; RPOP list; LPOP list some; RPOP list some; LRANGE list index index; LINDEX list index; LSET list index item
  LINSERT list side item item; LREM list index item; LTRIM list index index; LPOS list item; LPOS list item RANK index COUNT some
  LPOS list item COUNT 0 MAXLEN some; LMOVE list list end end; RPOPLPUSH list list; LMPOP 2 list list end; LMPOP 1 list end COUNT some
  BLPOP list list 0.001; BRPOP list 0.001; BLMOVE list list end end 0.001; BRPOPLPUSH list list 0.001; BLMPOP 0.001 2 list list end COUNT some
  SORT list ALPHA; SORT zset ALPHA DESC LIMIT index some; SORT list ALPHA GET # GET * STORE list
  ZADD zset score item; ZADD zset score item score item score item; ZADD zset 1 f 2 g 1 1 0 2; ZADD zset when score item; ZADD zset when when CH score item score item
  ZADD zset INCR score item; ZADD zset when INCR score item; ZADD zset score; ZINCRBY zset score item; ZREM zset item item; ZCARD zset
  ZSCORE zset item; ZMSCORE zset item item; ZRANK zset item; ZREVRANK zset item; ZCOUNT zset bound bound; ZRANDMEMBER zset all
  ZRANGE zset index index; ZRANGE zset index index REV WITHSCORES; ZRANGE zset bound bound BYSCORE LIMIT index index WITHSCORES
  ZRANGE zset bound bound BYSCORE REV; ZREVRANGE zset index index WITHSCORES; ZRANGEBYSCORE zset bound bound WITHSCORES
  ZREVRANGEBYSCORE zset bound bound LIMIT index some; ZRANGESTORE zset zset index index; ZRANGESTORE key zset bound bound BYSCORE LIMIT 0 some
  ZREMRANGEBYRANK zset index index; ZREMRANGEBYSCORE zset bound bound; ZPOPMIN zset; ZPOPMAX zset some; ZMPOP 2 zset zset extreme COUNT some
  BZPOPMIN zset zset 0.001; BZPOPMAX zset 0.001; BZMPOP 0.001 1 zset extreme; ZSCAN zset 0 MATCH pattern COUNT 1000
  ZUNION 2 zset zset WITHSCORES; ZUNION 2 zset set WEIGHTS weight weight AGGREGATE aggregate WITHSCORES; ZINTER 2 zset zset AGGREGATE aggregate WITHSCORES
  ZDIFF 2 zset zset WITHSCORES; ZUNIONSTORE zset 2 zset set; ZINTERSTORE key 2 zset zset WEIGHTS weight weight; ZDIFFSTORE zset 2 zset zset
  ZINTERCARD 2 zset zset LIMIT some; ZUNION some zset zset`;

/** The id `*` depends on the clock, and trimming with `~` on Redis's memory layout. */
const STREAM_TEMPLATES = `
  XADD stream id field value; XADD stream fresh field value; XADD stream fresh f 1 f 2; XADD stream fresh field value field; XLEN stream
  XADD stream MAXLEN some fresh field value; XADD stream MINID = id fresh f 1; XADD stream NOMKSTREAM MAXLEN = some id f 1
  XADD stream MAXLEN 1 LIMIT 1 fresh f 1; XTRIM stream MAXLEN some; XTRIM stream MINID id; XTRIM stream MAXLEN 1 MINID 1; XTRIM stream LIMIT 1
  XDEL stream id; XDEL stream 2-0 1-0 2-1 2-0; XSETID stream 16-3; XSETID stream 20 ENTRIESADDED some MAXDELETEDID id
  XRANGE stream - +; XRANGE stream edge edge; XRANGE stream edge + COUNT some; XREVRANGE stream edge edge; XREVRANGE stream + edge COUNT some
  XREAD STREAMS stream id; XREAD COUNT some STREAMS x y 0 id; XREAD STREAMS stream $; XREAD STREAMS x y 0; XINFO STREAM stream
  XINFO STREAM stream FULL COUNT some; TYPE stream; EXISTS stream; COPY stream stream REPLACE; RENAME stream stream; DEL stream; EXPIRE stream time`;

const GROUP_SETUP: Step = {
  kind: "plain",
  commands: ["XADD x 1-0 f 1", "XADD x 1-1 f 2", "XADD x 2-0 f 3", "XGROUP CREATE x g 0"].map((line) => line.split(" ")),
};

const GROUP_TEMPLATES = `
  XADD stream fresh f 1; XADD x 2-* f 1; XADD x 7-* f 1; XDEL stream known; XTRIM stream MAXLEN some; XLEN stream; XRANGE stream - +
  XGROUP CREATE stream group id; XGROUP CREATE stream group $ MKSTREAM; XGROUP CREATE stream group 0 MKSTREAM ENTRIESREAD some
  XGROUP SETID stream group known; XGROUP SETID stream group $ ENTRIESREAD some; XGROUP SETID stream group -; XGROUP DESTROY stream group
  XGROUP CREATECONSUMER stream group consumer; XGROUP DELCONSUMER stream group consumer; XGROUP SETID stream group 0 MKSTREAM
  XREADGROUP GROUP group consumer STREAMS stream >; XREADGROUP GROUP g consumer COUNT 1 STREAMS x >; XREADGROUP GROUP g consumer COUNT 2 STREAMS x >
  XREADGROUP GROUP group consumer NOACK COUNT some STREAMS stream >; XREADGROUP GROUP group consumer COUNT some STREAMS stream known
  XREADGROUP GROUP g consumer STREAMS x 0; XREADGROUP GROUP group consumer COUNT 1 STREAMS x stream > 0; XREADGROUP GROUP g ann STREAMS x $
  XACK stream group known; XACK x g known known known; XPENDING stream group; XPENDING stream group edge edge some
  XPENDING x g - + some consumer; XPENDING stream group IDLE idle - + 10; XPENDING x g - +
  XCLAIM stream group consumer idle known known; XCLAIM x g consumer 0 known known FORCE; XCLAIM x g consumer idle known JUSTID
  XCLAIM x g consumer 0 known IDLE 7200000 RETRYCOUNT some; XCLAIM x g consumer 0 known TIME 1000 FORCE JUSTID LASTID known; XCLAIM x g ann 0 1 x
  XAUTOCLAIM stream group consumer idle edge; XAUTOCLAIM x g consumer idle 0 COUNT some; XAUTOCLAIM x g consumer 0 known COUNT 1 JUSTID
  XINFO GROUPS stream; XINFO GROUPS x; XINFO CONSUMERS stream group; XINFO STREAM stream; XINFO STREAM stream FULL COUNT some`;

const BINARY_TEMPLATES = `
  SET string value; SET string value EX time; SADD set element; DEL string; TTL string; INCR string; GET string
  SETBIT string position bit; GETBIT string position; BITCOUNT string; BITCOUNT string index index; BITCOUNT string index index unit
  BITCOUNT string index; BITPOS string bit; BITPOS string bit index; BITPOS string bit index index; BITPOS string bit index index unit
  BITOP operator string string string; BITOP operator key string; BITOP NOT string string; BITFIELD string; BITFIELD string GET encoding
  BITFIELD string GET encoding position; BITFIELD string SET encoding position wide GET encoding position
  BITFIELD string OVERFLOW overflow INCRBY encoding position wide INCRBY encoding position wide
  BITFIELD string OVERFLOW overflow SET encoding position wide; BITFIELD_RO string GET encoding position; BITFIELD_RO string SET u8 0 1
  PFADD p; PFADD p element element; PFADD q value value; PFCOUNT sketch; PFCOUNT sketch sketch; PFMERGE p sketch sketch; EXPIRE p time; TTL p`;

const DATABASE_TEMPLATES =
  "SELECT database; SELECT database; SELECT database; MOVE key database; COPY key key DB database REPLACE; FLUSHDB";

const isBlocking = (name: string): boolean => /^B[LRZ]/.test(name);

const listOf = (one: fc.Arbitrary<Words>): fc.Arbitrary<Words[]> => fc.array(one, { minLength: 1, maxLength: 8 });

function programsOf(...templates: readonly string[]): fc.Arbitrary<readonly Step[]> {
  const command: fc.Arbitrary<Words> = fc.oneof(
    ...templates
      .flatMap((text) => text.trim().split(/[;\n]\s*/))
      .map((template) => fc.tuple(...template.split(" ").map((word) => PLACEHOLDERS[word] ?? fc.constant(word)))),
  );
  // These are rejected in transactions, which would end the comparison early.
  const commands = listOf(command.filter(([name]) => !["DBSIZE", "FLUSHDB"].includes(name!)));
  // Blocking commands run only in MULTI. Redis checks its timeouts only ten times a second, and 7.0 refuses them in scripts.
  const plain = listOf(command.filter(([name]) => !isBlocking(name!)));
  // Redis 7.0 also fails to tell watchers of XSETID.
  const isAwaited = (step: Step): boolean =>
    step.kind === "multi" && step.watch !== undefined && /^(?:B[LRZ]|XSETID)/.test(step.commands[0]![0]!);
  const step: fc.Arbitrary<Step> = fc.oneof(
    fc.record({ kind: fc.constant("plain" as const), commands: plain }),
    fc.record({ kind: fc.constant("script" as const), commands: commands.map((all) => all.filter(([name]) => !isBlocking(name!))) }),
    fc.record({ kind: fc.constant("multi" as const), commands, watch: fc.option(key, { nil: undefined, freq: 2 }) }),
  );
  return fc
    .array(
      step.filter((one) => !isAwaited(one)),
      { minLength: 1, maxLength: 12, size: "max" },
    )
    .map(withDistinctTimes);
}

/** Bits and HyperLogLogs. */
export const anyBinaryProgram = programsOf(BINARY_TEMPLATES);

/** Strings, hashes and sets in one database. */
export const anyProgram = programsOf(TEMPLATES);

/** Mostly lists and sorted sets, and sometimes all commands, in several databases. */
export const anyOrderedProgram = fc.oneof(
  programsOf(ORDERED_TEMPLATES, "DEL key; EXPIRE key time; RENAME key key; SADD set element element"),
  programsOf(ORDERED_TEMPLATES, TEMPLATES, DATABASE_TEMPLATES, DATABASE_TEMPLATES),
);

export const anyStreamProgram = fc.oneof(
  programsOf(STREAM_TEMPLATES),
  programsOf(STREAM_TEMPLATES, "SET string value; GET key; SELECT database; MOVE stream database"),
);

/** Redis 7.2 creates a consumer at its first attempt, and 7.0 only at its first success. So it is created beforehand. */
function withConsumer(words: Words): Words[] {
  const [name, ...args] = words;
  if (name!.endsWith("CLAIM")) return [["XGROUP", "CREATECONSUMER", ...args.slice(0, 3)], words];
  const keys = name === "XREADGROUP" ? args.slice(args.indexOf("STREAMS") + 1) : [];
  return [...keys.slice(0, keys.length / 2).map((one) => ["XGROUP", "CREATECONSUMER", one, args[1]!, args[2]!]), words];
}

export const anyGroupProgram = fc
  .oneof(programsOf(GROUP_TEMPLATES), programsOf(GROUP_TEMPLATES, "COPY x y REPLACE; RENAME y x; DEL stream; MOVE y database; EXISTS y"))
  .map((steps) => [
    GROUP_SETUP,
    ...steps.map((step): Step => ({
      ...step,
      commands: step.commands.flatMap(withConsumer),
      ...("watch" in step && { watch: undefined }),
    })),
  ]);

/** Any two times of a program are at least this many seconds apart, so that no result depends on how fast it runs. */
export const TIME_STEP_S = 10_000;

function withDistinctTimes(steps: readonly Step[]): Step[] {
  let count = 0;
  const distinct = (word: string): string => word.replace(/^<(\d+)>$/, (_, n: string) => String(Number(n) * 1e8 + ++count * TIME_STEP_S));
  return steps.map((one) => ({ ...one, commands: one.commands.map((words) => words.map(distinct)) }));
}
