/**
 * Expiry of single hash fields. The expiry is part of the write that set the field, so it replicates and merges with that write: the later
 * of two writes decides both the value and the expiry.
 */
import type { Collection, MemberChange } from "../../../core/interface/collections.ts";
import { collect } from "../../../core/steps.ts";
import {
  MANY,
  mayExpire,
  syntaxError,
  timeToLive,
  EXPIRY_OPTIONS,
  parseInteger,
  optionName,
  type Command,
  type CommandContext,
} from "../command.ts";
import { CommandError } from "../reply.ts";
import { changeCommand, longReadCommand, type Args, type Head, type ChangeOutcome } from "./command-kinds.ts";

const FIELDS = "FIELDS count field [field ...]";

const SET_USAGE =
  "key [FNX | FXX] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL] FIELDS count field value [field value ...]";

const CONDITIONS = ["NX", "XX", "GT", "LT"];

export const FIELD_EXPIRY_COMMANDS: readonly Command[] = [
  changeCommand("hash", ["HSETEX", SET_USAGE, [5, MANY], "Sets fields with an expiry"], setWithExpiry),
  expireCommand("HEXPIRE", "seconds", "EX"),
  expireCommand("HPEXPIRE", "milliseconds", "PX"),
  expireCommand("HEXPIREAT", "seconds", "EXAT"),
  expireCommand("HPEXPIREAT", "milliseconds", "PXAT"),
  changeCommand(
    "hash",
    ["HPERSIST", `key ${FIELDS}`, [4, MANY], "Removes the expiry of fields; -1 if a field has none, -2 if it does not exist"],
    (hash, args) => {
      const changes: MemberChange[] = [];
      const reply = parseFieldNames(args).map((name) => {
        const field = hash.get(name);
        if (field === undefined) return -2;
        if (field.expiresAtMs === 0) return -1;
        changes.push({ kind: "expire", name, ttlMs: undefined });
        return 1;
      });
      return { changes, reply };
    },
  ),
  ttlCommand("HTTL", "Returns the TTL of fields in seconds", (atMs, nowMs) => Math.round((atMs - nowMs) / 1000)),
  ttlCommand("HPTTL", "Returns the TTL of fields in milliseconds", (atMs, nowMs) => Math.ceil(atMs - nowMs)),
  ttlCommand("HEXPIRETIME", "Returns the expiry of fields in Unix seconds", (atMs) => Math.round(atMs / 1000)),
  ttlCommand("HPEXPIRETIME", "Returns the expiry of fields in Unix milliseconds", (atMs) => atMs),
];

function setWithExpiry(hash: Collection, args: Args, store: CommandContext): ChangeOutcome {
  const at = args.findIndex((word) => optionName(word) === "FIELDS");
  const options = args.slice(0, Math.max(0, at));
  const count = args[at + 1];
  const pairs = args.slice(at + 2);
  if (at < 0 || pairs.length === 0 || pairs.length !== 2 * parseInteger(count ?? Buffer.from("x")))
    throw syntaxError("HSETEX needs FIELDS, the number of fields, and a value for each field");
  const condition = ["FNX", "FXX"].includes(optionName(options[0])) ? optionName(options[0]) : undefined;
  const [unit, time, ...more] = condition === undefined ? options : options.slice(1);
  const word = optionName(unit);
  if (more.length > 0 || (unit !== undefined && word !== "KEEPTTL" && !EXPIRY_OPTIONS.includes(word)))
    throw syntaxError("HSETEX takes FNX or FXX, and one expiry option");
  const ttlMs = EXPIRY_OPTIONS.includes(word) ? timeToLive(word, time, store.nowMs(), "HSETEX") : undefined;
  const names = pairs.filter((_, i) => i % 2 === 0);
  if (condition !== undefined && names.some((name) => (hash.get(name) !== undefined) !== (condition === "FXX"))) return { reply: 0 };
  const changes = names.map((name, i): MemberChange => {
    if (ttlMs !== undefined && ttlMs <= 0) return { kind: "remove", name };
    return { kind: "set", name, value: pairs[2 * i + 1]!, ttlMs: word === "KEEPTTL" ? "keep" : ttlMs };
  });
  return { changes, reply: 1 };
}

function expireCommand(command: string, time: string, unit: string): Command {
  const about = "Sets the expiry of fields; 2 if a field is deleted at once, 0 if the condition fails, -2 if it does not exist";
  const head: Head = [command, `key ${time} [NX | XX | GT | LT] ${FIELDS}`, [5, MANY], about];
  return changeCommand("hash", head, (hash, [amount, ...rest], store) => {
    const nowMs = store.nowMs();
    const ttlMs = timeToLive(unit, amount, nowMs, command);
    const condition = CONDITIONS.includes(optionName(rest[0])) ? optionName(rest[0]) : undefined;
    const changes: MemberChange[] = [];
    const reply = parseFieldNames(condition === undefined ? rest : rest.slice(1)).map((name) => {
      const atMs = hash.get(name)?.expiresAtMs;
      if (atMs === undefined) return -2;
      if (condition !== undefined && !mayExpire(condition, atMs === 0 ? undefined : atMs - nowMs, ttlMs)) return 0;
      changes.push(ttlMs > 0 ? { kind: "expire", name, ttlMs } : { kind: "remove", name });
      return ttlMs > 0 ? 1 : 2;
    });
    return { changes, reply };
  });
}

function ttlCommand(name: string, about: string, convert: (atMs: number, nowMs: number) => number): Command {
  const head: Head = [name, `key ${FIELDS}`, [4, MANY], `${about}; -1 if a field has no expiry, -2 if it does not exist`];
  return longReadCommand("hash", head, (hash, args, { nowMs }) =>
    collect(parseFieldNames(args), (field) => {
      const atMs = hash.get(field)?.expiresAtMs;
      // A long read shows the fields that were live at its start.
      return atMs === undefined ? -2 : atMs === 0 ? -1 : convert(atMs, Math.min(nowMs(), atMs - 1));
    }),
  );
}

/** Parses `FIELDS count field ...`. Throws CommandError. */
function parseFieldNames([word, count, ...names]: Args): Args {
  if (optionName(word) !== "FIELDS") throw new CommandError("ERR Mandatory argument FIELDS is missing or not at the right position");
  if (count === undefined || parseInteger(count) !== names.length || names.length === 0)
    throw new CommandError("ERR The `numfields` parameter must match the number of arguments");
  return names;
}
