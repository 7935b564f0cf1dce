/**
 * Fields of a hash that expire. The time belongs to the write that put the field there, and so goes to all nodes and merges with it: of two writes of one field
 * the later decides over its value and its time.
 */
import type { KvOperation, KvValue } from "../../core/interface/kv.ts";
import { keepTime, MANY, mayExpire, ONE_KEY, syntaxError, timeToLive, TIMES, wholeNumber, wordOf, type Command, type Store } from "./command.ts"; // prettier-ignore
import { partsIn, textFor, type Parts } from "./collections.ts";
import { Refused, type Reply } from "./reply.ts";
import { keyOf, partOf, textOfPart } from "./values.ts";

type Ttls = Map<string, number | undefined>;

const CONDITIONS = ["NX", "XX", "GT", "LT"];

export const FIELD_TIME_COMMANDS: readonly Command[] = [
  {
    name: "HSETEX",
    takes:
      "key [FNX | FXX] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL] FIELDS count field value [field value ...]",
    count: [5, MANY],
    effect: "change",
    keys: ONE_KEY,
    about: "Writes fields that expire",
    run: setWithTime,
  },
  expiring("HEXPIRE", "seconds", "EX"),
  expiring("HPEXPIRE", "milliseconds", "PX"),
  expiring("HEXPIREAT", "seconds", "EXAT"),
  expiring("HPEXPIREAT", "milliseconds", "PXAT"),
  {
    name: "HPERSIST",
    takes: "key FIELDS count field [field ...]",
    count: [4, MANY],
    effect: "change",
    keys: ONE_KEY,
    about: "Lets fields stay for ever: -1 for one that does, -2 without the field",
    run: (store, [key, ...given]) =>
      changeFields(store, key!, (fields, held) => {
        const ttls: Ttls = new Map();
        const reply = namesIn(given).map((name) => {
          if (!fields.has(name)) return -2;
          if (held?.partsExpireAtMs?.has(name) !== true) return -1;
          ttls.set(name, undefined);
          return 1;
        });
        return { ttls, reply };
      }),
  },
  telling("HTTL", "Tells the seconds that are left to fields", (atMs, nowMs) => Math.round((atMs - nowMs) / 1000)),
  telling("HPTTL", "Tells the milliseconds that are left to fields", (atMs, nowMs) => Math.ceil(atMs - nowMs)),
  telling("HEXPIRETIME", "Tells when fields expire, in seconds since 1970", (atMs) => Math.round(atMs / 1000)),
  telling("HPEXPIRETIME", "Tells when fields expire, in milliseconds since 1970", (atMs) => atMs),
];

interface Changed {
  /** Of fields that get a time, or are to have none. */
  readonly ttls: Ttls;
  readonly reply: Reply;
}

/** `change` changes the fields themselves. */
function changeFields(store: Store, given: Buffer, change: (fields: Parts, held: KvValue | undefined) => Changed): Promise<Reply> {
  return store.changes.change(given, (held, key) => {
    const fields = partsIn(store.values, "hash", key, held);
    const before = textFor("hash", fields);
    const { ttls, reply } = change(fields, held);
    const after = textFor("hash", fields);
    if (after === before && ttls.size === 0) return { reply };
    const value = Buffer.from(after, "utf8");
    const write: Omit<KvOperation, "key"> = { value, contentType: "", parts: "fields", partTtlsMs: ttls, ...keepTime(held) };
    return { write, reply };
  });
}

function setWithTime(store: Store, [key, ...given]: readonly Buffer[]): Promise<Reply> {
  const at = given.findIndex((word) => wordOf(word) === "FIELDS");
  const [options, count, pairs] = [given.slice(0, Math.max(0, at)), given[at + 1], given.slice(at + 2)];
  if (at < 0 || pairs.length === 0 || pairs.length !== 2 * wholeNumber(count ?? Buffer.from("x")))
    throw syntaxError("HSETEX has FIELDS, the number of fields, and each field with its value");
  const condition = ["FNX", "FXX"].includes(wordOf(options[0])) ? wordOf(options[0]) : undefined;
  const [unit, time, ...more] = condition === undefined ? options : options.slice(1);
  const word = wordOf(unit);
  if (more.length > 0 || (unit !== undefined && word !== "KEEPTTL" && !TIMES.includes(word)))
    throw syntaxError("HSETEX takes FNX or FXX, and one time");
  const nowMs = store.nowMs();
  const ttlMs = TIMES.includes(word) ? timeToLive(word, time, nowMs, "HSETEX") : undefined;
  return changeFields(store, key!, (fields, held) => {
    const ttls: Ttls = new Map();
    const names = pairs.filter((_, i) => i % 2 === 0).map(textOfPart);
    if (condition !== undefined && names.some((name) => fields.has(name) !== (condition === "FXX"))) return { ttls, reply: 0 };
    names.forEach((name, i) => {
      const keptMs = word === "KEEPTTL" ? held?.partsExpireAtMs?.get(name) : undefined;
      const leftMs = keptMs === undefined ? ttlMs : keptMs - nowMs;
      if (leftMs !== undefined && leftMs <= 0) return void fields.delete(name);
      fields.set(name, partOf(pairs[2 * i + 1]!));
      ttls.set(name, leftMs);
    });
    return { ttls, reply: 1 };
  });
}

function expiring(name: string, time: string, unit: string): Command {
  return {
    name,
    takes: `key ${time} [NX | XX | GT | LT] FIELDS count field [field ...]`,
    count: [5, MANY],
    effect: "change",
    keys: ONE_KEY,
    about: "Sets when fields expire: 2 for one that is gone at once, 0 if it was not to be changed, -2 without the field",
    run(store, [key, given, ...rest]) {
      const nowMs = store.nowMs();
      const ttlMs = timeToLive(unit, given, nowMs, name);
      const condition = CONDITIONS.includes(wordOf(rest[0])) ? wordOf(rest[0]) : undefined;
      const names = namesIn(condition === undefined ? rest : rest.slice(1));
      return changeFields(store, key!, (fields, held) => {
        const ttls: Ttls = new Map();
        const reply = names.map((one) => {
          if (!fields.has(one)) return -2;
          const atMs = held?.partsExpireAtMs?.get(one);
          if (condition !== undefined && !mayExpire(condition, atMs === undefined ? undefined : atMs - nowMs, ttlMs)) return 0;
          if (ttlMs > 0) ttls.set(one, ttlMs);
          else fields.delete(one);
          return ttlMs > 0 ? 1 : 2;
        });
        return { ttls, reply };
      });
    },
  };
}

function telling(name: string, about: string, tell: (atMs: number, nowMs: number) => number): Command {
  return {
    name,
    takes: "key FIELDS count field [field ...]",
    count: [4, MANY],
    effect: "read",
    keys: ONE_KEY,
    about: `${about}: -1 for one that never does, -2 without the field`,
    run({ values, nowMs }, [key, ...given]) {
      const held = values.get(key!);
      const fields = partsIn(values, "hash", keyOf(key!), held);
      const expiries = held?.partsExpireAtMs;
      return namesIn(given).map((one) => {
        const atMs = expiries?.get(one);
        return fields.has(one) ? (atMs === undefined ? -1 : tell(atMs, nowMs())) : -2;
      });
    },
  };
}

/** What follows FIELDS. Throws Refused. */
function namesIn([word, count, ...names]: readonly Buffer[]): readonly string[] {
  if (wordOf(word) !== "FIELDS") throw new Refused("ERR Mandatory argument FIELDS is missing or not at the right position");
  if (count === undefined || wholeNumber(count) !== names.length || names.length === 0)
    throw new Refused("ERR The `numfields` parameter must match the number of arguments");
  return names.map(textOfPart);
}
