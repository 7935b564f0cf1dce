/** The textbook uses of Redis, and the data that they work on. */
export type Words = readonly (string | number)[];

export interface Pattern {
  readonly name: string;
  /** The commands of one request, which are sent together. `size`: the members of the large collections. */
  readonly request: (size: number) => Words[];
  /** A change to the large key that it reads. Such a pattern runs at each size: at rest, and with this write before each read. */
  readonly write?: (size: number) => Words[];
}

const below = (limit: number): number => Math.floor(Math.random() * limit);
const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));

const KEYS = 1_000;
/** There are too many profiles for one of them to be read again soon. */
const PROFILES = 10_000;
/** As many bitmaps and HyperLogLogs as a week has days. */
const BITMAPS = 7;
const SCORES = 1_000_000;
const [SHORT, PAGE, LARGE] = [80, 4_000, 100_000].map((bytes) => "v".repeat(bytes)) as [string, string, string];

const fields = (): Words => times(10, (n) => [`field${n}`, `value-${below(1e9)}`]).flat();
const player = (size: number): string => `player${below(size)}`;
const newScore = (size: number): Words[] => [["zincrby", "board", 1 + below(1_000), player(size)]];
const rotation = (): Words[] => [
  ["lpush", "log", SHORT],
  ["rpop", "log"],
];
const newBit = (day: number): Words => ["setbit", `seen:${day}`, below(1e6), 1];
const bitReadBack = (day: number): Words[] => [newBit(day), ["getbit", `seen:${day}`, below(1e6)]];

function pageAt(rank: number): Words[] {
  return [["zrevrange", "board", rank, rank + 9, "withscores"]];
}

function slidingWindow(): Words[] {
  const key = `window:${below(KEYS)}`;
  const now = Date.now();
  return [["multi"], ["zadd", key, now, `${now}-${below(1e9)}`], ["zremrangebyrank", key, 0, -11], ["zcard", key], ["exec"]];
}

function recentHit(n: number): Words[] {
  const now = Date.now();
  return [
    ["zadd", `hits:${n}`, now, `${now}-${below(1e9)}`],
    ["zremrangebyscore", `hits:${n}`, 0, now - 1_000],
  ];
}

/** A pipeline that mixes two commands. */
function tenTimes(round: (key: number) => Words[]): Words[] {
  return times(10, () => round(below(KEYS))).flat();
}

function feed(): Words[] {
  const key = `feed:${below(100)}`;
  return [
    ["lpush", key, SHORT],
    ["ltrim", key, 0, 99],
    ["lrange", key, 0, 19],
  ];
}

export const PATTERNS: readonly Pattern[] = [
  { name: "GET", request: () => [["get", `short:${below(KEYS)}`]] },
  { name: "GET of 100 kB", request: () => [["get", `large:${below(100)}`]] },
  { name: "HGETALL of ten fields, read again", request: () => [["hgetall", `profile:${below(100)}`]] },
  { name: "HGETALL of ten fields, any of 10,000", request: () => [["hgetall", `profile:${below(PROFILES)}`]] },
  { name: "SMEMBERS of 850", request: () => [["smembers", "tags:0"]] },
  { name: "SINTER of two such sets", request: () => [["sinter", "tags:0", "tags:1"]] },
  { name: "XREVRANGE, 100 of 5,000", request: () => [["xrevrange", "events", "+", "-", "count", 100]] },
  { name: "BITCOUNT of 125 kB", request: () => [["bitcount", `seen:${below(BITMAPS)}`]] },
  { name: "GETBIT of 125 kB", request: () => [["getbit", `seen:${below(BITMAPS)}`, below(1e6)]] },
  { name: "PFCOUNT", request: () => [["pfcount", `visitors:${below(BITMAPS)}`]] },
  { name: "LRANGE of the first 100", request: () => [["lrange", "log", 0, 99]], write: rotation },
  { name: "LINDEX, at random", request: (size) => [["lindex", "log", below(size)]], write: rotation },
  { name: "the top ten, with scores", request: () => pageAt(0), write: newScore },
  { name: "ZREVRANK", request: (size) => [["zrevrank", "board", player(size)]], write: newScore },
  { name: "ZCOUNT", request: () => [["zcount", "board", below(SCORES), "+inf"]], write: newScore },
  { name: "ten members at a random rank", request: (size) => pageAt(below(size)), write: newScore },
  { name: "SET", request: () => [["set", `short:${below(KEYS)}`, SHORT]] },
  { name: "SET and DBSIZE", request: () => [["set", `short:${below(KEYS)}`, SHORT], ["dbsize"]] },
  {
    name: "SET and SCAN",
    request: () => [
      ["set", `short:${below(KEYS)}`, SHORT],
      ["scan", 0, "match", "short:*"],
    ],
  },
  { name: "SET and RANDOMKEY", request: () => [["set", `short:${below(KEYS)}`, SHORT], ["randomkey"]] },
  {
    name: "SPOP and SADD, among 100,000",
    request: () => [
      ["spop", "pool"],
      ["sadd", "pool", `ticket${below(1e12)}`],
    ],
  },
  { name: "SET of 100 kB", request: () => [["set", `large:${below(100)}`, LARGE]] },
  { name: "APPEND to 100 kB", request: () => [["append", `large:${below(100)}`, "0123456789"]] },
  { name: "SETBIT of 125 kB", request: () => [newBit(below(BITMAPS))] },
  { name: "SETBIT and GETBIT", request: () => bitReadBack(below(BITMAPS)) },
  { name: "PFADD", request: () => [["pfadd", `visitors:${below(BITMAPS)}`, `user${below(1e9)}`]] },
  { name: "HSET of ten fields", request: () => [["hset", `profile:${below(PROFILES)}`, ...fields()]] },
  { name: "HINCRBY", request: () => [["hincrby", `views:${below(KEYS)}`, `page${below(10)}`, 1]] },
  { name: "XADD", request: () => [["xadd", `clicks:${below(100)}`, "*", "page", SHORT]] },
  { name: "SET of 4 kB with a TTL", request: () => [["set", `page:${below(KEYS)}`, PAGE, "ex", 86_400]] },
  { name: "EXPIRE of a 4 kB string", request: () => [["expire", `page:${below(KEYS)}`, 86_400]] },
  { name: "a feed: LPUSH, LTRIM to 100, LRANGE of 20", request: feed },
  { name: "a sliding window of ten, in MULTI", request: slidingWindow },
  {
    name: "ten times HINCRBY and EXPIRE",
    request: () =>
      tenTimes((n) => [
        ["hincrby", `word:${n}`, "spam", 1],
        ["expire", `word:${n}`, 3_600],
      ]),
  },
  {
    name: "ten times INCR and EXPIRE",
    request: () =>
      tenTimes((n) => [
        ["incr", `rate:${n}`],
        ["expire", `rate:${n}`, 3_600],
      ]),
  },
  {
    name: "ten times SET and SADD",
    request: () =>
      tenTimes((n) => [
        ["set", `short:${n}`, SHORT],
        ["sadd", "index", n],
      ]),
  },
  {
    name: "ten times LPUSH and LTRIM",
    request: () =>
      tenTimes((n) => [
        ["lpush", `recent:${n}`, SHORT],
        ["ltrim", `recent:${n}`, 0, 4],
      ]),
  },
  { name: "ten times ZADD and ZREMRANGEBYSCORE", request: () => tenTimes(recentHit) },
];

/** The commands that write the small keys. */
export function* smallKeys(): Generator<Words> {
  for (let n = 0; n < KEYS; n++) yield* [["set", `short:${n}`, SHORT] as const, ["set", `page:${n}`, PAGE] as const];
  for (let n = 0; n < 100; n++) yield* [["set", `large:${n}`, LARGE] as const, ["rpush", `feed:${n}`, ...times(100, () => SHORT)] as const];
  for (let n = 0; n < PROFILES; n++) yield ["hset", `profile:${n}`, ...fields()];
  for (const set of [0, 1]) yield ["sadd", `tags:${set}`, ...times(850, (n) => `tag${n + 425 * set}`)];
  for (let n = 0; n < 100; n++) yield ["sadd", "pool", ...times(1_000, () => `ticket${below(1e12)}`)];
  for (let n = 0; n < BITMAPS; n++) {
    yield ["bitfield", `seen:${n}`, ...times(2_000, (at) => ["set", "u8", at === 0 ? 1e6 - 8 : below(1e6 - 8), 255]).flat()];
    yield ["pfadd", `visitors:${n}`, ...times(20_000, () => `user${below(1e9)}`)];
  }
  for (let n = 0; n < 5_000; n++) yield ["xadd", "events", "*", "user", `user${n}`, "action", "click"];
}

/** The commands that grow the two large collections. */
export function* growth(from: number, to: number): Generator<Words> {
  for (let first = from; first < to; first += 1_000) {
    const count = Math.min(1_000, to - first);
    yield ["zadd", "board", ...times(count, (n) => [below(SCORES), `player${first + n}`]).flat()];
    yield ["rpush", "log", ...times(count, () => SHORT)];
  }
}
