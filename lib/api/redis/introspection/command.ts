/** COMMAND: describes the supported commands in the format of Redis 7.2. */
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { keysOf, MANY, NO_KEYS, optionName, syntaxError } from "../../commands/command.ts";
import { parseGlob } from "../../commands/glob.ts";
import { CommandError, sizeOfReply, Status, type Reply } from "../../commands/reply.ts";
import type { CommandInfo, Session, SessionCommand } from "../session-types.ts";
import { FACTS, type Facts, type KeySpec } from "./facts.ts";

type Table = ReadonlyMap<string, CommandInfo>;

/** A command or a subcommand. */
interface Described {
  readonly name: string;
  /** The command itself, or the one that has this subcommand. */
  readonly command: CommandInfo;
  readonly facts: Facts;
}

export const COMMAND: SessionCommand = {
  name: "COMMAND",
  usage: "[COUNT | LIST | INFO name ... | DOCS name ... | GETKEYS command argument ...]",
  count: [0, MANY],
  keys: NO_KEYS,
  about: "Describes the supported commands",
  run,
};

/** For a command that Redis does not have. */
const NO_FACTS: Facts = { group: "server", categories: [], flags: [], keySpecs: [], tips: [], arity: undefined };

/** In the order in which Redis lists them. */
const CATEGORIES = [
  ..."@keyspace @read @write @set @sortedset @list @hash @string @bitmap @hyperloglog @stream @pubsub".split(" "),
  ..."@admin @fast @slow @blocking @dangerous @connection @transaction @scripting".split(" "),
];

const CATEGORIES_BY_FLAG: Readonly<Record<string, readonly string[]>> = {
  write: ["@write"],
  readonly: ["@read"],
  admin: ["@admin", "@dangerous"],
  pubsub: ["@pubsub"],
  blocking: ["@blocking"],
};

function run({ about: { commands } }: Session, [subcommand, ...args]: readonly Buffer[]): Reply {
  const word = optionName(subcommand);
  if (word === "COUNT" && args.length === 0) return commands.size;
  if (word === "LIST") return list(commands, args);
  if (word === "GETKEYS" && args.length > 0) return keysIn(commands, args);
  const wanted = (args.length === 0 ? [...commands.keys()] : args.map(optionName)).map((name) => find(commands, name));
  if (word === "" || word === "INFO") return infos(wanted);
  if (word === "DOCS") return docs(wanted);
  const advice = "COMMAND takes COUNT, LIST, INFO, DOCS and GETKEYS command";
  throw new CommandError(`ERR unknown subcommand or wrong number of arguments for '${word.slice(0, 40)}': ${advice}`);
}

function find(commands: Table, name: string): Described | undefined {
  const command = commands.get(name.split("|")[0]!);
  const facts = FACTS.get(name) ?? (commands.has(name) ? NO_FACTS : undefined);
  return command && facts && { name, command, facts };
}

function subcommandsOf({ name, command }: Described): Described[] {
  return [...FACTS].filter(([other]) => other.startsWith(`${name}|`)).map(([other, facts]) => ({ name: other, command, facts }));
}

function list(commands: Table, [word, by, value, ...more]: readonly Buffer[]): Reply {
  const all = [...commands.keys()].map((name) => find(commands, name)!).flatMap((one) => [one, ...subcommandsOf(one)]);
  if (word !== undefined && (optionName(word) !== "FILTERBY" || value === undefined || more.length > 0)) throw filterError();
  const wanted = value === undefined ? all : all.filter(filterBy(optionName(by), value.toString("utf8").toLowerCase()));
  return wanted.map(({ name }) => name.toLowerCase());
}

function filterBy(kind: string, value: string): (one: Described) => boolean {
  if (kind === "MODULE") return () => false;
  if (kind === "ACLCAT") return ({ facts }) => categoriesOf(facts).includes(`@${value}`);
  if (kind !== "PATTERN") throw filterError();
  const glob = parseGlob(value);
  return ({ name }) => glob.matches(name.toLowerCase());
}

function filterError(): CommandError {
  return syntaxError("COMMAND LIST takes FILTERBY with MODULE name, ACLCAT category or PATTERN pattern");
}

/** Clients match on these Redis error texts. */
function keysIn(commands: Table, [first, ...args]: readonly Buffer[]): Reply {
  const name = optionName(first);
  const found = find(commands, `${name}|${optionName(args[0])}`) ?? find(commands, name);
  if (found === undefined) throw new CommandError("ERR Invalid command specified");
  if (found.facts.keySpecs.every(({ flags }) => flags === "not_key")) throw new CommandError("ERR The command has no key arguments");
  const arity = arityOf(found);
  if (arity > 0 ? args.length + 1 !== arity : args.length + 1 < -arity)
    throw new CommandError("ERR Invalid number of arguments specified for command");
  const keys = keysOf(found.command, args);
  const lacksKeys = found.facts.keySpecs.some(
    (spec) => spec.kind === "counted" && Number(String(args[spec.index - 1])) > args.length - spec.index,
  );
  if (keys.length > 0 && !lacksKeys) return keys;
  if (found.facts.flags.includes("no_mandatory_keys")) return [];
  throw new CommandError("ERR Invalid arguments specified for command");
}

/** The arity includes the command's name, and a negative one means "at least". */
function arityOf({ command: { count }, facts }: Described): number {
  return facts.arity ?? (count[0] === count[1] ? count[0] + 1 : -count[0] - 1);
}

function infos(wanted: readonly (Described | undefined)[]): Reply {
  const budget = new ReplyBudget();
  return wanted.map((one) => {
    const reply = one === undefined ? null : info(one);
    budget.spend(0, sizeOfReply(reply));
    return reply;
  });
}

function info(one: Described): Reply {
  const { flags, keySpecs, tips } = one.facts;
  const subcommands = subcommandsOf(one);
  const isMovable = keySpecs.some(({ kind }) => kind !== "range");
  return [
    one.name.toLowerCase(),
    // A command that only has subcommands takes at least their name.
    subcommands.length > 0 && one.name !== COMMAND.name ? -2 : arityOf(one),
    statuses(isMovable ? [...flags, "movablekeys"] : flags),
    ...fixedKeys(keySpecs),
    statuses(categoriesOf(one.facts)),
    new Set(tips),
    new Set(keySpecs.map(keySpecReply)),
    subcommands.length === 0 ? new Set() : subcommands.map(info),
  ];
}

function statuses(words: readonly string[]): Reply {
  return new Set(words.map((word) => new Status(word)));
}

function categoriesOf({ flags, categories }: Facts): string[] {
  const implied = flags.flatMap((flag) => CATEGORIES_BY_FLAG[flag] ?? []);
  // A read-only script may still publish, so it is not in @read.
  const fitting = categories.includes("@scripting") ? implied.filter((category) => category !== "@read") : implied;
  const all = [...fitting, ...categories, flags.includes("fast") ? "@fast" : "@slow"];
  return CATEGORIES.filter((category) => all.includes(category));
}

/** The first key, the last key and the step, for clients that do not read key specifications. */
function fixedKeys(keySpecs: readonly KeySpec[]): readonly number[] {
  const ranges = keySpecs.filter((spec) => spec.kind === "range");
  if (ranges.length === 0) return NO_KEYS;
  const { index, last, step } = ranges.at(-1)!;
  return [ranges[0]!.index, last < 0 ? last : index + last, step];
}

function keySpecReply(spec: KeySpec): Reply {
  const [begin, search] = searchOf(spec);
  return mapOf({ flags: statuses(spec.flags.split(" ")), begin_search: begin, find_keys: search });
}

function searchOf(spec: KeySpec): readonly [begin: Reply, keys: Reply] {
  const step = (type: string, fields: Readonly<Record<string, Reply>>): Reply => mapOf({ type, spec: mapOf(fields) });
  switch (spec.kind) {
    case "range":
      return [step("index", { index: spec.index }), step("range", { lastkey: spec.last, keystep: spec.step, limit: 0 })];
    case "counted":
      return [step("index", { index: spec.index }), step("keynum", { keynumidx: 0, firstkey: 1, keystep: 1 })];
    case "half":
      return [step("keyword", { keyword: spec.keyword, startfrom: spec.start }), step("range", { lastkey: -1, keystep: 1, limit: 2 })];
    case "unknown":
      return [step("unknown", {}), step("unknown", {})];
  }
}

function docs(wanted: readonly (Described | undefined)[]): Reply {
  return new Map(
    wanted
      .filter((one) => one !== undefined)
      .map(({ name, command, facts: { group } }) => {
        const summary = `${command.name} ${command.usage}: ${command.about}`;
        return [name.toLowerCase(), mapOf({ summary, group })];
      }),
  );
}

function mapOf(fields: Readonly<Record<string, Reply>>): Reply {
  return new Map(Object.entries(fields));
}
