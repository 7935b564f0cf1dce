/**
 * Increment commands. The store records the increment instead of the sum, so concurrent increments on two nodes both count after they
 * merge.
 */
import { decimalOf, PLACES_MAX, textOfDecimal, type Decimal } from "../../core/policy/decimal.ts";
import { membersOf } from "../../core/json/json-parts.ts";
import { ONE_KEY, parseInteger, type Command, type Store } from "./command.ts";
import { CommandError } from "./reply.ts";
import { keyOf, unquoteJson, textOf, textOfPart, type Kind } from "./values.ts";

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
    about: "Adds a decimal number, without rounding",
    run: (store, [key, by]) =>
      runIfKind("string", store, key!, async () => textOfDecimal(await store.counters.addDecimal(keyOf(key!), floatOf(by!)))),
  },
  {
    name: "HINCRBY",
    usage: "key field increment",
    count: [3, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Increments a field; increments from all nodes add up",
    run(store, [key, field, by]) {
      const added = { units: BigInt(parseInteger(by!)), places: 0 };
      return runIfKind("hash", store, key!, async () => {
        const current = fieldIn(store, key!, field!);
        if (current !== undefined && decimalOf(current)?.places !== 0) throw new CommandError("ERR hash value is not an integer");
        return Number(textOfDecimal(await store.counters.addToField(keyOf(key!), textOfPart(field!), added)));
      });
    },
  },
  {
    name: "HINCRBYFLOAT",
    usage: "key field increment",
    count: [3, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Adds a decimal number to a field",
    run: (store, [key, field, by]) =>
      runIfKind("hash", store, key!, async () => {
        const current = fieldIn(store, key!, field!);
        if (current !== undefined && decimalOf(current) === undefined) throw new CommandError("ERR hash value is not a float");
        return textOfDecimal(await store.counters.addToField(keyOf(key!), textOfPart(field!), floatOf(by!)));
      }),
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
        if (error instanceof CommandError) checkKind("string", store, key!);
        throw error;
      });
    },
  };
}

async function runIfKind<T>(kind: Kind, store: Store, key: Buffer, run: () => Promise<T>): Promise<T> {
  checkKind(kind, store, key);
  return run();
}

/** Throws CommandError. */
function checkKind(kind: Kind, { values }: Store, key: Buffer): void {
  const current = values.get(key);
  if (current !== undefined && values.kindOf(keyOf(key), current) !== kind)
    throw new CommandError("WRONGTYPE Operation against a key holding the wrong kind of value");
}

function fieldIn({ values }: Store, key: Buffer, field: Buffer): string | undefined {
  const current = values.get(key);
  const json = current && membersOf(textOf(current.value))?.get(textOfPart(field));
  return json === undefined ? undefined : unquoteJson(json);
}

/** Throws CommandError. */
function floatOf(arg: Buffer): Decimal {
  // Redis accepts `.5`, `+5` and `5.` as numbers.
  const text = arg
    .toString("latin1")
    .replace(/^\+/, "")
    .replace(/^(-?)\./, "$10.")
    .replace(/^(-?\d+)\.(?!\d)/, "$1");
  const number = decimalOf(text);
  if (number !== undefined) return number;
  if (/^-?(?:inf(?:inity)?|nan)$/i.test(text)) throw new CommandError("ERR value is NaN or Infinity: no sum would produce a number");
  throw new CommandError(`ERR value is not a valid float: at most ${PLACES_MAX} decimal places are allowed`);
}
