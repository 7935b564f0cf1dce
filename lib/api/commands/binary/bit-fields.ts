/** BITFIELD and BITFIELD_RO: integers of 1 to 64 bits at any offset of a string. */
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../command.ts";
import { CommandError, integerReply, type Reply } from "../reply.ts";
import { bitAt, checkWritable, grownTo, parseInt64, parseOffset, setBitAt } from "./bit-offsets.ts";
import { readString, rewriteString } from "./string-access.ts";

interface Field {
  readonly isSigned: boolean;
  readonly bits: number;
  readonly offset: number;
}

const OVERFLOWS = ["WRAP", "SAT", "FAIL"] as const;

type Overflow = (typeof OVERFLOWS)[number];

type Write = { readonly kind: "SET" | "INCRBY"; readonly field: Field; readonly number: bigint; readonly overflow: Overflow };

type Step = { readonly kind: "GET"; readonly field: Field } | Write;

const EMPTY = new Uint8Array(0);

export const BIT_FIELD_COMMANDS: readonly Command[] = [
  {
    name: "BITFIELD",
    usage:
      "key [GET encoding offset ...] [OVERFLOW WRAP | SAT | FAIL] [SET encoding offset integer ...] [INCRBY encoding offset increment ...]",
    count: [1, MANY],
    effect: "grouped",
    keys: ONE_KEY,
    about: "Reads, sets and increments integers within a string",
    run(store, [key, ...args]) {
      const steps = parseSteps(args);
      const bits = steps.reduce((most, { kind, field }) => (kind === "GET" ? most : Math.max(most, field.offset + field.bits)), 0);
      checkWritable(store, bits);
      return store.groups.run(store, [key!], (draft) => change(draft, key!, steps, bits));
    },
  },
  {
    name: "BITFIELD_RO",
    usage: "key [GET encoding offset ...]",
    count: [1, MANY],
    effect: "read",
    keys: ONE_KEY,
    about: "Reads integers within a string",
    run(store, [key, ...args]) {
      const steps = parseSteps(args);
      if (steps.some(({ kind }) => kind !== "GET")) throw new CommandError("ERR BITFIELD_RO only supports the GET subcommand");
      const bytes = readString(store, key!) ?? EMPTY;
      return steps.map(({ field }) => integerReply(read(bytes, field)));
    },
  },
];

function parseSteps(args: readonly Buffer[]): Step[] {
  const steps: Step[] = [];
  let overflow: Overflow = "WRAP";
  for (let at = 0; at < args.length;) {
    const kind = optionName(args[at++]);
    const left = args.length - at;
    if (kind === "OVERFLOW" && left >= 1) overflow = parseOverflow(args[at++]!);
    else if (kind === "GET" && left >= 2) steps.push({ kind, field: parseField(args[at++]!, args[at++]!) });
    else if ((kind === "SET" || kind === "INCRBY") && left >= 3)
      steps.push({ kind, field: parseField(args[at++]!, args[at++]!), number: parseInt64(args[at++]!), overflow });
    else throw syntaxError("BITFIELD takes GET encoding offset, SET or INCRBY encoding offset integer, and OVERFLOW");
  }
  return steps;
}

function parseOverflow(arg: Buffer): Overflow {
  const overflow = OVERFLOWS.find((word) => word === optionName(arg));
  if (overflow === undefined) throw new CommandError("ERR Invalid OVERFLOW type specified: use WRAP, SAT or FAIL");
  return overflow;
}

function parseField(encoding: Buffer, offset: Buffer): Field {
  const [, sign, digits] = /^([iu])([1-9]\d?)$/.exec(encoding.toString("latin1")) ?? [];
  const isSigned = sign === "i";
  const bits = Number(digits);
  if (bits <= (isSigned ? 64 : 63)) return { isSigned, bits, offset: parseOffset(offset, bits) };
  throw new CommandError("ERR Invalid bitfield type. The types are i1 to i64 and u1 to u63");
}

/** As in Redis, the string grows to `bits` even if every write overflows. */
async function change(draft: CommandContext, key: Buffer, steps: readonly Step[], bits: number): Promise<Reply> {
  const before = readString(draft, key) ?? EMPTY;
  const after = grownTo(before, bits);
  const replies = steps.map((step) => (step.kind === "GET" ? integerReply(read(after, step.field)) : apply(after, step)));
  if (!after.equals(before)) await rewriteString(draft, key, after);
  return replies;
}

/** SET replies with the old number, INCRBY with the new one. */
function apply(bytes: Uint8Array, { kind, field, number, overflow }: Write): Reply {
  const old = read(bytes, field);
  // Redis reads a negative number for an unsigned field as a large positive one.
  const given = field.isSigned ? number : BigInt.asUintN(64, number);
  const fitted = fit(kind === "SET" ? given : old + number, field, overflow);
  if (fitted === undefined) return null;
  for (let i = 0; i < field.bits; i++) setBitAt(bytes, field.offset + i, Number((fitted >> BigInt(field.bits - 1 - i)) & 1n));
  return integerReply(kind === "SET" ? old : fitted);
}

/** Undefined if the number does not fit and the mode is FAIL. */
function fit(number: bigint, field: Field, overflow: Overflow): bigint | undefined {
  const wrapped = wrap(number, field);
  if (wrapped === number || overflow === "WRAP") return wrapped;
  if (overflow === "FAIL") return undefined;
  const max = 2n ** BigInt(field.isSigned ? field.bits - 1 : field.bits) - 1n;
  return number > max ? max : wrap(max + 1n, field);
}

function wrap(number: bigint, { isSigned, bits }: Field): bigint {
  return isSigned ? BigInt.asIntN(bits, number) : BigInt.asUintN(bits, number);
}

function read(bytes: Uint8Array, field: Field): bigint {
  let number = 0n;
  for (let at = field.offset; at < field.offset + field.bits; at++) number = (number << 1n) | BigInt(bitAt(bytes, at));
  return wrap(number, field);
}
