/** The kinds of data that must survive every way of travel. A new kind is one more row of KINDS. */

/** Strings have one character for each byte. */
export type Words = readonly string[];

export interface Kind {
  /** As HTTP spells it. */
  readonly key: string;
  readonly database?: number;
  /** The reply to TYPE. */
  readonly type: string;
  /** Redis commands, without the key, which follows each command's name. A subcommand is part of the name. */
  readonly writes: readonly Words[];
  /** Commands that read the value, each with its reply in order. */
  readonly reads: readonly (readonly [command: Words, reply: Words])[];
  /** What HTTP shows: JSON or bytes. */
  readonly value: unknown;
  readonly hasTtl?: boolean;
}

export const AGREED_PREFIX = "agreed:";

/** TTLs are compared in whole days, so a slow run does not change them. */
export const DAY_SECONDS = 86_400;
const TTL = String(9 * DAY_SECONDS);

function binaryKey(escaped: string): string {
  return `\u{10FFFF}\uFDD0b${escaped}`;
}

function string(key: string, text: string, value: unknown = text): Kind {
  return { key, type: "string", writes: [["SET", text]], reads: [[["GET"], [text]]], value };
}

function hash(key: string, names: Words): Kind {
  const pairs = names.map((name, at) => [name, `v${at}`] as const);
  const words = pairs.flat();
  return { key, type: "hash", writes: [["HSET", ...words]], reads: [[["HGETALL"], words]], value: Object.fromEntries(pairs) };
}

function set(key: string, names: Words): Kind {
  return { key, type: "set", writes: [["SADD", ...names]], reads: [[["SMEMBERS"], names]], value: names };
}

/** The order by score is the reverse of the order of `names`. */
function zset(key: string, names: Words): Kind {
  const scores = names.toReversed().map((name, at) => [name, at - 0.5] as const);
  const writes = [["ZADD", ...scores.flatMap(([name, score]) => [String(score), name])]];
  const reads = [[["ZRANGE", "0", "-1", "WITHSCORES"], scores.flat().map(String)]] as const;
  return { key, type: "zset", writes, reads, value: Object.fromEntries(scores) };
}

/** One element occurs twice. */
function list(key: string, names: Words): Kind {
  const elements = [...names.toReversed(), names.at(-1)!];
  return { key, type: "list", writes: [["RPUSH", ...elements]], reads: [[["LRANGE", "0", "-1"], elements]], value: elements };
}

/** Each record has one field twice. */
function stream(key: string, names: Words): Kind {
  const records = names.map((name, at) => ({ id: `${at + 1}-${at % 3}`, fields: ["f", name, "f", "again"] }));
  const writes = records.map(({ id, fields }) => ["XADD", id, ...fields]);
  const reads = [[["XRANGE", "-", "+"], records.flatMap(({ id, fields }) => [id, ...fields])]] as const;
  return { key, type: "stream", writes, reads, value: records };
}

/** A stream whose last id is that of a deleted record. With `lengthMax` 0 it is empty, and still exists. */
function trimmedStream(key: string, lengthMax: 0 | 1): Kind {
  const lastId = "18446744073709551615-7";
  const records = lengthMax === 0 ? [] : [{ id: "3-2", fields: ["f", "m", "f", "again"] }];
  return {
    key,
    type: "stream",
    writes: [...stream(key, FEW).writes, ["XADD", lastId, "f", "top"], ["XDEL", lastId], ["XTRIM", "MAXLEN", String(lengthMax)]],
    reads: [
      [["XRANGE", "-", "+"], records.flatMap(({ id, fields }) => [id, ...fields])],
      [["XADD", lastId, "f", "again"], ["ERR The ID specified in XADD is equal or smaller than the target stream top item"]],
    ],
    value: [{ lastId, maxDeletedId: lastId, removed: 4 - lengthMax }, ...records],
  };
}

/** A group that has not read yet. */
function withGroup(kind: Kind): Kind {
  const group = ["name", "g", "consumers", "0", "pending", "0", "last-delivered-id", "0-0", "entries-read", "0", "lag"];
  return {
    ...kind,
    writes: [...kind.writes, ["XGROUP CREATE", "g", "0", "MKSTREAM", "ENTRIESREAD", "0"]],
    reads: [...kind.reads, [["XINFO GROUPS"], [...group, String(kind.writes.length)]]],
    value: [...(kind.value as unknown[]), { group: "g", lastDeliveredId: "0-0", entriesRead: 0 }],
  };
}

/** A consumer has read two of three records. Both are pending, and the first is trimmed. Its own times are shown as 0. */
function streamWithPending(key: string): Kind {
  const { writes, value } = stream(key, FEW);
  const [group, consumer, ids] = ["g", BINARY_AS_TEXT, ["1-0", "2-1"]];
  const claim = ["XCLAIM", "g", BINARY, "0", ...ids, "TIME", "1000", "RETRYCOUNT", "4", "FORCE"];
  return {
    key,
    type: "stream",
    writes: [...writes, ["XGROUP CREATE", "g", "2-1", "ENTRIESREAD", "2"], claim, ["XTRIM", "MAXLEN", "2"]],
    reads: [
      [["XLEN"], ["2"]],
      [
        ["XPENDING", "g"],
        ["2", ...ids, BINARY, "2"],
      ],
      [["XINFO GROUPS"], ["name", "g", "consumers", "1", "pending", "2", "last-delivered-id", "2-1", "entries-read", "2", "lag", "1"]],
    ],
    value: [
      { lastId: "3-2", maxDeletedId: "0-0", removed: 1 },
      ...(value as unknown[]).slice(1),
      { group, lastDeliveredId: "2-1", entriesRead: 2 },
      { group, consumer, seenMs: 0, activeMs: 0 },
      ...ids.map((pending) => ({ group, pending, consumer, deliveredMs: 1_000, deliveries: 4 })),
    ],
  };
}

function withTtl(kind: Kind): Kind {
  return { ...kind, writes: [...kind.writes, ["EXPIRE", TTL]], hasTtl: true };
}

/** The first and the last field expire. */
function withFieldTtls(kind: Kind): Kind {
  const names = Object.keys(kind.value as object);
  const expiring = [names[0]!, names.at(-1)!];
  const ttls = ["HTTL", "FIELDS", "3", ...expiring, names[1]!];
  return {
    ...kind,
    writes: [...kind.writes, ["HEXPIRE", TTL, "FIELDS", "2", ...expiring]],
    reads: [...kind.reads, [ttls, ["9", "9", "-1"]]],
  };
}

function namesOf(count: number, length: number): Words {
  return Array.from({ length: count }, (_, at) => `m${String(at).padStart(5, "0")}`.padEnd(length, "x"));
}

/** Not sorted, because a small hash or set keeps the order of writing. */
const FEW = ["z", "a", "m"];

/** Past the 128 members that keep the order of writing, and the 4 KiB of a watch event. */
const SOME = namesOf(129, 40);

/** Past the pages of 512 rows, the 1,024 entries of a push, the 192 bytes of an inline name, and the 256 KiB of a streamed read. */
const MANY = namesOf(1_100, 250);

/** Past the 1 MiB of a value and of a repair's page, and the 2 MiB of an import's part. */
const WIDE = namesOf(5, 450_000);

const BINARY = "\xff\0\x80";
const BINARY_AS_TEXT = "\uFDD0base64:/wCA";

/** What redis-server stores for the elements a, b and c. */
const HYPERLOGLOG = "HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80\x60\xf3\x80\x50\xb1\x84\x4b\xfb\x80\x42\x5a";

export const KINDS: readonly Kind[] = [
  string("text", "1.10"),
  string("bytes", BINARY, new Uint8Array(Buffer.from(BINARY, "latin1"))),
  {
    ...string("counter", "5", 5),
    writes: [
      ["INCRBY", "7"],
      ["DECRBY", "2"],
    ],
  },
  {
    ...string("bits", "\x80\xff", new Uint8Array([0x80, 0xff])),
    writes: [
      ["SETBIT", "0", "1"],
      ["BITFIELD", "SET", "u8", "#1", "255"],
    ],
  },
  {
    ...string("hyperloglog", HYPERLOGLOG, new Uint8Array(Buffer.from(HYPERLOGLOG, "latin1"))),
    writes: [["PFADD", "a", "b", "c"]],
    reads: [[["PFCOUNT"], ["3"]]],
  },
  { ...string("fraction", "2.5", 2.5), writes: [["INCRBYFLOAT", "2.5"]] },
  ...Object.entries({ hash, set, zset, list, stream }).flatMap(([name, kind]) => [
    kind(`${name}:few`, FEW),
    kind(`${name}:some`, SOME),
    kind(`${name}:many`, MANY),
    withTtl(kind(`${name}:ttl`, FEW)),
  ]),
  // Past the 10,000 members of an import's part.
  list("list:parts", namesOf(10_001, 6)),
  withTtl(list("list:wide", WIDE)),
  zset("zset:wide", WIDE),
  { ...hash("hash:binary", [BINARY]), value: { [BINARY_AS_TEXT]: "v0" } },
  stream("stream:wide", WIDE),
  trimmedStream("stream:trimmed", 1),
  trimmedStream("stream:empty", 0),
  withGroup(stream("stream:group:empty", [])),
  withGroup(stream("stream:group:many", MANY)),
  streamWithPending("stream:pending"),
  { ...withTtl(streamWithPending(binaryKey("stream:pending:\\xff"))), database: 3 },
  { ...stream("stream:binary", [BINARY]), value: [{ id: "1-0", fields: ["f", BINARY_AS_TEXT, "f", "again"] }] },
  withTtl(string("text:ttl", "brief")),
  withTtl({ ...string("counter:ttl", "3", 3), writes: [["INCRBY", "3"]] }),
  withFieldTtls(hash("hash:field-ttl", FEW)),
  withFieldTtls(hash("hash:wide", WIDE)),
  { ...string("elsewhere", "three"), database: 3 },
  { ...withTtl(list("list:elsewhere", FEW)), database: 15 },
  withTtl(string(binaryKey("\\xac\\xed\\x00\\x05t\\x00\\x03foo"), "bar")),
  withFieldTtls(hash(binaryKey("hash:{\\xff}\\x5c/%"), FEW)),
  zset(binaryKey("zset:\\xc3"), SOME),
  stream(binaryKey("stream:\\x80"), FEW),
  { ...withTtl(list(binaryKey("\\xff"), FEW)), database: 3 },
  string(binaryKey(`${AGREED_PREFIX}\\xfe`), "ours"),
  withTtl(string(`${AGREED_PREFIX}text`, "ours")),
  { ...string(`${AGREED_PREFIX}counter`, "4", 4), writes: [["INCRBY", "4"]] },
  hash(`${AGREED_PREFIX}hash`, FEW),
  withTtl(set(`${AGREED_PREFIX}set`, SOME)),
];
