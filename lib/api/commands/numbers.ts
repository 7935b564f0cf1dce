/**
 * Commands that add to numbers. What two nodes add while they are apart is added up on both afterwards: the store is told how much comes to it, and not what
 * the sum is.
 */
import { decimalOf, PLACES_MAX, textOfDecimal, type Decimal } from "../../core/policy/decimal.ts";
import { membersOf } from "../../core/json/json-parts.ts";
import { ONE_KEY, wholeNumber, type Command, type Store } from "./command.ts";
import { Refused } from "./reply.ts";
import { keyOf, lettersOf, textOf, textOfPart, type Kind } from "./values.ts";

export const NUMBER_COMMANDS: readonly Command[] = [
  counting("INCR", 1),
  counting("DECR", -1),
  counting("INCRBY", 1, "increment"),
  counting("DECRBY", -1, "decrement"),
  {
    name: "INCRBYFLOAT",
    takes: "key increment",
    count: [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: "Adds a number that may have a fraction; nothing of it is rounded",
    run: (store, [key, by]) =>
      ofKind("string", store, key!, async () => textOfDecimal(await store.counters.addDecimal(keyOf(key!), floatOf(by!)))),
  },
  {
    name: "HINCRBY",
    takes: "key field increment",
    count: [3, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Adds to a field, as all nodes may at once",
    run(store, [key, field, by]) {
      const added = { units: BigInt(wholeNumber(by!)), places: 0 };
      return ofKind("hash", store, key!, async () => {
        const held = fieldIn(store, key!, field!);
        if (held !== undefined && decimalOf(held)?.places !== 0) throw new Refused("ERR hash value is not an integer");
        return Number(textOfDecimal(await store.counters.addToField(keyOf(key!), textOfPart(field!), added)));
      });
    },
  },
  {
    name: "HINCRBYFLOAT",
    takes: "key field increment",
    count: [3, 3],
    effect: "change",
    keys: ONE_KEY,
    about: "Adds a number that may have a fraction to a field",
    run: (store, [key, field, by]) =>
      ofKind("hash", store, key!, async () => {
        const held = fieldIn(store, key!, field!);
        if (held !== undefined && decimalOf(held) === undefined) throw new Refused("ERR hash value is not a float");
        return textOfDecimal(await store.counters.addToField(keyOf(key!), textOfPart(field!), floatOf(by!)));
      }),
  },
];

function counting(name: string, sign: 1 | -1, by?: string): Command {
  return {
    name,
    takes: by === undefined ? "key" : `key ${by}`,
    count: by === undefined ? [1, 1] : [2, 2],
    effect: "change",
    keys: ONE_KEY,
    about: sign === 1 ? "Adds to a number, as all nodes may at once" : "Takes from a number, as all nodes may at once",
    run: (store, [key, much]) => {
      const added = sign * (much === undefined ? 1 : wholeNumber(much));
      return store.counters.add(keyOf(key!), added).catch((error: unknown) => {
        checkKind("string", store, key!);
        throw error;
      });
    },
  };
}

async function ofKind<T>(kind: Kind, store: Store, key: Buffer, run: () => Promise<T>): Promise<T> {
  checkKind(kind, store, key);
  return run();
}

/** Throws Refused. */
function checkKind(kind: Kind, { values }: Store, key: Buffer): void {
  const held = values.get(key);
  if (held !== undefined && values.kindOf(keyOf(key), held) !== kind)
    throw new Refused("WRONGTYPE Operation against a key holding the wrong kind of value");
}

function fieldIn({ values }: Store, key: Buffer, field: Buffer): string | undefined {
  const held = values.get(key);
  const json = held && membersOf(textOf(held.value))?.get(textOfPart(field));
  return json === undefined ? undefined : lettersOf(json);
}

/** Throws Refused. */
function floatOf(given: Buffer): Decimal {
  // `.5`, `+5` and `5.` are numbers to Redis.
  const text = given
    .toString("latin1")
    .replace(/^\+/, "")
    .replace(/^(-?)\./, "$10.")
    .replace(/^(-?\d+)\.(?!\d)/, "$1");
  const number = decimalOf(text);
  if (number !== undefined) return number;
  if (/^-?(?:inf(?:inity)?|nan)$/i.test(text)) throw new Refused("ERR value is NaN or Infinity: no sum would produce a number");
  throw new Refused(`ERR value is not a valid float: it has ${PLACES_MAX} places after the point at most`);
}
