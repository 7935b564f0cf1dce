/**
 * The form of `concord export`: a line that says what it is, the lines of GET /v1/export, and a last one with their number and a checksum.
 *
 * The checksum is that of the lines as text, each with one line end. So a file is still whole when an editor or a shell has given it other line ends or another
 * encoding, and is not when anything in it was changed or is missing.
 */
import { createHash } from "node:crypto";
import { FormProblem, type Found, type ReadOptions, type Text } from "./found.ts";
import { linesOf } from "./lines.ts";
import { foundInLine } from "./pairs.ts";

const BEGIN = '{"concord":"export"';
const END = '{"concord":"end"';

/** Of the form; a reader takes those that it knows. */
const VERSION = 1;

export function isOwnForm(text: string): boolean {
  return text.startsWith(BEGIN);
}

export interface OwnHeader {
  /** Keys that begin otherwise were not asked for, and say nothing by being missing. */
  readonly prefix: string;
}

/** Writes the lines around those of a node. */
export class OwnFormWriter {
  readonly #hash = createHash("sha256");
  #keys = 0;

  get keys(): number {
    return this.#keys;
  }

  begin(header: OwnHeader): string {
    const line = `${BEGIN},"version":${VERSION},"prefix":${JSON.stringify(header.prefix)}}\n`;
    this.#hash.update(line);
    return line;
  }

  /** `lines`: whole ones, with their ends. */
  add(lines: Uint8Array, keys: number): void {
    this.#hash.update(lines);
    this.#keys += keys;
  }

  end(): string {
    return `${END},"keys":${this.#keys},"sha256":"${this.#hash.digest("hex")}"}\n`;
  }
}

/** Throws FormProblem for a form of later. */
export function readHeader(firstLine: string): OwnHeader {
  const { version, prefix } = parse(firstLine);
  if (version === VERSION && typeof prefix === "string") return { prefix };
  throw new FormProblem(`the file is an export of version ${JSON.stringify(version)}, which this program does not read: take a newer one`);
}

/** Throws FormProblem at the end when something is missing or was changed. */
export async function* readOwnForm(
  text: Text,
  { isChecked = false }: Pick<ReadOptions, "isChecked"> = {},
): AsyncGenerator<readonly Found[]> {
  const check = isChecked ? undefined : new Check();
  for await (const { from, lines } of linesOf(text)) {
    check?.add(from, lines);
    yield lines.flatMap((line, i) => (isBlank(line) || from + i === 1 || line.startsWith(END) ? [] : [foundInLine(line, from + i)]));
  }
  check?.end();
}

/** The same without a look at the keys: how many there are in each part. */
export async function* checkOwnForm(text: Text): AsyncGenerator<number> {
  const check = new Check();
  for await (const { from, lines } of linesOf(text)) {
    yield check.add(from, lines);
  }
  check.end();
}

/** For whoever has changed it on purpose. */
const MEANT = "if that was meant, delete its first line and its last";

function isBlank(line: string): boolean {
  return !/\S/.test(line);
}

/** Holds a file against its last line. */
class Check {
  readonly #hash = createHash("sha256");
  #lines = 0;
  #last = 1;
  #end: string | undefined;

  /** Returns how many keys there are. Throws FormProblem. */
  add(from: number, given: readonly string[]): number {
    const lines = given.filter((line) => !isBlank(line));
    this.#last = from + given.length - 1;
    const at = lines.findIndex((line) => line.startsWith(END));
    if (lines.length > 0 && (this.#end !== undefined || (at >= 0 && at < lines.length - 1))) {
      const end = this.#end === undefined ? given.indexOf(lines[at]!) : -1;
      const behind = from + given.findIndex((line, i) => i > end && !isBlank(line));
      throw new FormProblem(`line ${behind} stands behind the end of the export: are these two files in one?`);
    }
    if (at >= 0) this.#end = lines[at];
    const before = at < 0 ? lines : lines.slice(0, at);
    this.#lines += before.length;
    if (before.length > 0) this.#hash.update(`${before.join("\n")}\n`);
    return before.length - (from === 1 ? 1 : 0);
  }

  /** Throws FormProblem. */
  end(): void {
    if (this.#end === undefined)
      throw new FormProblem(`the file is cut short: it ends at line ${this.#last}, without the last line of an export`);
    // The first line is no key.
    const keys = this.#lines - 1;
    const { keys: told, sha256 } = parse(this.#end);
    if (told !== keys)
      throw new FormProblem(`the file is not whole: it has ${keys} keys, and its last line says ${String(told)}; ${MEANT}`);
    if (sha256 !== this.#hash.digest("hex"))
      throw new FormProblem(`the file was changed since it was written: its checksum is another one; ${MEANT}`);
  }
}

function parse(line: string): Readonly<Record<string, unknown>> {
  try {
    return JSON.parse(line) as Record<string, unknown>;
  } catch {
    return {};
  }
}
