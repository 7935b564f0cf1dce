/** Reads tables in which one column holds the keys: CSV files and lists of JSON objects. */
import { validateJson } from "../../core/json/json.ts";
import type { Layout } from "./csv/layout.ts";
import { QUOTE_WARNINGS } from "./csv/quotes.ts";
import { rowsOf, unescapeFormula, type Row } from "./csv/rows.ts";
import { readObject, readParts, splitRecords } from "./json-splitter.ts";
import { isBlank } from "./lines.ts";
import { quoteNames, recordOf, type Parsed, type Report, type Text } from "./records.ts";
import { jsonObject, jsonOfCell, keyOfJson } from "./values.ts";

export interface Table extends Layout {
  /** Keep every cell as the exact string that it is. */
  readonly asText: boolean;
  readonly areQuotesGuessed: boolean;
  /** The columns whose cells all stay strings, by their position. */
  readonly textColumns?: ReadonlyMap<number, TextColumn>;
}

interface TextColumn {
  /** The first cell that cannot be converted. */
  readonly line: number;
  readonly cell: string;
  /** A reader would take the column for one of numbers or other JSON. */
  readonly isSurprising: boolean;
}

export function describeTable({ separator, names, keyAt, valueAt, typeAt }: Table): string {
  const parts = [`separated by ${separator === "\t" ? "tabs" : `"${separator}"`}`, `keys in column ${JSON.stringify(names[keyAt])}`];
  if (valueAt !== undefined) parts.push(`values in ${JSON.stringify(names[valueAt])}`);
  if (typeAt !== undefined) parts.push(`types in ${JSON.stringify(names[typeAt])}`);
  return parts.join(", ");
}

/** In whole rows, a column has one type: beside the zip code 02134, 60601 is no number either. Values of different keys may differ. */
export async function textColumnsOf(text: Text, table: Table): Promise<Map<number, TextColumn>> {
  if (table.asText || table.valueAt !== undefined) return new Map();
  const firstTexts = new Map<number, { readonly line: number; readonly cell: string }>();
  const counts = table.names.map(() => ({ converted: 0, texts: 0 }));
  const count = ({ line, cells }: Row): void => {
    for (const [at, cell] of cells.slice(0, counts.length).entries()) {
      if (isBlank(cell)) continue;
      const isText = jsonOfCell(withBoolean(cleanCell(cell, table, undefined))).startsWith('"');
      counts[at]![isText ? "texts" : "converted"]++;
      if (isText && !firstTexts.has(at)) firstTexts.set(at, { line, cell });
    }
  };
  for await (const rows of rowsOf(text, table))
    for (const row of rows) if (row.line > table.headerLine && !repeatsHeader(row.cells, table)) count(row);
  const columns = Array.from(firstTexts, ([at, first]) => {
    const { converted, texts } = counts[at]!;
    const isSurprising = at !== table.keyAt && converted > 0 && (converted >= texts || Number.isFinite(Number(first.cell)));
    return [at, { ...first, isSurprising }] as const;
  });
  return new Map(columns);
}

function repeatsHeader(cells: readonly string[], { headerLine, names }: Table): boolean {
  return headerLine > 0 && names.every((name, at) => cells[at]?.trim() === name);
}

export async function* readTable(text: Text, table: Table, report: Report): AsyncGenerator<readonly Parsed[]> {
  if (table.skippedRows > 0) report.warn(`rows above the header on line ${table.headerLine} were skipped`, table.skippedRows);
  if (table.areQuotesGuessed) report.warn(QUOTE_WARNINGS[table.quotes]);
  for (const [at, { line, cell, isSurprising }] of table.textColumns ?? [])
    if (isSurprising)
      report.warn(`column ${quoteNames([table.names[at]!])} stays text, because of the cell ${quoteNames([cell])} on line ${line}`);
  const unused = unusedColumns(table);
  for await (const rows of rowsOf(text, table)) {
    const data = rows.filter(({ line, cells }) => line > table.headerLine && !cells.every(isBlank));
    yield data.flatMap((row) => {
      for (const { at, warning } of unused) if (!isBlank(row.cells[at] ?? "")) report.warn(warning, 1, "left out");
      return parseRow(row, table, report) ?? [];
    });
  }
}

function unusedColumns({ names, keyAt, valueAt, typeAt }: Table): { readonly at: number; readonly warning: string }[] {
  return names.flatMap((name, at) => {
    if (name === "") return [{ at, warning: `column ${at + 1} has no name and was not imported` }];
    const isUsed = valueAt === undefined || [keyAt, valueAt, typeAt].includes(at);
    return isUsed ? [] : [{ at, warning: `column ${quoteNames([name])} was not imported; rename "value" to import whole rows` }];
  });
}

/** "n/a" and "yes/no" have a slash too, so the top-level type must be a registered one. */
const MEDIA_TYPE = /^(?:application|audio|binary|font|haptics|image|message|model|multipart|text|video|x-[\w.+-]+)\/[\w.+-]/i;

function parseRow({ line, cells }: Row, table: Table, report: Report): Parsed | undefined {
  const { names, keyAt, valueAt, typeAt, asText } = table;
  if (repeatsHeader(cells, table)) {
    report.warn("repeated header rows were skipped");
    return undefined;
  }
  const type = typeAt === undefined ? "" : (cells[typeAt] ?? "").trim();
  const isExported = type === "text" || type === "json" || MEDIA_TYPE.test(type);
  const cellAt = (at: number): string => (asText ? (cells[at] ?? "") : cleanCell(cells[at] ?? "", table, isExported ? undefined : report));
  const jsonAt = (at: number): string =>
    asText || table.textColumns?.has(at) ? JSON.stringify(cellAt(at)) : jsonOfCell(withBoolean(cellAt(at), report));
  const key = cellAt(keyAt);
  if (key === "") return { line, why: "the key cell is empty" };
  if (cells.length > names.length && !cells.slice(names.length).every(isBlank))
    return { line, key, why: `the row has ${cells.length} cells for ${names.length} columns; quote cells that contain the separator` };
  if (valueAt === undefined) {
    if (cells.length <= names.findLastIndex((name) => name !== "")) report.warn("short rows were filled with empty strings");
    return recordOf(line, key, jsonObject(names.flatMap((name, at) => (name === "" || at === keyAt ? [] : [[name, jsonAt(at)] as const]))));
  }
  if (cells.length <= valueAt) return { line, key, why: "the row has no value cell" };
  if (isExported || type === "string") return parseTyped(line, key, cellAt(valueAt), type);
  if (type !== "") report.warn('types other than "text", "string", "json" and media types were ignored', 1, "left out");
  return recordOf(line, key, jsonAt(valueAt));
}

/** `report` is undefined for a row of our own export, whose spaces and apostrophes are deliberate. */
function cleanCell(cell: string, { isPadded, quotes }: Table, report: Report | undefined): string {
  const trimmed = cell.trim();
  if (trimmed !== cell)
    report?.warn(isPadded ? "spaces around cells were removed, as in the header; --text keeps them" : "spaces around cells were kept");
  // After padding, the CSV parser no longer takes a quote for the start of a quoted cell.
  const isQuoted = isPadded && quotes === "strip" && /^\s+".*"\s*$/s.test(cell);
  const content = isQuoted ? trimmed.slice(1, -1).replaceAll('""', '"') : isPadded ? trimmed : cell;
  const unescaped = unescapeFormula(content);
  if (unescaped !== content) report?.warn("apostrophes that escape a spreadsheet formula were removed; --text keeps them");
  return unescaped;
}

/** Spreadsheets save booleans in capitals. */
function withBoolean(cell: string, report?: Report): string {
  if (cell !== "TRUE" && cell !== "FALSE") return cell;
  report?.warn("TRUE and FALSE were read as booleans; --text keeps them as strings");
  return cell.toLowerCase();
}

function parseTyped(line: number, key: string, cell: string, type: string): Parsed {
  if (type === "text" || type === "string") return recordOf(line, key, JSON.stringify(cell));
  if (type !== "json") return { line, key, fields: `"value":${JSON.stringify(cell)},"contentType":${JSON.stringify(type)}}` };
  const checked = validateJson(withBoolean(cell));
  return checked.ok ? recordOf(line, key, checked.text) : { line, key, why: `the type is json, but the value is not: ${checked.problem}` };
}

/** Reads objects in an array or one after another. Each becomes a value, without its key member. */
export function readObjects(text: Text, keyMember: string): AsyncIterable<readonly Parsed[]> {
  return readParts(text, splitRecords, (part) =>
    readObject(part, (members) => {
      const { line } = part;
      if (!members.has(keyMember)) return { line, why: `the object has no ${JSON.stringify(keyMember)}` };
      const key = keyOfJson(members.get(keyMember));
      if (key === undefined) return { line, why: `${JSON.stringify(keyMember)} is neither a string nor a number` };
      const value = jsonObject([...members].filter(([name]) => name !== keyMember));
      return recordOf(line, key, value);
    }),
  );
}
