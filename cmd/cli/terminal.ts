/** Terminal output helpers: colours, tables, line wrapping, and escaping of control characters in untrusted text. */
import { fstatSync } from "node:fs";
import { styleText } from "node:util";

export type Colour = "red" | "green" | "yellow" | "blue" | "magenta" | "cyan" | "gray" | "bold";
export type Paint = (colour: Colour, text: string) => string;

/** The parts of process.stdout and process.stderr that commands use. */
export interface Output {
  readonly isTTY?: boolean;
  readonly columns?: number;
  hasColors?(): boolean;
  /** Used to distinguish a file from a pipe. */
  readonly fd?: number;
  write(text: string | Uint8Array, done?: (error?: Error | null) => void): boolean;
}

/** Node's hasColors respects NO_COLOR, FORCE_COLOR and dumb terminals. */
export function createPaint(output: Output): Paint {
  const coloured = output.isTTY === true && output.hasColors?.() === true;
  return (colour, text) => (coloured ? styleText(colour, text, { validateStream: false }) : text);
}

/** Whether the stream is redirected from or to a regular file. */
export function isFile({ fd }: { readonly fd?: number }): boolean {
  try {
    return fd !== undefined && fstatSync(fd).isFile();
  } catch {
    return false;
  }
}

/** Aligns rows of equal length in columns. The last column is not padded. */
export function table(rows: readonly (readonly string[])[]): string[] {
  const widths = rows.reduce<number[]>((widest, row) => row.map((cell, i) => Math.max(widest[i] ?? 0, cell.length)), []);
  return rows.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join("  ")
      .trimEnd(),
  );
}

/** Escapes control characters (including C1) and bidirectional overrides. `keepLines` preserves line breaks and tabs. */
export function printable(text: string, { keepLines = false } = {}): string {
  return text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, (character) => {
    if (keepLines && (character === "\n" || character === "\t")) return character;
    return `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, "0")}`;
  });
}

/** Escapes everything that is written to a terminal, and nothing in a pipe or a file. JSON stays valid. Each write must be whole text. */
export function printableOutput(output: Output): Output {
  if (output.isTTY !== true) return output;
  return {
    isTTY: true,
    write: (text, done) => output.write(printable(Buffer.from(text).toString("utf8").replaceAll("\r\n", "\n"), { keepLines: true }), done),
  };
}

/** Wraps at spaces. A word longer than the line is not split. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    if (line !== "" && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else line = line === "" ? word : `${line} ${word}`;
  }
  return [...lines, line];
}

/** Writes with backpressure, so memory use stays bounded when the reader is slow. */
export async function writeAll(output: Output, text: string | Uint8Array): Promise<void> {
  await new Promise<void>((resolve, reject) =>
    output.write(text, (error) => (error === undefined || error === null ? resolve() : reject(error))),
  );
}

/** Quotes text for a POSIX shell. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
