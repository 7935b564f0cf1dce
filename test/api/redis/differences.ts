/**
 * The test's side of "What differs from Redis" in examples/manual/redis-differences.md: one entry for each row, by its name. The differential test accepts a mismatch only
 * if an entry explains it, and checks that each example still differs.
 */
import { isSame, type Mismatch } from "./compare.ts";
import type { Words } from "./random-commands.ts";
import type { Resp } from "./resp-client.ts";

export type ClusterKind =
  | "a node with peers"
  | "a node whose peer is down"
  | "a follower"
  | "voters"
  | "a ring, with one tag"
  | "a ring, without tags";

export interface Difference {
  /** Set if only these clusters force the difference. It excuses nothing elsewhere. */
  readonly onlyIn?: readonly ClusterKind[];
  /** Commands separated by semicolons; at least one gets a different reply. Omitted if a single default node cannot show the difference. */
  readonly example?: string;
  /** Omitted if the random programs never hit this difference. */
  readonly explains?: (mismatch: Mismatch) => boolean;
  /** The two databases may differ afterwards, so the rest of the program is not compared. */
  readonly changesState?: boolean;
}

const matches = (reply: Resp, pattern: RegExp): boolean => typeof reply === "string" && pattern.test(reply);
const errorCode = (reply: Resp): string | undefined => (typeof reply === "string" ? /^-(\w+)/.exec(reply)?.[1] : undefined);
const numberIn = (reply: Resp): number => (typeof reply === "string" ? Number(reply.slice(1)) : NaN);
const isClientError = (reply: Resp): boolean => matches(reply, /^-(?:ERR|WRONGTYPE) (?!internal error)/);

/** Numbers that only one of JSON and Redis accepts, or accepts as an integer. */
const ODD_NUMBER = /^(?:-0|007|\+5|1\.0|\.5|5\.|1e\d+)$/i;

/** Editing a number's text can make it odd, too. */
function mayStoreOddNumber([name, ...rest]: Words): boolean {
  return name === "APPEND" || name === "SETRANGE" || (/SET/.test(name!) && rest.some((word) => ODD_NUMBER.test(word)));
}

/** One side counts these as a write even if they change nothing, and the other does not. */
function mayChangeNothing([name, , ...rest]: Words): boolean {
  return /^(?:SADD|ZADD|ZINCRBY|LTRIM)$/.test(name!) || (/INCR|DECR/.test(name!) && rest.at(-1) === "0");
}

export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  "error text": {
    example: "GET",
    // A message is text, so it cannot quote a binary name.
    explains: ({ redis, node }) => (isClientError(node) || matches(redis, /^-NOGROUP.*\xff/)) && errorCode(redis) === errorCode(node),
  },
  "error order": {
    example: "SET a text; HSET a f 1 g",
    explains: ({ words: [name], redis, node }) => {
      if (!isClientError(node)) return false;
      // Redis answers these before it has read all arguments.
      if (name === "GETEX" && matches(redis, /^nil/)) return matches(node, /expire time|integer/);
      if (name === "BITCOUNT" && redis === ":0") return matches(node, /unit of a range/);
      return isClientError(redis);
    },
  },
  "lexical bounds": { example: `ZLEXCOUNT z - [${"a".repeat(193)}` },
  "key length": { example: `SET ${"\xff".repeat(255)} 1` },
  "member order": {},
  patterns: {
    example: "SET \xc3\xbc 1; KEYS ?",
    explains: ({ words, node }) => words.includes("?") && /[\xc2-\xf4][\x80-\xbf]/.test(JSON.stringify(node)),
  },
  "decimal sums": {
    example: "SET a 1000.1; INCRBYFLOAT a 1",
    explains: ({ words, redis, node }) =>
      words[0]!.endsWith("FLOAT") && matches(redis, /\.\d{10}/) && Math.abs(numberIn(node) / numberIn(redis) - 1) < 1e-12,
    changesState: true,
  },
  "number range": {
    example: "SET a 9007199254740991; INCR a",
    explains: ({ words, redis, node, earlier }) => {
      if (!/INCR|DECR/.test(words[0]!)) return false;
      // The sum may be in range although the stored number is not.
      const wasOutOfRange = earlier.some(([command]) => command.some((word) => Number(word) > Number.MAX_SAFE_INTEGER));
      return matches(redis, /^[:$]-?\d{16}/) ? matches(node, /^-ERR /) : wasOutOfRange && matches(node, /over 2\^53/);
    },
    changesState: true,
  },
  "number syntax": {
    example: "SET a 1e3; INCR a",
    explains: ({ words, redis, node, earlier }) => {
      const rejects = (reply: Resp): boolean => matches(reply, /^-ERR .*(?:not an integer|not a (?:valid )?float|LIMIT)/);
      if (words.includes("007") && rejects(redis)) return true;
      return /INCR|DECR/.test(words[0]!) && rejects(redis) !== rejects(node) && earlier.some(([before]) => mayStoreOddNumber(before));
    },
    changesState: true,
  },
  "unchanged writes": {
    example: "SADD s 1; WATCH s; SADD s 1; MULTI; EXEC",
    explains: ({ words, redis, node, earlier }) => {
      const between = earlier[earlier.findLastIndex(([[name]]) => name === "WATCH") + 1];
      const isOneAborted = matches(redis, /^nil/) !== matches(node, /^nil/) && !matches(node, /^-/);
      const onlyGrows = between?.[0][0] === "BITFIELD" && between[0].includes("FAIL") && matches(node, /^nil/);
      return words[0] === "EXEC" && isOneAborted && between !== undefined && (mayChangeNothing(between[0]) || onlyGrows);
    },
    changesState: true,
  },
  "ranges in transactions": { example: "MULTI; DBSIZE; EXEC" },
  "refused commit": { example: `MULTI; SET a ${"x".repeat(4000 * 1024 + 1)}; EXEC` },
  "failed select": { example: "SELECT 16; GET a" },
  "score digits": { example: "ZADD z 0.1 a; ZSCORE z a" },
  "stream trimming": { example: "XADD x 1 f 1; XADD x MAXLEN ~ 1 2 f 2; XLEN x" },
  "lowered stream id": {
    example: "XADD x 9 f 1; XDEL x 9; XSETID x 5",
    explains: ({ redis, node }) => redis === "+OK" && matches(node, /smaller than current max_deleted_entry_id/),
    changesState: true,
  },
  "group lag": {
    example:
      "XADD x 1 f 1; XADD x 2 f 2; XGROUP CREATE x g 1 ENTRIESREAD 1; XADD x MAXLEN 1 3 f 3; XREADGROUP GROUP g c STREAMS x >; XINFO GROUPS x",
    explains: ({ words, redis, node, earlier }) => {
      const withoutCounts = (reply: Resp): Resp =>
        JSON.parse(JSON.stringify(reply).replace(/("\$(?:entries-read|lag)"),"[^"]*"/g, '$1,""'));
      const mayHaveSkipped = earlier.some(([command]) =>
        command.some((word) => /^(?:XDEL|XTRIM|MAXLEN|MINID|ENTRIESREAD|XSETID|LASTID)$/.test(word)),
      );
      return words[0] === "XINFO" && mayHaveSkipped && isSame("XINFO", withoutCounts(redis), withoutCounts(node));
    },
  },
  encodings: { example: "SET a 1; OBJECT ENCODING a" },
  "cached counts": { example: "PFADD p a; PFCOUNT p; GET p" },
  // Redis reads only its last bucket.
  "scan cursors": { example: `MSET ${[..."abcdefghijklmnopqrst"].join(" 1 ")} 1; SCAN 18446744073709551615` },
  "script protocol": { example: "EVAL redis.setresp(3) 0" },
  "script library": { example: "EVAL return(type(redis.breakpoint)) 0" },
  "script integers": { example: "EVAL return(loadstring(\"return('%d'):format(2^40)\")()) 0" },
  // These need timing, several connections, several nodes or a flag.
  "message order": {},
  "key events": {},
  "paged commands": {},
  "stored deadlines": {},
  "field expiry": {},
  "merge policies": {},
  "script kill": {},
  "local decisions": {},
  "partial transactions": {},
  "concurrent field increments": {},
  "replica count": {},
  "expired keys": {},
  "stream ids": {
    onlyIn: ["a node with peers", "a node whose peer is down", "a ring, with one tag", "a ring, without tags"],
    explains: ({ words, redis, node }) => {
      const [expected, actual] = [redis, node].map((reply) => (typeof reply === "string" ? reply.split("-") : []));
      const skipped = Number(actual![1]) - Number(expected![1]);
      return words[0] === "XADD" && words.includes("*") && expected![0] === actual![0] && skipped > 0 && skipped < 65_536;
    },
    changesState: true,
  },
  "keys in different slots": {
    onlyIn: ["a ring, without tags"],
    explains: ({ node }) => errorCode(node) === "CROSSSLOT",
    changesState: true,
  },
  "blocked clients": {},
  "large changes": {},
  "large replies": {},
  "whole values": {},
};
