/** Hash commands. Each field is an entry of its own, so changes of different fields on different nodes all survive. */
import type { Collection, CollectionResult, MemberChange } from "../../../core/interface/collections.ts";
import { textOfDecimal } from "../../../core/policy/decimal.ts";
import { MANY, parseInteger, type Command } from "../command.ts";
import { floatOf } from "../numbers.ts";
import { CommandError, OK } from "../reply.ts";
import { ALL_MEMBERS } from "./bounded.ts";
import {
  changeCommand,
  countAdded,
  listingCommand,
  randomCommand,
  lookupCommand,
  readCommand,
  removeCommand,
  scanCommand,
  writeCommand,
  type Args,
  type Listing,
} from "./command-kinds.ts";

const PAIRS = "key field value [field value ...]";

export const HASH_COMMANDS: readonly Command[] = [
  writeCommand("hash", ["HSET", PAIRS, [3, MANY], "Sets fields"], (args) => fieldsIn("hset", args), countAdded),
  writeCommand(
    "hash",
    ["HMSET", PAIRS, [3, MANY], "Sets fields"],
    (args) => fieldsIn("hmset", args),
    () => OK,
  ),
  changeCommand("hash", ["HSETNX", "key field value", [3, 3], "Sets a field if it does not exist on this node"], (hash, args) =>
    hash.get(args[0]!) === undefined ? { changes: fieldsIn("hsetnx", args), reply: 1 } : { reply: 0 },
  ),
  removeCommand("hash", ["HDEL", "key field [field ...]", [2, MANY], "Deletes fields"]),
  writeCommand(
    "hash",
    ["HINCRBY", "key field increment", [3, 3], "Increments a field; increments from all nodes add up"],
    ([name, by]) => [{ kind: "increment", name: name!, by: parseInteger(by!) }],
    (result) => Number(sumIn(result).toString("latin1")),
  ),
  writeCommand(
    "hash",
    ["HINCRBYFLOAT", "key field increment", [3, 3], "Adds a decimal number to a field"],
    ([name, by]) => [{ kind: "increment", name: name!, by: textOfDecimal(floatOf(by!)) }],
    sumIn,
  ),
  readCommand("hash", ["HGET", "key field", [2, 2], "Returns the value of a field"], (hash, [field]) => valueIn(hash, field!)),
  lookupCommand("hash", ["HMGET", "key field [field ...]", [2, MANY], "Returns the values of several fields"], valueIn),
  allFieldsCommand("HGETALL", "Returns all fields", (fields) => new Map(fields.map(({ name, value }) => [name, value]))),
  allFieldsCommand("HKEYS", "Returns the names of all fields", (fields) => fields.map(({ name }) => name)),
  allFieldsCommand("HVALS", "Returns the values of all fields", (fields) => fields.map(({ value }) => value)),
  readCommand("hash", ["HLEN", "key", [1, 1], "Counts the fields"], (hash) => hash.count),
  readCommand("hash", ["HEXISTS", "key field", [2, 2], "Checks whether a field exists"], (hash, [field]) =>
    Number(hash.get(field!) !== undefined),
  ),
  readCommand(
    "hash",
    ["HSTRLEN", "key field", [2, 2], "Returns the length of a field's value in bytes"],
    (hash, [field]) => valueIn(hash, field!)?.length ?? 0,
  ),
  randomCommand("hash", "HRANDFIELD", "WITHVALUES", ({ value }) => value),
  scanCommand("hash", "HSCAN", "NOVALUES", ({ value }) => value),
];

function allFieldsCommand(name: string, about: string, replyOf: Listing["replyOf"]): Command {
  return listingCommand("hash", [name, "key", [1, 1], about], () => ({ selection: ALL_MEMBERS, replyOf }));
}

function fieldsIn(command: string, args: Args): MemberChange[] {
  if (args.length % 2 === 1) throw new CommandError(`ERR wrong number of arguments for '${command}' command: each field needs a value`);
  const changes: MemberChange[] = [];
  for (let at = 0; at < args.length; at += 2) changes.push({ kind: "set", name: args[at]!, value: args[at + 1]! });
  return changes;
}

function valueIn(hash: Collection, field: Buffer): Buffer | null {
  return hash.get(field)?.value ?? null;
}

function sumIn({ outcomes }: CollectionResult): Buffer {
  return outcomes[0]!.after!.value;
}
