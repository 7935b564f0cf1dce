/**
 * Encodes a sparse set of dots, such as the difference between two stores. Most runs are a single dot, so the gap before a run and a flag
 * for longer runs share one varint. At a density of 1%, a dot takes 1 or 2 bytes instead of writeContext's 3.
 */
import { INCARNATIONS_MAX, malformed, type ByteReader, type ByteWriter } from "../data/codec.ts";
import { Context } from "../data/context.ts";

export function writeScattered(writer: ByteWriter, dots: Context): void {
  writer.varint(dots.incarnationCount);
  for (const incarnation of dots.incarnations()) {
    const ranges = dots.rangesOf(incarnation);
    writer.fixedChars(incarnation);
    writer.varint(ranges.length / 2);
    let last = -1;
    for (let i = 0; i < ranges.length; i += 2) {
      const more = ranges[i + 1]! - ranges[i]!;
      writer.varint(2 * (ranges[i]! - last - 2) + Math.sign(more));
      if (more > 0) writer.varint(more);
      last = ranges[i + 1]!;
    }
  }
}

/** One run can cover 4 billion dots, so `dotsMax` limits the total number of dots and not the number of runs. */
export function readScattered(reader: ByteReader, dotsMax: number): Context {
  const dots = new Context();
  let left = dotsMax;
  const incarnations = reader.varint(Math.min(INCARNATIONS_MAX, reader.left));
  for (let i = 0; i < incarnations; i++) {
    const incarnation = reader.fixedChars(8);
    const count = reader.varint(Math.min(left, reader.left));
    if (count === 0 || dots.highest(incarnation) > 0) throw malformed("an incarnation without dots, or named twice");
    for (let last = -1, range = 0; range < count; range++) {
      const gap = reader.varint(2 * 0xffff_ffff);
      const from = last + 2 + Math.floor(gap / 2);
      const more = gap % 2 === 0 ? 0 : reader.varint(0xffff_ffff);
      if (from + more > 0xffff_ffff || (gap % 2 === 1 && more === 0)) throw malformed("an invalid run of dots");
      left -= more + 1;
      if (left < 0) throw malformed(`more than the limit of ${dotsMax} dots`);
      dots.addRange(incarnation, from, from + more);
      last = from + more;
    }
  }
  return dots;
}
