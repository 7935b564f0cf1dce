/** Single bits of a string, and the arguments that address them. */
import type { CommandContext } from "../command.ts";
import { CommandError } from "../reply.ts";

/** Redis's limit. Reading beyond the end of a string gives zeros. */
const OFFSET_END = 2 ** 32;

const BAD_OFFSET = "ERR bit offset is not an integer or out of range";

/** With `fieldBits`, the form `#n` means the nth field of that width. Throws CommandError. */
export function parseOffset(arg: Buffer, fieldBits?: number): number {
  const [, sign, digits] = /^(#?)(0|[1-9]\d{0,9})$/.exec(arg.toString("latin1")) ?? [];
  const offset = Number(digits) * (sign === "#" ? (fieldBits ?? NaN) : 1);
  if (offset < OFFSET_END) return offset;
  throw new CommandError(BAD_OFFSET);
}

/** Throws CommandError unless a value can have this many bits. */
export function checkWritable({ valueBytesMax }: CommandContext, bits: number): void {
  if (bits > valueBytesMax * 8)
    throw new CommandError(
      `${BAD_OFFSET}: a value is limited to ${valueBytesMax * 8} bits; use several keys, or raise --max-value`,
      "value-size",
    );
}

/** Throws CommandError. */
export function parseInt64(arg: Buffer): bigint {
  const text = arg.toString("latin1");
  const number = /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? BigInt(text) : undefined;
  if (number !== undefined && number === BigInt.asIntN(64, number)) return number;
  throw new CommandError("ERR value is not an integer or out of range");
}

export function bitAt(bytes: Uint8Array, at: number): number {
  return at < bytes.length * 8 ? (bytes[at >>> 3]! >> (7 - (at & 7))) & 1 : 0;
}

export function setBitAt(bytes: Uint8Array, at: number, bit: number): void {
  const mask = 0x80 >> (at & 7);
  bytes[at >>> 3] = (bytes[at >>> 3]! & ~mask) | (bit * mask);
}

/** A copy, padded with zeros to at least this many bits. */
export function grownTo(bytes: Uint8Array, bits: number): Buffer {
  const copy = Buffer.alloc(Math.max(bytes.length, Math.ceil(bits / 8)));
  copy.set(bytes);
  return copy;
}
