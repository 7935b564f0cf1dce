/** What nodes tell each other of the time, in each ping and each pong, and what a node keeps of it for its next start. */
import { malformed, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import type { BootReading } from "../ports.ts";
import { TRUST, type Trust } from "./time-votes.ts";

export interface ToldTime {
  /** The time by which the sender lets values expire. */
  readonly ms: number;
  /** What the sender's machine shows. */
  readonly clockMs: number;
  /** What the sender took the time to be when it started, as it goes on since. */
  readonly guessMs: number;
  /** By how much `ms` may differ from the time of the node that the sender has it from. */
  readonly errorMs: number;
  readonly ageMs: number;
  readonly trust: Trust;
}

export function writeTime(writer: ByteWriter, { ms, clockMs, guessMs, errorMs, ageMs, trust }: ToldTime): void {
  for (const time of [ms, clockMs, guessMs, errorMs, ageMs]) writer.uint48(wholeMs(time));
  writer.uint8(trust);
}

/** Throws `malformed`. */
export function readTime(reader: ByteReader): ToldTime {
  const [ms, clockMs, guessMs] = [reader.uint48(), reader.uint48(), reader.uint48()];
  const [errorMs, ageMs] = [reader.uint48(), reader.uint48()];
  const trust = reader.uint8();
  if (trust > TRUST.sure) throw malformed("a time of unknown worth");
  return { ms, clockMs, guessMs, errorMs, ageMs, trust: trust as Trust };
}

export interface KeptTime {
  readonly told: ToldTime;
  /** Of the same moment: a process that starts before the machine does knows by it how much time has passed. */
  readonly boot: BootReading;
}

/** One line that a person can read as well. */
export function encodeKept(kept: KeptTime): string {
  return `${JSON.stringify(kept)}\n`;
}

/** Undefined for what is not that: then nothing is known, as after a first start. */
export function decodeKept(text: string): KeptTime | undefined {
  try {
    const { told, boot } = JSON.parse(text) as KeptTime;
    const numbers = [told.ms, told.clockMs, told.guessMs, told.errorMs, told.ageMs, told.trust, boot.uptimeMs, boot.countedMs];
    const isWhole = numbers.every((number) => Number.isFinite(number)) && Object.values(TRUST).includes(told.trust);
    return isWhole ? { told, boot } : undefined;
  } catch {
    return undefined;
  }
}

function wholeMs(ms: number): number {
  return Math.min(Math.max(0, Math.floor(ms)), 0xffff_ffff_ffff);
}
