/** Random programs of Redis commands over a few keys, with awkward values. Strings have one character for each byte. */
import fc from "fast-check";

export type Words = readonly string[];

export type Step =
  | { readonly kind: "plain" | "script"; readonly commands: readonly Words[] }
  /** `commands[0]` runs between WATCH and MULTI if a key is watched. */
  | { readonly kind: "multi"; readonly commands: readonly Words[]; readonly watch: string | undefined };

const utf8 = (text: string): string => Buffer.from(text).toString("latin1");

export const KEYS = ["a", "b", "h", "s", utf8("{ü} *")];

const JSON_LIKE = ['{"a": 1}', '{"f":1}', "{abc}", "{", "{}", "[]", "[1,2]", "[", '"quoted"', '"', "null", "true", "__proto__"];
const NUMBERS = ["0", "1", "-1", "7", "10", "-0", "007", "+5", " 1", "1.0", "1.5", "-0.25", ".5", "5.", "1e3", "1E2"];
const BIG_NUMBERS = ["999999999999999", "1000000000000000", "9007199254740991", "9007199254740993", "9223372036854775807", "1e400"];
const TEXTS = ["", "text", "a b", "\r\n", "\0", "\\", "\\u0041", utf8("grüße 😀"), utf8("\ufeffbom"), utf8("\ufffd"), "x".repeat(300)];
const BYTES = ["\xff\xfe", "\xc3", "\xed\xa0\x80"];

const of = (...words: string[]): fc.Arbitrary<string> => fc.constantFrom(...words);
const mostly = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ arbitrary: usual, weight: 6 }, { arbitrary: rare, weight: 1 });

const key = of(...KEYS);
const value = fc.oneof(of(...JSON_LIKE), of(...NUMBERS), of(...NUMBERS.slice(0, 5)), of(...TEXTS), of(...BIG_NUMBERS, ...BYTES));
const integer = mostly(of("0", "1", "-1", "2", "5", "-3", "100"), of("", "x", "1.5", "007", "9007199254740991"));

/** What the placeholders in the templates stand for. Keys lean towards one type each, so that most commands get past the type check. */
const PLACEHOLDERS: Readonly<Record<string, fc.Arbitrary<string>>> = {
  key,
  string: mostly(of("a", "b"), key),
  hash: mostly(of("h"), key),
  set: mostly(of("s", KEYS[4]!), key),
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
  pattern: of("*", "?", "[a-f]", "[^a]*", "{*", "\\*", "f*"),
};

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
  HDEL hash field; HDEL hash f g 1; HINCRBY hash field integer; HINCRBYFLOAT hash field float; HRANDFIELD hash all; HSCAN hash 0 MATCH pattern
  SADD set element; SADD set element element element; SREM set element element; SPOP set all; SPOP set -1; SRANDMEMBER set all; SMEMBERS set
  SCARD set; SISMEMBER set element; SMISMEMBER set element element; SUNION set set; SINTER set set; SDIFF set set; SMOVE set set element
  SUNIONSTORE key set set; SINTERSTORE key set set; SDIFFSTORE key set set; SINTERCARD 2 set set; SINTERCARD 1 set LIMIT integer; SSCAN set 0
  GET; NONSENSE key`;

const command: fc.Arbitrary<Words> = fc.oneof(
  ...TEMPLATES.trim()
    .split(/[;\n]\s*/)
    .map((template) => fc.tuple(...template.split(" ").map((word) => PLACEHOLDERS[word] ?? fc.constant(word)))),
);

const listOf = (one: fc.Arbitrary<Words>): fc.Arbitrary<Words[]> => fc.array(one, { minLength: 1, maxLength: 8 });

/** Range reads are rejected in transactions, which would end the comparison early. */
const commands = listOf(command.filter(([name]) => name !== "KEYS" && name !== "DBSIZE"));

const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constant("plain" as const), commands: listOf(command) }),
  fc.record({ kind: fc.constant("script" as const), commands }),
  fc.record({ kind: fc.constant("multi" as const), commands, watch: fc.option(key, { nil: undefined, freq: 2 }) }),
);

export const anyProgram: fc.Arbitrary<readonly Step[]> = fc
  .array(step, { minLength: 1, maxLength: 12, size: "max" })
  .map(withDistinctTimes);

/** Any two times of a program are at least this many seconds apart, so that no result depends on how fast it runs. */
export const TIME_STEP_S = 10_000;

function withDistinctTimes(steps: readonly Step[]): Step[] {
  let count = 0;
  const distinct = (word: string): string => word.replace(/^<(\d+)>$/, (_, n: string) => String(Number(n) * 1e8 + ++count * TIME_STEP_S));
  return steps.map((one) => ({ ...one, commands: one.commands.map((words) => words.map(distinct)) }));
}
