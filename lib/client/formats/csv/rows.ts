/** Reads CSV rows from streamed text with Papa Parse, and writes cells that are safe to open in a spreadsheet. */
import Papa from "papaparse";
import { FormatError, RECORD_CHARS_MAX, recordTooLong, type Text } from "../records.ts";

export interface Row {
  /** Where it starts, from 1. */
  readonly line: number;
  readonly cells: readonly string[];
}

/** Whether quotes are ordinary text, or enclose cells. */
export type Quotes = "keep" | "strip";

export interface Dialect {
  readonly quotes: Quotes;
  readonly separator: string;
  /** "\n" covers CRLF too, so that a file may mix the two. */
  readonly newline: "\n" | "\r";
}

export const SEPARATORS = [",", ";", "\t", "|"] as const;

/** The first line end outside quotes decides. */
export function newlineOf(sample: string): Dialect["newline"] {
  return /\r+\n|\r|\n/.exec(sample.replace(/"[^"]*"/g, ""))?.[0] === "\r" ? "\r" : "\n";
}

/** Throws FormatError. */
export async function* rowsOf(text: Text, dialect: Dialect): AsyncGenerator<readonly Row[]> {
  const parser = new RowParser(dialect);
  for await (const chunk of text) {
    parser.push(chunk);
    yield parser.rows.splice(0);
  }
  parser.end();
  yield parser.rows;
}

/** The complete rows of a sample, up to the first syntax error. */
export function sampleRows(sample: string, dialect: Dialect, isWholeFile: boolean): readonly Row[] {
  const parser = new RowParser(dialect);
  try {
    parser.push(sample);
    if (isWholeFile) parser.end();
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
  }
  return parser.rows;
}

const KEEP_ADVICE = ". If quotes are ordinary text in this file, pass --quotes=keep";

class RowParser {
  readonly rows: Row[] = [];
  readonly #dialect: Dialect;
  #pending = "";
  /** An unfinished row is parsed again only after it has doubled, which keeps the total time linear. */
  #retryAt = 0;
  #line = 1;

  constructor(dialect: Dialect) {
    this.#dialect = dialect;
  }

  push(chunk: string): void {
    this.#pending += chunk;
    if (this.#pending.length < this.#retryAt) return;
    // Papa Parse misjudges a closing quote unless it sees the rest of the line, so it only gets whole lines.
    this.#parse(this.#pending.lastIndexOf(this.#dialect.newline) + 1, false);
    if (this.#pending.length > RECORD_CHARS_MAX) throw recordTooLong(this.#line);
    this.#retryAt = Math.min(this.#pending.length * 2, RECORD_CHARS_MAX + 1);
  }

  end(): void {
    if (!this.#pending.endsWith(this.#dialect.newline)) this.#pending += this.#dialect.newline;
    this.#parse(this.#pending.length, true);
  }

  #parse(length: number, isLast: boolean): void {
    const text = this.#pending.slice(0, length);
    let start = 0;
    const step = ({ data, errors, meta }: Papa.ParseStepResult<string[][]>): void => {
      this.#addRow(data[0]!, text.slice(start, meta.cursor), errors[0]);
      start = meta.cursor;
    };
    const { separator, newline, quotes } = this.#dialect;
    // The fast mode only splits at separators and line ends.
    new Papa.Parser({ delimiter: separator, newline, step, ...(quotes === "keep" && { fastMode: true }) }).parse(text, 0, !isLast);
    this.#pending = this.#pending.slice(start);
  }

  #addRow(cells: string[], source: string, error: Papa.ParseError | undefined): void {
    const line = this.#line;
    if (source.length > RECORD_CHARS_MAX) throw recordTooLong(line);
    if (error?.code === "MissingQuotes")
      throw new FormatError(`a quote in the row that starts on line ${line} is not closed${KEEP_ADVICE}`);
    if (error !== undefined)
      throw new FormatError(
        `text follows a closing quote in the row that starts on line ${line}; double inner quotes: "say ""hi"""${KEEP_ADVICE}`,
      );
    const { newline } = this.#dialect;
    for (let at = source.indexOf(newline); at >= 0; at = source.indexOf(newline, at + 1)) this.#line++;
    // The CR of a CRLF ends up in an unquoted last cell. Inside quotes, a CR is data.
    const last = cells.at(-1)!;
    if (last.endsWith("\r") && !source.trimEnd().endsWith('\r"')) cells[cells.length - 1] = last.replace(/\r\r?$/, "");
    this.rows.push({ line, cells });
  }
}

/** Cells that a spreadsheet would run as a formula, including the full-width signs of East Asian locales. */
const FORMULA = /^'*[=+\-@\t\r\n＝＋－＠]/;

/** A spreadsheet that expects semicolons ignores our quotes, so a cell also begins after one, and after a line break. */
const INNER_FORMULA = /(?<=[;\r\n])'*[=+\-@＝＋－＠]/g;

/** An apostrophe makes a spreadsheet show a formula as text. JSON needs none at its start: its only sign there is the minus of a number. */
export function writeCell(text: string, isJson = false): string {
  const safe = (!isJson && FORMULA.test(text) ? "'" : "") + text.replace(INNER_FORMULA, "'$&");
  return !isJson || /[",;\t\r\n|]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

/** Removes the apostrophes that `writeCell` adds. */
export function unescapeFormula(cell: string): string {
  if (!cell.includes("'")) return cell;
  const inner = cell.replace(INNER_FORMULA, (found) => found.replace(/^'/, ""));
  return inner.startsWith("'") && FORMULA.test(inner) ? inner.slice(1) : inner;
}
