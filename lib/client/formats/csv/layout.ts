/** Works out a CSV file's separator, header row and columns. The key column is never guessed: it is called "key", or the user names it. */
import { FormatError, quoteNames } from "../records.ts";
import { newlineOf, sampleRows, SEPARATORS, type Dialect, type Quotes, type Row } from "./rows.ts";

export interface Layout extends Dialect {
  /** Data starts after this line; 0 without a header. */
  readonly headerLine: number;
  /** Non-empty rows above the header, such as a title. */
  readonly skippedRows: number;
  readonly names: readonly string[];
  /** The header has spaces around its names, as in `key, value`, so spaces around cells are layout and not data. */
  readonly isPadded: boolean;
  readonly keyAt: number;
  /** Undefined when each row becomes an object. */
  readonly valueAt: number | undefined;
  /** Set for the columns of `concord export --format=csv`. */
  readonly typeAt: number | undefined;
}

/** Limits the rows that may be the header, and the rows above it that are as wide as data. */
const HEADER_ROWS_MAX = 20;

interface Candidate {
  readonly dialect: Dialect;
  /** Without empty rows. */
  readonly rows: readonly Row[];
}

/** Undefined if no separator splits the sample into columns. Throws FormatError if the key column is unknown. */
export function findLayout(
  sample: string,
  isWholeFile: boolean,
  keyColumn: string | undefined,
  quotesFor: (separator: string) => Quotes,
): Layout | undefined {
  const declared = /^sep=(.)[\r\n]/.exec(sample)?.[1];
  const firstLine = declared === undefined ? 1 : 2;
  const newline = newlineOf(sample);
  const candidates = (declared === undefined ? SEPARATORS : [declared])
    .map((separator): Candidate => {
      const dialect = { separator, newline, quotes: quotesFor(separator) };
      const rows = sampleRows(sample, dialect, isWholeFile).filter(({ line, cells }) => line >= firstLine && filled(cells) > 0);
      return { dialect, rows };
    })
    .filter(({ rows }) => rows.some(({ cells }) => cells.length > 1))
    .sort((a, b) => consistency(b.rows) - consistency(a.rows));
  const [best] = candidates;
  if (best === undefined) return undefined;
  const first = best.rows.find(({ cells }) => filled(cells) > 1) ?? best.rows.find(({ cells }) => cells.length > 1)!;
  const number = Number(keyColumn);
  if (Number.isInteger(number) && number >= 1 && number <= first.cells.length)
    return withoutHeader(best.dialect, number - 1, first.cells.length, firstLine - 1);
  const wanted = normalise(keyColumn ?? "key");
  for (const candidate of candidates) {
    const at = findHeader(candidate.rows, wanted);
    if (at >= 0) return withHeader(candidate, at, wanted);
  }
  throw keyColumnError(first, keyColumn);
}

function normalise(name: string): string {
  return name.trim().toLowerCase();
}

/** The number of cells that hold more than white space. */
function filled(cells: readonly string[]): number {
  return cells.reduce((count, cell) => count + (/\S/.test(cell) ? 1 : 0), 0);
}

/** Highest for the separator that gives most rows the same number of cells; more cells break a tie. */
function consistency(rows: readonly Row[]): number {
  const counts = new Map<number, number>();
  for (const { cells } of rows) if (cells.length > 1) counts.set(cells.length, (counts.get(cells.length) ?? 0) + 1);
  return Math.max(...[...counts].map(([width, count]) => (count / rows.length) * 100 + Math.min(width, 50) / 100));
}

/** A data cell may say "key" too. So rows above a header must look like titles: narrower than it, or set apart by an empty line. */
function findHeader(rows: readonly Row[], wanted: string): number {
  const naming = rows.filter(({ cells }) => filled(cells) > 1 && cells.some((cell) => normalise(cell) === wanted));
  const header = naming.slice(0, HEADER_ROWS_MAX).find((row) => {
    const above = rows.slice(0, rows.indexOf(row));
    const previous = above.at(-1);
    const followsEmptyLine = previous !== undefined && row.line > previous.line + previous.cells.join().split("\n").length;
    return above.filter(({ cells }) => filled(cells) >= filled(row.cells)).length < (followsEmptyLine ? HEADER_ROWS_MAX : 1);
  });
  return header === undefined ? -1 : rows.indexOf(header);
}

function withHeader({ dialect, rows }: Candidate, at: number, wanted: string): Layout {
  const { line, cells } = rows[at]!;
  const lower = cells.map(normalise);
  const seen = new Set<string>();
  const duplicate = lower.find((name) => name !== "" && seen.size === seen.add(name).size);
  if (duplicate !== undefined) throw new FormatError(`line ${line} has two columns named ${JSON.stringify(duplicate)}; rename one`);
  const others = lower.filter((name) => name !== "" && name !== wanted).join();
  // Columns beside `key` and `value` are remarks. With any other key column, the whole row is the value.
  const hasValue = others === "value" || (wanted === "key" && lower.includes("value"));
  return {
    ...dialect,
    headerLine: line,
    skippedRows: at,
    names: cells.map((cell) => cell.trim()),
    isPadded: cells.slice(1).every((cell, i) => /^\s|^$/.test(cell) || /\s$/.test(cells[i]!)),
    keyAt: lower.indexOf(wanted),
    valueAt: hasValue ? lower.indexOf("value") : undefined,
    typeAt: hasValue && others === "value,type" ? lower.indexOf("type") : undefined,
  };
}

function withoutHeader(dialect: Dialect, keyAt: number, width: number, headerLine: number): Layout {
  const names = Array.from({ length: width }, (_, i) => String(i + 1));
  const valueAt = width === 2 ? 1 - keyAt : undefined;
  return { ...dialect, headerLine, skippedRows: 0, names, isPadded: false, keyAt, valueAt, typeAt: undefined };
}

function keyColumnError({ line, cells }: Row, keyColumn: string | undefined): FormatError {
  const names = cells.map((cell) => cell.trim());
  const found = `line ${line} has ${quoteNames(names)}`;
  if (filled(cells) < 2) return new FormatError(`a table needs a key column and at least one more named column; ${found}`);
  if (keyColumn !== undefined) return new FormatError(`--key=${keyColumn} is not a column of this table; ${found}`);
  const example = names.find((name) => name !== "")!.slice(0, 30);
  const flag = `--key=${/^[\w.-]+$/.test(example) ? example : `'${example}'`}`;
  return new FormatError(`no column is named "key"; ${found}. Name the key column, such as ${flag}, or use --key=1 if there is no header`);
}
