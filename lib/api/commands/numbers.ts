/**
 * Increment commands. The store records the increment instead of the sum, so concurrent increments on two nodes both count after they
 * merge. Increments from other nodes count as soon as they arrive, so two nodes may return the same number at the same moment.
 */
import { ConcordError } from "../../core/errors.ts";
import { CollectionError } from "../../core/interface/collections.ts";
import type { Amount } from "../../core/interface/operation.ts";
import { decimalOf, floatIn, roundedFloat, textOfDecimal, ZERO, type Decimal } from "../../core/policy/decimal.ts";
import { ONE_KEY, parseInteger, type Command, type CommandContext } from "./command.ts";
import { CommandError, wrongType } from "./reply.ts";
import { keyOf, textOf } from "./values.ts";

export const NUMBER_COMMANDS: readonly Command[] = [
  incrementCommand("INCR", 1),
  incrementCommand("DECR", -1),
  incrementCommand("INCRBY", 1, "increment"),
  incrementCommand("DECRBY", -1, "decrement"),
  {
    name: "INCRBYFLOAT",
    usage: "key increment",
    count: [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: "Adds a decimal number, rounded to 20 places",
    async run(store, [key, by]) {
      checkString(store, key!);
      const sum = await increment(store, key!, textOfDecimal(floatOf(by!)), "value is not a valid float");
      return textOfDecimal(decimalOf(sum) ?? ZERO);
    },
  },
];

function incrementCommand(name: string, sign: 1 | -1, by?: string): Command {
  return {
    name,
    usage: by === undefined ? "key" : `key ${by}`,
    count: by === undefined ? [1, 1] : [2, 2],
    effect: "write",
    keys: ONE_KEY,
    about: sign === 1 ? "Increments a number; changes from all nodes add up" : "Decrements a number; changes from all nodes add up",
    async run(store, [key, amount]) {
      const added = sign * (amount === undefined ? 1 : parseInteger(amount));
      return Number(await increment(store, key!, added, "value is not an integer or out of range"));
    },
  };
}

/** Resolves with the text of the new number. `redisText` begins the error for another value, because clients match on it. */
async function increment(store: CommandContext, key: Buffer, by: Amount, redisText: string): Promise<string> {
  try {
    const { values } = await store.values.kv.write([{ kind: "increment", key: keyOf(key), by }], { withValues: true });
    return values![0] === undefined ? String(by) : textOf(values![0].value);
  } catch (error) {
    if (!(error instanceof ConcordError) || error.code !== "invalid" || error instanceof CollectionError) throw error;
    // The store reports a collection itself, unless it is a whole value. One that is there now came from a later command of the pipeline.
    if (store.drafts !== undefined || store.values.get(key)?.collection === undefined) checkString(store, key);
    const { message, limit } = error;
    throw new CommandError(`ERR ${limit === "number-range" ? "increment or decrement would overflow" : redisText}: ${message}`, limit);
  }
}

/** Throws CommandError. */
function checkString({ values }: CommandContext, key: Buffer): void {
  const current = values.get(key);
  if (current !== undefined && values.kindOf(keyOf(key), current) !== "string") throw wrongType();
}

/** Throws CommandError. */
export function floatOf(arg: Buffer): Decimal {
  const text = arg.toString("latin1");
  const number = floatIn(text);
  if (number !== undefined) return number;
  if (/^[+-]?(?:inf(?:inity)?|nan)$/i.test(text)) throw new CommandError("ERR value is NaN or Infinity: no sum would produce a number");
  if (roundedFloat(text) === undefined) throw new CommandError("ERR value is not a valid float");
  throw new CommandError("ERR increment or decrement would overflow: the sum would be over 2^53 - 1", "number-range");
}
