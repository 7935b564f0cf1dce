/** Splits text into numbered lines. LF, CRLF and CR all end a line, in any mix. */
import { RECORD_CHARS_MAX, recordTooLong, type Text } from "./records.ts";

export const LINE_END = /\r\n?|\n/;

export interface Lines {
  /** The number of the first line, from 1. */
  readonly from: number;
  readonly lines: readonly string[];
}

/** Yields the lines that each chunk completes. The last line needs no line end. */
export async function* linesOf(text: Text, charsMax = RECORD_CHARS_MAX): AsyncGenerator<Lines> {
  let from = 1;
  let pending = "";
  let afterReturn = false;
  for await (const chunk of text) {
    if (chunk === "") continue;
    // A CRLF may be split between two chunks.
    const fresh = afterReturn && chunk.startsWith("\n") ? chunk.slice(1) : chunk;
    afterReturn = chunk.endsWith("\r");
    const lines = fresh.split(fresh.includes("\r") ? LINE_END : "\n");
    lines[0] = pending + lines[0];
    const tooLong = lines.findIndex((line) => line.length > charsMax);
    if (tooLong >= 0) throw recordTooLong(from + tooLong, charsMax);
    pending = lines.pop()!;
    if (lines.length > 0) yield { from, lines };
    from += lines.length;
  }
  if (pending !== "") yield { from, lines: [pending] };
}

export function isBlank(line: string): boolean {
  return !/\S/.test(line);
}
