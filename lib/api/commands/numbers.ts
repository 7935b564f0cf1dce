/**
 * Increment commands. The store records the increment instead of the sum, so concurrent increments on two nodes both count after they
 * merge.
 */
import { floatIn, roundedFloat, textOfDecimal, type Decimal } from "../../core/policy/decimal.ts";
import { ONE_KEY, parseInteger, type Command, type CommandContext } from "./command.ts";
import { CommandError, wrongType } from "./reply.ts";
import { keyOf } from "./values.ts";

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
    run(store, [key, by]) {
      checkString(store, key!);
      return store.counters.addDecimal(keyOf(key!), floatOf(by!)).then(textOfDecimal);
    },
  },
];

function incrementCommand(name: string, sign: 1 | -1, by?: string): Command {
  return {
    name,
    usage: by === undefined ? "key" : `key ${by}`,
    count: by === undefined ? [1, 1] : [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: sign === 1 ? "Increments a number; changes from all nodes add up" : "Decrements a number; changes from all nodes add up",
    run: (store, [key, amount]) => {
      const added = sign * (amount === undefined ? 1 : parseInteger(amount));
      return store.counters.add(keyOf(key!), added).catch((error: unknown) => {
        if (error instanceof CommandError) checkString(store, key!);
        throw error;
      });
    },
  };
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
  throw new CommandError("ERR increment or decrement would overflow: the sum would be over 2^53 - 1");
}
