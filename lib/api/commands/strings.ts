/** Commands of strings and counters. */
import type { Condition } from "../../core/data/condition.ts";
import type { KvOperation, KvValue } from "../../core/interface/kv.ts";
import { wasWritten } from "./transactions/changes.ts";
import {
  ALL_KEYS,
  keepTime,
  MANY,
  ONE_KEY,
  syntaxError,
  timeToLive,
  TIMES,
  wholeNumber,
  wordOf,
  type Command,
  type Effect,
  type Store,
} from "./command.ts";
import { OK, Refused, type Reply } from "./reply.ts";
import { bytesOf, keyOf } from "./values.ts";

const NOTHING = new Uint8Array(0);

export const STRING_COMMANDS: readonly Command[] = [
  {
    name: "GET",
    takes: "key",
    count: [1, 1],
    effect: "read",
    keys: ONE_KEY,
    about: "Gives the value of a key",
    run: ({ values }, [key]) => read(values.kv.get(keyOf(key!))),
  },
  {
    name: "SET",
    takes: "key value [NX | XX] [GET] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL]",
    count: [2, 7],
    effect: "write",
    keys: ONE_KEY,
    about: "Writes a value",
    run: (store, given) => (given.length === 2 ? setPlainly(store, given[0]!, given[1]!) : setAsAsked(store, given)),
  },
  setting("SETEX", "key seconds value", "EX"),
  setting("PSETEX", "key milliseconds value", "PX"),
  {
    name: "SETNX",
    takes: "key value",
    count: [2, 2],
    effect: "write",
    keys: ONE_KEY,
    about: "Writes a value if this node holds none",
    run: async ({ values }, [key, value]) => Number(await wasWritten(values.kv, [{ ...values.stringAt(key!, value!), condition: ABSENT }])),
  },
  {
    name: "GETSET",
    takes: "key value",
    count: [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: "Writes a value and gives the one before",
    run: ({ values, changes }, [key, value]) =>
      changes.change(key!, (held, name) => ({ write: values.stringAt(key!, value!), reply: readToChange(values, name, held) })),
  },
  {
    name: "GETDEL",
    takes: "key",
    count: [1, 1],
    effect: "change",
    keys: ONE_KEY,
    about: "Gives the value and deletes the key",
    run: ({ values, changes }, [key]) =>
      changes.change(key!, (held, name) => ({ write: held && { value: undefined }, reply: readToChange(values, name, held) })),
  },
  {
    name: "GETEX",
    takes: "key [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | PERSIST]",
    count: [1, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Gives the value and sets when it expires",
    run: getAndTouch,
  },
  {
    name: "MGET",
    takes: "key [key ...]",
    count: [1, MANY],
    effect: "read",
    keys: ALL_KEYS,
    about: "Gives the values of several keys",
    run: ({ values }, keys) => keys.map((key) => read(values.kv.get(keyOf(key)))),
  },
  {
    name: "MSET",
    takes: "key value [key value ...]",
    count: [2, MANY],
    effect: "write",
    keys: [1, -1, 2],
    about: "Writes several values, together on this node",
    async run({ values }, given) {
      await values.kv.write(pairsOf(given).map(([key, value]) => values.stringAt(key, value)));
      return OK;
    },
  },
  {
    name: "MSETNX",
    takes: "key value [key value ...]",
    count: [2, MANY],
    effect: "write",
    keys: [1, -1, 2],
    about: "Writes several values if this node holds none of the keys",
    async run({ values }, given) {
      const operations = pairsOf(given).map(([key, value]) => ({ ...values.stringAt(key, value), condition: ABSENT }));
      return Number(await wasWritten(values.kv, operations));
    },
  },
  {
    name: "STRLEN",
    takes: "key",
    count: [1, 1],
    effect: "read",
    keys: ONE_KEY,
    about: "Counts the bytes of a value",
    run: ({ values }, [key]) => (read(values.kv.get(keyOf(key!))) ?? NOTHING).length,
  },
  {
    name: "GETRANGE",
    takes: "key start end",
    count: [3, 3],
    effect: "read",
    keys: ONE_KEY,
    about: "Gives a part of a value, both ends included; negative ones count from its end",
    run({ values }, [key, start, end]) {
      const bytes = read(values.kv.get(keyOf(key!))) ?? NOTHING;
      const [from, to] = [wholeNumber(start!), wholeNumber(end!)];
      const placeOf = (at: number): number => (at < 0 ? Math.max(0, bytes.length + at) : at);
      return from < 0 && to < from ? NOTHING : bytes.subarray(placeOf(from), placeOf(to) + 1);
    },
  },
  {
    name: "SETRANGE",
    takes: "key offset value",
    count: [3, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Writes over a part of a value; what lies before it is filled with zeros",
    run({ values, changes }, [key, offset, part]) {
      const start = wholeNumber(offset!);
      if (start < 0) throw new Refused("ERR offset is out of range");
      if (start + part!.length > RANGE_END_MAX) throw new Refused("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
      return changes.change(key!, (held, name) => {
        const before = readToChange(values, name, held) ?? NOTHING;
        if (part!.length === 0) return { reply: before.length };
        const whole = Buffer.alloc(Math.max(before.length, start + part!.length));
        whole.set(before);
        whole.set(part!, start);
        return { write: { ...values.stringAt(key!, whole), ...keepTime(held) }, reply: whole.length };
      });
    },
  },
  {
    name: "APPEND",
    takes: "key value",
    count: [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: "Writes the value with more behind it",
    run: ({ values, changes }, [key, more]) =>
      changes.change(key!, (held, name) => {
        const whole = Buffer.concat([readToChange(values, name, held) ?? NOTHING, more!]);
        return { write: { ...values.stringAt(key!, whole), ...keepTime(held) }, reply: whole.length };
      }),
  },
];

/** No node takes a larger value. */
const RANGE_END_MAX = 8 * 1024 * 1024;

const ABSENT: Condition = { kind: "absent" };
const PRESENT: Condition = { kind: "present" };

function read(value: KvValue | undefined): Uint8Array | null {
  return value === undefined ? null : bytesOf(value);
}

/** Refuses to overwrite a hash or a set as a string, unless the key's merge policy made it one: there SET stores JSON, too. */
function readToChange(values: Store["values"], key: string, value: KvValue | undefined): Uint8Array | null {
  if (value !== undefined && values.kindOf(key, value) !== "string" && !["fields", "union"].includes(values.policyOf(key)))
    throw new Refused("WRONGTYPE Operation against a key holding the wrong kind of value");
  return read(value);
}

async function setPlainly({ values }: Store, key: Buffer, value: Buffer): Promise<Reply> {
  await values.kv.write([values.stringAt(key, value)]);
  return OK;
}

interface SetOptions {
  readonly ttlMs: number | undefined;
  readonly condition: Condition | undefined;
  readonly givesOld: boolean;
  readonly keepsTime: boolean;
}

function setOptions(given: readonly Buffer[], nowMs: number): SetOptions {
  let ttlMs: number | undefined;
  const words = new Set<string>();
  for (let at = 2; at < given.length; at++) {
    const word = wordOf(given[at]);
    if (TIMES.includes(word)) {
      ttlMs = timeToLive(word, given[++at], nowMs, "SET");
      if (wholeNumber(given[at]!) <= 0) throw new Refused("ERR invalid expire time in 'set' command");
    } else if (!["NX", "XX", "GET", "KEEPTTL"].includes(word))
      throw syntaxError(`SET knows no option ${JSON.stringify(word.slice(0, 40))}`);
    words.add(word);
  }
  const keepsTime = words.has("KEEPTTL");
  if (words.has("NX") && words.has("XX")) throw syntaxError("NX and XX exclude each other");
  if (TIMES.filter((word) => words.has(word)).length + Number(keepsTime) > 1) throw syntaxError("one time can be given");
  const condition = words.has("NX") ? ABSENT : words.has("XX") ? PRESENT : undefined;
  return { ttlMs, condition, givesOld: words.has("GET"), keepsTime };
}

/** What has expired already is deleted, or never written. */
function timed(write: Omit<KvOperation, "key">, ttlMs: number | undefined): Omit<KvOperation, "key"> {
  if (ttlMs === undefined) return write;
  return ttlMs > 0 ? { ...write, ttlMs } : { value: undefined };
}

async function setAsAsked({ values, changes, nowMs }: Store, given: readonly Buffer[]): Promise<Reply> {
  const [key, value] = given as readonly [Buffer, Buffer];
  const { ttlMs, condition, givesOld, keepsTime } = setOptions(given, nowMs());
  const write = timed(values.stringAt(key, value), ttlMs);
  if (!givesOld && !keepsTime) return (await wasWritten(values.kv, [{ ...write, key: keyOf(key), condition }])) ? OK : null;
  return changes.change(key, (held, name) => {
    const isMet = condition === undefined || (condition === PRESENT) === (held !== undefined);
    const reply = givesOld ? readToChange(values, name, held) : isMet ? OK : null;
    return { write: isMet ? { ...write, ...(keepsTime ? keepTime(held) : {}) } : undefined, reply };
  });
}

/** GET and KEEPTTL read what the writes before them have left. */
export function effectOf({ name, effect }: Command, given: readonly Buffer[]): Effect {
  if (name !== "SET" || given.length === 2) return effect;
  return given.slice(2).some((option) => ["GET", "KEEPTTL"].includes(wordOf(option))) ? "change" : effect;
}

function setting(name: string, takes: string, unit: string): Command {
  return {
    name,
    takes,
    count: [3, 3],
    effect: "write",
    keys: ONE_KEY,
    about: "Writes a value that expires",
    run: (store, [key, time, value]) => setAsAsked(store, [key!, value!, Buffer.from(unit), time!]),
  };
}

function getAndTouch({ values, changes, nowMs }: Store, [key, option, time]: readonly Buffer[]): Promise<Reply> {
  const word = wordOf(option);
  const persists = word === "PERSIST" && time === undefined;
  if (option !== undefined && !persists && !TIMES.includes(word))
    throw syntaxError("GETEX takes EX, PX, EXAT or PXAT with a time, or PERSIST");
  const ttlMs = option === undefined || persists ? undefined : timeToLive(word, time, nowMs(), "GETEX");
  if (ttlMs !== undefined && wholeNumber(time!) <= 0) throw new Refused("ERR invalid expire time in 'getex' command");
  return changes.change(key!, (held, name) => {
    const write = ttlMs !== undefined && ttlMs <= 0 ? { value: undefined } : { value: undefined, touch: true, ttlMs };
    const isUnchanged = held === undefined || option === undefined || (persists && held.expiresInMs === undefined);
    return { write: isUnchanged ? undefined : write, reply: readToChange(values, name, held) };
  });
}

function pairsOf(given: readonly Buffer[]): (readonly [key: Buffer, value: Buffer])[] {
  if (given.length % 2 === 1) throw new Refused("ERR wrong number of arguments for 'mset' command: each key is followed by its value");
  return given.flatMap((key, i) => (i % 2 === 0 ? [[key, given[i + 1]!] as const] : []));
}
