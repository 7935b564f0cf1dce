/** Bit commands. Bit 0 is the most significant bit of a string's first byte. Like SETRANGE, a write replaces the whole string. */
import { ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { MANY, ONE_KEY, optionName, syntaxError, type Command, type CommandContext } from "../command.ts";
import { CommandError, type Reply } from "../reply.ts";
import { keyOf } from "../values.ts";
import { bitAt, checkWritable, grownTo, parseInt64, parseOffset, setBitAt } from "./bit-offsets.ts";
import { readString, rewriteString } from "./string-access.ts";

const EMPTY = new Uint8Array(0);

export const BIT_COMMANDS: readonly Command[] = [
  {
    name: "GETBIT",
    usage: "key offset",
    count: [2, 2],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns one bit of a string",
    run(store, [key, offset]) {
      const at = parseOffset(offset!);
      return bitAt(readString(store, key!) ?? EMPTY, at);
    },
  },
  {
    name: "SETBIT",
    usage: "key offset bit",
    count: [3, 3],
    effect: "grouped",
    keys: ONE_KEY,
    about: "Sets one bit of a string, and returns the previous one",
    run: setBit,
  },
  {
    name: "BITCOUNT",
    usage: "key [start end [BYTE | BIT]]",
    count: [1, 4],
    effect: "read",
    keys: ONE_KEY,
    about: "Counts the bits that are 1",
    run: countBits,
  },
  {
    name: "BITPOS",
    usage: "key bit [start [end [BYTE | BIT]]]",
    count: [2, 5],
    effect: "read",
    keys: ONE_KEY,
    about: "Returns the position of the first bit with this value, or -1",
    run: findBit,
  },
  {
    name: "BITOP",
    usage: "operation destination key [key ...]",
    count: [3, MANY],
    effect: "grouped",
    keys: [2, -1, 1],
    about: "Combines strings with AND, OR, XOR or NOT, stores the result and returns its length",
    run: combineStrings,
  },
];

function setBit(store: CommandContext, [key, offset, value]: readonly Buffer[]): Promise<Reply> {
  const at = parseOffset(offset!);
  checkWritable(store, at + 1);
  const bit = ["0", "1"].indexOf(value!.toString("latin1"));
  if (bit < 0) throw new CommandError("ERR bit is not an integer or out of range");
  return store.groups.run(store, [key!], async (draft) => {
    const before = readString(draft, key!) ?? EMPTY;
    if (bitAt(before, at) === bit && at < before.length * 8) return bit;
    const after = grownTo(before, at + 1);
    setBitAt(after, at, bit);
    await rewriteString(draft, key!, after);
    return bitAt(before, at);
  });
}

/** As the client gave it: both ends are inclusive, and negative ones count from the end. */
interface Range {
  readonly start: number;
  readonly end: number;
  readonly unitBits: 1 | 8;
}

function parseRange([start, end, unit]: readonly Buffer[]): Range {
  const range = { start: start === undefined ? 0 : Number(parseInt64(start)), end: end === undefined ? -1 : Number(parseInt64(end)) };
  if (unit !== undefined && !["BIT", "BYTE"].includes(optionName(unit))) throw syntaxError("the unit of a range is BYTE or BIT");
  return { ...range, unitBits: optionName(unit) === "BIT" ? 1 : 8 };
}

/** The first bit of the range, and the one after its last. */
function bitsOf({ start, end, unitBits }: Range, bytes: Uint8Array): readonly [from: number, to: number] {
  const units = (bytes.length * 8) / unitBits;
  const indexOf = (at: number): number => (at < 0 ? Math.max(0, units + at) : at);
  return [indexOf(start) * unitBits, Math.min(indexOf(end) + 1, units) * unitBits];
}

/** Adds the bits in pairs, then in fours, and then the four bytes. */
function onesIn(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555);
  const fours = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((fours + (fours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

function countBits(store: CommandContext, [key, ...bounds]: readonly Buffer[]): Reply {
  const bytes = readString(store, key!);
  if (bytes === undefined) return 0;
  if (bounds.length === 1) throw syntaxError("BITCOUNT takes a start and an end, or neither");
  const range = parseRange(bounds);
  if (range.start < 0 && range.end < range.start) return 0;
  const [from, to] = bitsOf(range, bytes);
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let count = 0;
  let at = from;
  for (; at < to && at % 8 !== 0; at++) count += bitAt(bytes, at);
  for (; at + 32 <= to; at += 32) count += onesIn(words.getInt32(at >>> 3, true));
  for (; at < to; at++) count += bitAt(bytes, at);
  return count;
}

function findBit(store: CommandContext, [key, value, ...bounds]: readonly Buffer[]): Reply {
  const bit = Number(parseInt64(value!));
  if (bit !== 0 && bit !== 1) throw new CommandError("ERR The bit argument must be 1 or 0.");
  const bytes = readString(store, key!);
  if (bytes === undefined) return bit === 1 ? -1 : 0;
  const [from, to] = bitsOf(parseRange(bounds), bytes);
  const byteWithout = bit === 1 ? 0 : 0xff;
  for (let at = from; at < to;) {
    if (bitAt(bytes, at) === bit) return at;
    at += at % 8 === 0 && bytes[at >>> 3] === byteWithout ? 8 : 1;
  }
  // Without an end, the string counts as padded with zeros.
  return bit === 0 && bounds.length < 2 && from < to ? to : -1;
}

type Combine = (a: number, b: number) => number;

/** NOT has one input, which it combines with itself. */
const OPERATIONS: ReadonlyMap<string, Combine> = new Map<string, Combine>([
  ["AND", (a, b) => a & b],
  ["OR", (a, b) => a | b],
  ["XOR", (a, b) => a ^ b],
  ["NOT", (a) => ~a],
]);

function combineStrings(store: CommandContext, [operation, destination, ...sources]: readonly Buffer[]): Promise<Reply> {
  const word = optionName(operation);
  const combine = OPERATIONS.get(word);
  if (combine === undefined) throw syntaxError("BITOP takes AND, OR, XOR or NOT");
  if (word === "NOT" && sources.length > 1) throw new CommandError("ERR BITOP NOT must be called with a single source key.");
  return store.groups.run(store, [destination!, ...sources], async (draft) => {
    const inputs = readAll(draft, sources);
    const result = grownTo(inputs[0]!, 8 * inputs.reduce((longest, { length }) => Math.max(longest, length), 0));
    // A shorter input counts as padded with zeros, so each costs as much as the longest.
    new ReplyBudget().expect(inputs.length, inputs.length * result.length);
    for (const input of word === "NOT" ? inputs : inputs.slice(1))
      for (let at = 0; at < result.length; at++) result[at] = combine(result[at]!, at < input.length ? input[at]! : 0);
    const { values } = draft;
    await values.kv.write([result.length === 0 ? { kind: "delete", key: keyOf(destination!) } : values.stringWrite(destination!, result)]);
    return result.length;
  });
}

function readAll(store: CommandContext, keys: readonly Buffer[]): Uint8Array[] {
  const budget = new ReplyBudget();
  return keys.map((key) => {
    const bytes = readString(store, key) ?? EMPTY;
    budget.spend(1, bytes.length);
    return bytes;
  });
}
