/** A text in lines, whichever way they end, each with its number. */
import { FormProblem, type Text } from "./found.ts";

/** However a line ends. */
export const LINE_END = /\r\n?|\n/;

export interface Lines {
  /** The number of the first, from 1. */
  readonly from: number;
  readonly lines: readonly string[];
}

/** Longer than any line that a node takes. */
const LINE_CHARS_MAX = 64 * 1024 * 1024;

/** Those of a piece of text at once. The last one may be without an end. */
export async function* linesOf(text: Text): AsyncGenerator<Lines> {
  let from = 1;
  let begun: string[] = [];
  let begunChars = 0;
  let isOldMac: boolean | undefined;
  for await (const given of text) {
    isOldMac ??= !given.includes("\n") && /\r./.test(given);
    const piece = isOldMac ? given.replaceAll("\r", "\n") : given;
    const end = piece.lastIndexOf("\n");
    if (end < 0) {
      begun.push(piece);
      begunChars += piece.length;
      if (begunChars > LINE_CHARS_MAX) throw new FormProblem(`line ${from} does not end: this is no text`);
      continue;
    }
    const lines = (begun.join("") + piece.slice(0, end)).split("\n").map(withoutReturn);
    yield { from, lines };
    from += lines.length;
    begun = [piece.slice(end + 1)];
    begunChars = begun[0]!.length;
  }
  const last = begun.join("");
  if (last !== "") yield { from, lines: [withoutReturn(last)] };
}

/** How many there are in each part, for a form of which nothing but its lines can be wrong. */
export async function* countLines(text: Text): AsyncGenerator<number> {
  for await (const { lines } of linesOf(text)) yield lines.length;
}

function withoutReturn(line: string): string {
  return line.endsWith("\r") ? line.slice(0, -1) : line;
}
