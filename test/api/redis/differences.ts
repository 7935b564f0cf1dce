/**
 * The test's side of "What differs from Redis" in lib/api/redis/COMPATIBILITY.md: one entry for each row, by its name. The differential test accepts a mismatch only
 * if an entry explains it, and checks that each example still differs.
 */
import type { Mismatch } from "./compare.ts";
import type { Words } from "./random-commands.ts";
import { itemsOf, type Resp } from "./resp-client.ts";

export interface Difference {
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

/** Commands that treat an emptied hash or set as absent. */
const IGNORES_EMPTIED = /^(?:TYPE|EXISTS|TTL|EXPIRE.*|PERSIST|RENAME.*|COPY|H(?!INCR).*|S(?!ET|TRLEN).*)$/;

function mayBeEmptied({ words: [name, ...rest], earlier }: Mismatch): boolean {
  const emptied = earlier
    .filter(([[command], reply]) => /^(?:HDEL|SREM|SMOVE|SPOP)$/.test(command!) && (matches(reply, /^:[1-9]/) || itemsOf(reply).length > 0))
    .map(([[, key]]) => key!);
  if (name === "KEYS" || name === "DBSIZE") return emptied.length > 0;
  // A counter in an emptied hash inherits its expiry.
  const wasCounted = (key: string): boolean => earlier.some(([words]) => words[0]!.startsWith("HINCR") && words[1] === key);
  return rest.some(
    (key) => emptied.includes(key) && (!IGNORES_EMPTIED.test(name!) || (/TTL|EXPIRE|PERSIST/.test(name!) && wasCounted(key))),
  );
}

/** Numbers that only one of JSON and Redis accepts, or accepts as an integer. */
const ODD_NUMBER = /^(?:-0|007|\+5|1\.0|\.5|5\.|1e\d+)$/i;

/** Editing a number's text can make it odd, too. */
function mayStoreOddNumber([name, ...rest]: Words): boolean {
  return name === "APPEND" || name === "SETRANGE" || (/SET/.test(name!) && rest.some((word) => ODD_NUMBER.test(word)));
}

function mayChangeNothing([name, , ...rest]: Words): boolean {
  return name === "HSET" || name === "HMSET" || (/INCR|DECR/.test(name!) && rest.at(-1) === "0");
}

export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  "error text": {
    example: "GET",
    explains: ({ redis, node }) => isClientError(node) && errorCode(redis) === errorCode(node),
  },
  "error order": {
    example: "SET a text; HSET a f 1 g",
    explains: ({ words, redis, node }) =>
      isClientError(node) &&
      (isClientError(redis) || (words[0] === "GETEX" && matches(redis, /^nil/) && matches(node, /expire time|integer/))),
  },
  "collections as text": {
    example: "HSET h f 1; GET h",
    explains: ({ words, redis, node }) => {
      if (words[0] === "MGET")
        return itemsOf(node).every(
          (item, i) => item === itemsOf(redis)[i] || (matches(itemsOf(redis)[i]!, /^nil/) && matches(item, /^\$[[{]/)),
        );
      return /^(?:GET|STRLEN|GETRANGE)$/.test(words[0]!) && errorCode(redis) === "WRONGTYPE" && errorCode(node) === undefined;
    },
  },
  "emptied collections": { example: "SADD s 1; SREM s 1; DBSIZE", explains: mayBeEmptied, changesState: true },
  "UTF-8": {
    example: "SADD s \xff",
    explains: ({ words, node }) =>
      words.some((word) => Buffer.from(word, "latin1").toString().includes("\ufffd")) && matches(node, /^-ERR .*UTF-8/),
    changesState: true,
  },
  patterns: {
    example: "SET \xc3\xbc 1; KEYS ?",
    explains: ({ words, node }) => words.includes("?") && /[\x80-\xff]/.test(JSON.stringify(node)),
  },
  "decimal sums": {
    example: "SET a 1000.1; INCRBYFLOAT a 1",
    explains: ({ words, redis, node }) =>
      words[0]!.endsWith("FLOAT") && matches(redis, /\.\d{10}/) && Math.abs(numberIn(node) / numberIn(redis) - 1) < 1e-12,
    changesState: true,
  },
  "number range": {
    example: "SET a 9007199254740991; INCR a",
    explains: ({ words, redis, node }) => /INCR|DECR/.test(words[0]!) && matches(redis, /^[:$]-?\d{16}/) && matches(node, /^-ERR /),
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
  "counted fields": {
    example: "HINCRBY h f 1; HSET h f 1.0; HGET h f",
    explains: ({ words, earlier }) => {
      const counted = earlier.filter(([[name]]) => name!.startsWith("HINCR")).map(([[, , field]]) => field);
      const respells = (set: Words): boolean =>
        /^HM?SET$/.test(set[0]!) && set.some((word, i) => counted.includes(set[i - 1]) && ODD_NUMBER.test(word));
      return words[0]!.startsWith("H") && earlier.some(([before]) => respells(before));
    },
    changesState: true,
  },
  "unchanged writes": {
    example: "HSET h f 1; WATCH h; HSET h f 1; MULTI; EXEC",
    explains: ({ words, redis, node, earlier }) => {
      const between = earlier[earlier.findLastIndex(([[name]]) => name === "WATCH") + 1];
      return (
        words[0] === "EXEC" &&
        matches(redis, /^nil/) &&
        !matches(node, /^(?:nil|-)/) &&
        between !== undefined &&
        mayChangeNothing(between[0])
      );
    },
    changesState: true,
  },
  "ranges in transactions": { example: "MULTI; DBSIZE; EXEC" },
  "refused commit": { example: `MULTI; SET a ${"x".repeat(1024 * 1024 + 1)}; EXEC` },
  "one database": { example: "SELECT 1" },
  "scan cursors": { example: "SCAN 12345" },
  "script protocol": { example: "EVAL redis.setresp(3) 0" },
  "script integers": { example: "EVAL return(struct.pack('i8',1)) 0" },
  // These need timing, several connections, several nodes or a flag.
  "paged commands": {},
  "stored deadlines": {},
  "field expiry": {},
  "merge policies": {},
  "script kill": {},
  "local decisions": {},
  "partial transactions": {},
  "concurrent field increments": {},
  "replica count": {},
};
