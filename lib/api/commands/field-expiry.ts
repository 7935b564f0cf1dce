/**
 * Expiry of single hash fields. The expiry is part of the write that set the field, so it replicates and merges with that write: the later
 * of two writes decides both the value and the expiry.
 */
import type { KvOperation, KvValue } from "../../core/interface/kv.ts";
import {
  keepTtl,
  MANY,
  mayExpire,
  ONE_KEY,
  syntaxError,
  timeToLive,
  EXPIRY_OPTIONS,
  parseInteger,
  optionName,
  type Command,
  type Store,
} from "./command.ts";
import { partsIn, textFor, type Parts } from "./collections.ts";
import { CommandError, type Reply } from "./reply.ts";
import { keyOf, partOf, textOfPart } from "./values.ts";

type Ttls = Map<string, number | undefined>;

const CONDITIONS = ["NX", "XX", "GT", "LT"];

export const FIELD_EXPIRY_COMMANDS: readonly Command[] = [
  {
    name: "HSETEX",
    usage:
      "key [FNX | FXX] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL] FIELDS count field value [field value ...]",
    count: [5, MANY],
    effect: "change",
    keys: ONE_KEY,
    about: "Sets fields with an expiry",
    run: setWithExpiry,
  },
  expireCommand("HEXPIRE", "seconds", "EX"),
  expireCommand("HPEXPIRE", "milliseconds", "PX"),
  expireCommand("HEXPIREAT", "seconds", "EXAT"),
  expireCommand("HPEXPIREAT", "milliseconds", "PXAT"),
  {
    name: "HPERSIST",
    usage: "key FIELDS count field [field ...]",
    count: [4, MANY],
    effect: "change",
    keys: ONE_KEY,
    about: "Removes the expiry of fields; -1 if a field has none, -2 if it does not exist",
    run: (store, [key, ...args]) =>
      changeFields(store, key!, (fields, current) => {
        const ttls: Ttls = new Map();
        const reply = parseFieldNames(args).map((name) => {
          if (!fields.has(name)) return -2;
          if (current?.partsExpireAtMs?.has(name) !== true) return -1;
          ttls.set(name, undefined);
          return 1;
        });
        return { ttls, reply };
      }),
  },
  ttlCommand("HTTL", "Returns the TTL of fields in seconds", (atMs, nowMs) => Math.round((atMs - nowMs) / 1000)),
  ttlCommand("HPTTL", "Returns the TTL of fields in milliseconds", (atMs, nowMs) => Math.ceil(atMs - nowMs)),
  ttlCommand("HEXPIRETIME", "Returns the expiry of fields in Unix seconds", (atMs) => Math.round(atMs / 1000)),
  ttlCommand("HPEXPIRETIME", "Returns the expiry of fields in Unix milliseconds", (atMs) => atMs),
];

interface Changed {
  /** The new TTL of each affected field; undefined removes its expiry. */
  readonly ttls: Ttls;
  readonly reply: Reply;
}

/** `change` modifies the fields in place. */
function changeFields(store: Store, rawKey: Buffer, change: (fields: Parts, current: KvValue | undefined) => Changed): Promise<Reply> {
  return store.changes.change(rawKey, (current, key) => {
    const fields = partsIn(store.values, "hash", key, current);
    const before = textFor("hash", fields);
    const { ttls, reply } = change(fields, current);
    const after = textFor("hash", fields);
    if (after === before && ttls.size === 0) return { reply };
    const value = Buffer.from(after, "utf8");
    const write: Omit<KvOperation, "key"> = { value, contentType: "", parts: "fields", partTtlsMs: ttls, ...keepTtl(current) };
    return { write, reply };
  });
}

function setWithExpiry(store: Store, [key, ...args]: readonly Buffer[]): Promise<Reply> {
  const at = args.findIndex((word) => optionName(word) === "FIELDS");
  const [options, count, pairs] = [args.slice(0, Math.max(0, at)), args[at + 1], args.slice(at + 2)];
  if (at < 0 || pairs.length === 0 || pairs.length !== 2 * parseInteger(count ?? Buffer.from("x")))
    throw syntaxError("HSETEX needs FIELDS, the number of fields, and a value for each field");
  const condition = ["FNX", "FXX"].includes(optionName(options[0])) ? optionName(options[0]) : undefined;
  const [unit, time, ...more] = condition === undefined ? options : options.slice(1);
  const word = optionName(unit);
  if (more.length > 0 || (unit !== undefined && word !== "KEEPTTL" && !EXPIRY_OPTIONS.includes(word)))
    throw syntaxError("HSETEX takes FNX or FXX, and one expiry option");
  const nowMs = store.nowMs();
  const ttlMs = EXPIRY_OPTIONS.includes(word) ? timeToLive(word, time, nowMs, "HSETEX") : undefined;
  return changeFields(store, key!, (fields, current) => {
    const ttls: Ttls = new Map();
    const names = pairs.filter((_, i) => i % 2 === 0).map(textOfPart);
    if (condition !== undefined && names.some((name) => fields.has(name) !== (condition === "FXX"))) return { ttls, reply: 0 };
    names.forEach((name, i) => {
      const keptMs = word === "KEEPTTL" ? current?.partsExpireAtMs?.get(name) : undefined;
      const leftMs = keptMs === undefined ? ttlMs : keptMs - nowMs;
      if (leftMs !== undefined && leftMs <= 0) return void fields.delete(name);
      fields.set(name, partOf(pairs[2 * i + 1]!));
      ttls.set(name, leftMs);
    });
    return { ttls, reply: 1 };
  });
}

function expireCommand(name: string, time: string, unit: string): Command {
  return {
    name,
    usage: `key ${time} [NX | XX | GT | LT] FIELDS count field [field ...]`,
    count: [5, MANY],
    effect: "change",
    keys: ONE_KEY,
    about: "Sets the expiry of fields; 2 if a field is deleted at once, 0 if the condition fails, -2 if it does not exist",
    run(store, [key, amount, ...rest]) {
      const nowMs = store.nowMs();
      const ttlMs = timeToLive(unit, amount, nowMs, name);
      const condition = CONDITIONS.includes(optionName(rest[0])) ? optionName(rest[0]) : undefined;
      const names = parseFieldNames(condition === undefined ? rest : rest.slice(1));
      return changeFields(store, key!, (fields, current) => {
        const ttls: Ttls = new Map();
        const reply = names.map((field) => {
          if (!fields.has(field)) return -2;
          const atMs = current?.partsExpireAtMs?.get(field);
          if (condition !== undefined && !mayExpire(condition, atMs === undefined ? undefined : atMs - nowMs, ttlMs)) return 0;
          if (ttlMs > 0) ttls.set(field, ttlMs);
          else fields.delete(field);
          return ttlMs > 0 ? 1 : 2;
        });
        return { ttls, reply };
      });
    },
  };
}

function ttlCommand(name: string, about: string, convert: (atMs: number, nowMs: number) => number): Command {
  return {
    name,
    usage: "key FIELDS count field [field ...]",
    count: [4, MANY],
    effect: "read",
    keys: ONE_KEY,
    about: `${about}; -1 if a field has no expiry, -2 if it does not exist`,
    run({ values, nowMs }, [key, ...args]) {
      const current = values.get(key!);
      const fields = partsIn(values, "hash", keyOf(key!), current);
      const expiries = current?.partsExpireAtMs;
      return parseFieldNames(args).map((field) => {
        const atMs = expiries?.get(field);
        return fields.has(field) ? (atMs === undefined ? -1 : convert(atMs, nowMs())) : -2;
      });
    },
  };
}

/** Parses `FIELDS count field ...`. Throws CommandError. */
function parseFieldNames([word, count, ...names]: readonly Buffer[]): readonly string[] {
  if (optionName(word) !== "FIELDS") throw new CommandError("ERR Mandatory argument FIELDS is missing or not at the right position");
  if (count === undefined || parseInteger(count) !== names.length || names.length === 0)
    throw new CommandError("ERR The `numfields` parameter must match the number of arguments");
  return names.map(textOfPart);
}
