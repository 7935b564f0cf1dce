/**
 * Rows of cells, as spreadsheets save them: with whatever between the cells, quotes around those that hold it, and line ends within quotes. Papa Parse reads them, a
 * piece at a time. This is the only file that knows it.
 */
import Papa from "papaparse";
import { FormProblem, type Text } from "../found.ts";

export interface Row {
  /** Where it begins, from 1. */
  readonly line: number;
  readonly cells: readonly string[];
}

/** What stands between cells. "Text (separated by tabs)" is what some spreadsheets call CSV, too. */
export const SEPARATORS = [",", ";", "\t", "|"] as const;

/** More than a row can have whose values a node takes. */
const ROW_CHARS_MAX = 64 * 1024 * 1024;

export async function* rowsOf(text: Text, separator: string): AsyncGenerator<readonly Row[]> {
  const rows = new Rows(separator);
  for await (const piece of text) yield rows.push(piece, false);
  yield rows.push("", true);
}

/** The rows that are whole in the beginning of a file, up to one that is wrong: that is told when the file is read in earnest. */
export function firstRows(text: string, separator: string, isWhole: boolean): readonly Row[] {
  return new Rows(separator).pushUntilWrong(text, isWhole).rows;
}

class Rows {
  readonly #separator: string;
  /** Old Macs end lines so. */
  #newline: "\n" | "\r" | undefined;
  #rest = "";
  #line = 1;

  constructor(separator: string) {
    this.#separator = separator;
  }

  /** Throws FormProblem. */
  push(piece: string, isLast: boolean): readonly Row[] {
    const { rows, problem } = this.pushUntilWrong(piece, isLast);
    if (problem !== undefined) throw problem;
    if (this.#rest.length > ROW_CHARS_MAX) throw problemAt("MissingQuotes", this.#line);
    return rows;
  }

  pushUntilWrong(piece: string, isLast: boolean): { readonly rows: readonly Row[]; readonly problem?: FormProblem } {
    this.#rest += this.#line === 1 && this.#rest === "" ? piece.replace(/^\ufeff/, "") : piece;
    const [end] = /\r(?!$)\n?|\n/.exec(this.#rest) ?? [];
    this.#newline ??= end === undefined ? undefined : end === "\r" ? "\r" : "\n";
    if (this.#rest === "") return { rows: [] };
    const parser = new Papa.Parser({ delimiter: this.#separator, newline: this.#newline ?? "\n" });
    const { data, errors, meta } = parser.parse(this.#rest, 0, !isLast) as Papa.ParseResult<string[]>;
    const [error] = errors;
    const rows = data.slice(0, error?.row).map((cells) => this.#take(cells));
    if (error !== undefined) return { rows, problem: problemAt(error.code, this.#line) };
    this.#rest = isLast ? "" : this.#rest.slice(meta.cursor);
    return { rows };
  }

  #take(cells: string[]): Row {
    const line = this.#line;
    for (const cell of cells) if (cell.includes("\n")) this.#line += cell.split("\n").length - 1;
    this.#line++;
    const last = cells.at(-1);
    if (last?.endsWith("\r") === true) cells[cells.length - 1] = last.slice(0, -1);
    return { line, cells };
  }
}

function problemAt(code: string, line: number): FormProblem {
  if (code === "MissingQuotes") return new FormProblem(`the cell in quotes that begins at line ${line} does not end`);
  return new FormProblem(`line ${line} has a cell that goes on behind its closing quote; a quote within quotes is doubled: "say ""hi"""`);
}

/** Cells that a spreadsheet would run as a formula; East Asian ones also know the wide signs. */
const FORMULA = /^'*[=+\-@\t\r\n＝＋－＠]/;

/** A cell for a spreadsheet, which shows what follows an apostrophe as it is. */
export function writeCell(text: string, isNumber = false): string {
  const safe = !isNumber && FORMULA.test(text) ? `'${text}` : text;
  return /[",;\t\r\n|]|^\s|\s$/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

/** What the writer of a cell had in mind. */
export function readCell(cell: string): string {
  return cell.startsWith("'") && FORMULA.test(cell) ? cell.slice(1) : cell;
}
