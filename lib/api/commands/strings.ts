/** String commands. */
import type { Condition } from "../../core/data/condition.ts";
import { canBeWhole } from "../../core/interface/collections.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import { keepTtl, type Delete, type Put } from "../../core/interface/operation.ts";
import { ReplyBudget } from "../../core/interface/reply-budget.ts";
import { Effort } from "../../core/steps.ts";
import { wasWritten } from "../../core/transactions/backend.ts";
import {
  ALL_KEYS,
  MANY,
  ONE_KEY,
  syntaxError,
  timeToLive,
  expiring,
  EXPIRY_OPTIONS,
  parseInteger,
  optionName,
  type Command,
  type CommandContext,
} from "./command.ts";
import { OK, CommandError, wrongType, type Reply } from "./reply.ts";
import { changeKey } from "./transactions/atomic.ts";
import { readInTurns } from "./transactions/long-read.ts";
import { bytesOf, keyOf } from "./values.ts";

const EMPTY = new Uint8Array(0);

export const STRING_COMMANDS: readonly Command[] = [
  {
    name: "GET",
    usage: "key",
    count: [1, 1],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns the value of a key",
    run: (store, [key]) => get(store, key!),
  },
  {
    name: "SET",
    usage: "key value [NX | XX] [GET] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL]",
    count: [2, 7],
    effect: "write",
    keys: ONE_KEY,
    // With GET or KEEPTTL it reads the key, so it must wait for earlier writes.
    effectWith: (args) =>
      args.length > 2 && args.slice(2).some((option) => ["GET", "KEEPTTL"].includes(optionName(option))) ? "change" : "write",
    about: "Writes a value",
    run: (store, args) => (args.length === 2 ? setWithoutOptions(store, args[0]!, args[1]!) : setWithOptions(store, args)),
  },
  setExpiringCommand("SETEX", "key seconds value", "EX"),
  setExpiringCommand("PSETEX", "key milliseconds value", "PX"),
  {
    name: "SETNX",
    usage: "key value",
    count: [2, 2],
    effect: "write",
    keys: ONE_KEY,
    about: "Writes a value if the key does not exist on this node",
    run: async ({ values }, [key, value]) =>
      Number(await wasWritten(values.kv, [{ ...values.stringWrite(key!, value!), condition: ABSENT }])),
  },
  {
    name: "GETSET",
    usage: "key value",
    count: [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: "Writes a value and returns the previous one",
    run: (store, [key, value]) =>
      changeKey(store, key!, (current, name) => ({
        write: store.values.stringWrite(key!, value!),
        reply: read(store, name, current),
      })),
  },
  {
    name: "GETDEL",
    usage: "key",
    count: [1, 1],
    effect: "change",
    keys: ONE_KEY,
    about: "Returns the value and deletes the key",
    run: (store, [key]) =>
      changeKey(store, key!, (current, name) => ({
        write: { kind: "delete", key: name },
        reply: read(store, name, current),
      })),
  },
  {
    name: "GETEX",
    usage: "key [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | PERSIST]",
    count: [1, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Returns the value and sets when it expires",
    run: getAndTouch,
  },
  {
    name: "MGET",
    usage: "key [key ...]",
    count: [1, MANY],
    effect: "read",
    keys: ALL_KEYS,
    about: "Returns the values of several keys",
    run: (store, keys) =>
      readInTurns(store, keys, function* (view) {
        const budget = new ReplyBudget();
        const effort = new Effort();
        const replies: Reply[] = [];
        for (const key of keys) {
          const name = keyOf(key);
          const value = view.values.kv.get(name);
          const bytes = value === undefined || !isString(view, name, value) ? null : read(view, name, value, budget);
          replies.push(bytes);
          if (effort.spend(bytes?.length) || value?.collection !== undefined) yield;
        }
        return replies;
      }),
  },
  {
    name: "MSET",
    usage: "key value [key value ...]",
    count: [2, MANY],
    effect: "write",
    keys: [1, -1, 2],
    about: "Writes several values, atomically on this node",
    async run({ values }, args) {
      await values.kv.write(pairsOf(args).map(([key, value]) => values.stringWrite(key, value)));
      return OK;
    },
  },
  {
    name: "MSETNX",
    usage: "key value [key value ...]",
    count: [2, MANY],
    effect: "write",
    keys: [1, -1, 2],
    about: "Writes several values if none of the keys exists on this node",
    async run({ values }, args) {
      const operations = pairsOf(args).map(([key, value]) => ({ ...values.stringWrite(key, value), condition: ABSENT }));
      return Number(await wasWritten(values.kv, operations));
    },
  },
  {
    name: "STRLEN",
    usage: "key",
    count: [1, 1],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns the length of a value in bytes",
    run: (store, [key]) => (get(store, key!) ?? EMPTY).length,
  },
  {
    name: "GETRANGE",
    usage: "key start end",
    count: [3, 3],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns a substring; both offsets are inclusive, and negative ones count from the end",
    run(store, [key, start, end]) {
      const bytes = get(store, key!) ?? EMPTY;
      const from = parseInteger(start!);
      const to = parseInteger(end!);
      const indexOf = (at: number): number => (at < 0 ? Math.max(0, bytes.length + at) : at);
      return from < 0 && to < from ? EMPTY : bytes.subarray(indexOf(from), indexOf(to) + 1);
    },
  },
  {
    name: "SETRANGE",
    usage: "key offset value",
    count: [3, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Overwrites part of a value, padding with zero bytes if needed",
    run(store, [key, offset, part]) {
      const start = parseInteger(offset!);
      if (start < 0) throw new CommandError("ERR offset is out of range");
      if (start + part!.length > store.valueBytesMax)
        throw new CommandError(
          `ERR string exceeds maximum allowed size: a value is limited to ${store.valueBytesMax} bytes (--max-value)`,
          "value-size",
        );
      return changeKey(store, key!, (current, name) => {
        const before = read(store, name, current) ?? EMPTY;
        if (part!.length === 0) return { reply: before.length };
        const whole = Buffer.alloc(Math.max(before.length, start + part!.length));
        whole.set(before);
        whole.set(part!, start);
        return { write: { ...store.values.stringWrite(key!, whole), ...keepTtl(current) }, reply: whole.length };
      });
    },
  },
  {
    name: "APPEND",
    usage: "key value",
    count: [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: "Appends to a value",
    run: (store, [key, more]) =>
      changeKey(store, key!, (current, name) => {
        const whole = Buffer.concat([read(store, name, current) ?? EMPTY, more!]);
        return { write: { ...store.values.stringWrite(key!, whole), ...keepTtl(current) }, reply: whole.length };
      }),
  },
];

const ABSENT: Condition = { kind: "absent" };
const PRESENT: Condition = { kind: "present" };

/** Under the merge policies `fields` and `union`, SET stores JSON that becomes a hash or a set. It still reads as that text. */
function isString({ values }: CommandContext, key: string, value: KvValue): boolean {
  const kind = values.kindOf(key, value);
  return kind === "string" || (canBeWhole(kind) && ["fields", "union"].includes(values.policyOf(key)));
}

function read(store: CommandContext, key: string, value: KvValue | undefined, budget?: ReplyBudget): Uint8Array | null {
  if (value === undefined) return null;
  if (!isString(store, key, value)) {
    if (store.values.unlessEmpty(key, value) === undefined) return null;
    throw wrongType();
  }
  // One string value is always within the budget.
  if (budget !== undefined || value.collection !== undefined) (budget ?? new ReplyBudget()).spendOnValue(value);
  return bytesOf(value);
}

function get(store: CommandContext, arg: Buffer): Uint8Array | null {
  const key = keyOf(arg);
  return read(store, key, store.values.kv.get(key));
}

async function setWithoutOptions({ values }: CommandContext, key: Buffer, value: Buffer): Promise<Reply> {
  await values.kv.write([values.stringWrite(key, value)]);
  return OK;
}

interface SetOptions {
  readonly ttlMs: number | undefined;
  readonly condition: Condition | undefined;
  readonly returnsOld: boolean;
  readonly keepsTtl: boolean;
}

function setOptions(args: readonly Buffer[], nowMs: number): SetOptions {
  let ttlMs: number | undefined;
  const words = new Set<string>();
  for (let at = 2; at < args.length; at++) {
    const word = optionName(args[at]);
    if (EXPIRY_OPTIONS.includes(word)) {
      ttlMs = timeToLive(word, args[++at], nowMs, "SET");
      if (Number(String(args[at])) <= 0) throw new CommandError("ERR invalid expire time in 'set' command");
    } else if (!["NX", "XX", "GET", "KEEPTTL"].includes(word)) throw syntaxError(`SET has no option ${JSON.stringify(word.slice(0, 40))}`);
    words.add(word);
  }
  const keepsTtl = words.has("KEEPTTL");
  if (words.has("NX") && words.has("XX")) throw syntaxError("NX and XX cannot be combined");
  if (EXPIRY_OPTIONS.filter((word) => words.has(word)).length + Number(keepsTtl) > 1)
    throw syntaxError("only one expiry option is allowed");
  const condition = words.has("NX") ? ABSENT : words.has("XX") ? PRESENT : undefined;
  return { ttlMs, condition, returnsOld: words.has("GET"), keepsTtl };
}

/** An expiry in the past turns the write into a delete. */
function withTtl(write: Put, ttlMs: number | undefined): Put | Delete {
  if (ttlMs === undefined) return write;
  return ttlMs > 0 ? { ...write, ttlMs } : { kind: "delete", key: write.key };
}

async function setWithOptions(store: CommandContext, args: readonly Buffer[]): Promise<Reply> {
  const { values, nowMs } = store;
  const [key, value] = args as readonly [Buffer, Buffer];
  const { ttlMs, condition, returnsOld, keepsTtl } = setOptions(args, nowMs());
  const write = withTtl(values.stringWrite(key, value), ttlMs);
  if (!returnsOld && !keepsTtl) return (await wasWritten(values.kv, [{ ...write, condition }])) ? OK : null;
  return changeKey(store, key, (current, name) => {
    const isMet = condition === undefined || (condition === PRESENT) === (current !== undefined);
    const reply = returnsOld ? read(store, name, current) : isMet ? OK : null;
    return { write: isMet ? { ...write, ...(keepsTtl ? keepTtl(current) : {}) } : undefined, reply };
  });
}

function setExpiringCommand(name: string, usage: string, unit: string): Command {
  return {
    name,
    usage,
    count: [3, 3],
    effect: "write",
    keys: ONE_KEY,
    about: "Writes a value that expires",
    run: (store, [key, time, value]) => setWithOptions(store, [key!, value!, Buffer.from(unit), time!]),
  };
}

function getAndTouch(store: CommandContext, [key, option, time]: readonly Buffer[]): Promise<Reply> {
  const word = optionName(option);
  const persists = word === "PERSIST" && time === undefined;
  if (option !== undefined && !persists && !EXPIRY_OPTIONS.includes(word))
    throw syntaxError("GETEX takes EX, PX, EXAT or PXAT with a time, or PERSIST");
  const ttlMs = option === undefined || persists ? undefined : timeToLive(word, time, store.nowMs(), "GETEX");
  if (ttlMs !== undefined && Number(String(time)) <= 0) throw new CommandError("ERR invalid expire time in 'getex' command");
  return changeKey(store, key!, (current, name) => {
    const isUnchanged = current === undefined || option === undefined || (persists && current.expiresInMs === undefined);
    return { write: isUnchanged ? undefined : expiring(name, ttlMs), reply: read(store, name, current) };
  });
}

/** Of a key that is named twice, only the last value is written. Each write would read the stored one again. */
function pairsOf(args: readonly Buffer[]): (readonly [key: Buffer, value: Buffer])[] {
  if (args.length % 2 === 1) throw new CommandError("ERR wrong number of arguments for 'mset' command: each key needs a value");
  const pairs = new Map<string, readonly [Buffer, Buffer]>();
  for (let at = 0; at < args.length; at += 2) pairs.set(args[at]!.toString("latin1"), [args[at]!, args[at + 1]!]);
  return [...pairs.values()];
}
