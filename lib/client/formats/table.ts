/**
 * Tables, of which one column holds the keys: CSV and its relatives, and lists of objects in JSON. Of a table with a column `value` that is the value; any other
 * row is an object, with a property for each column.
 *
 * Which column the keys are in is not guessed. It is the one that is called key, or the one that somebody names.
 */
import { membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import { firstRows, readCell, rowsOf, SEPARATORS, type Row } from "./csv/rows.ts";
import { FormProblem, type Found, type Text } from "./found.ts";
import { readParts } from "./pairs.ts";
import { jsonOfTyped, withSmallBoolean } from "./values.ts";

export interface Table {
  readonly separator: string;
  /** Rows up to this line are no data: the last of them has the names of the columns. */
  readonly headerLine: number;
  readonly names: readonly string[];
  readonly keyAt: number;
  /** Undefined when each row is an object. */
  readonly valueAt: number | undefined;
  /** In our own tables: what the value is. */
  readonly typeAt: number | undefined;
}

/** Titles and empty rows may stand above the names of the columns. */
const HEADER_ROWS_MAX = 20;

/** What the beginning of a file shows; undefined when it is no table. Throws FormProblem when somebody has to say more. */
export function findTable(head: string, isWhole: boolean, keyColumn: string | undefined): Table | undefined {
  const told = /^\ufeff?sep=(.)(?:\r\n?|\n)/.exec(head)?.[1];
  const separator = told ?? separatorOf(head, isWhole);
  if (separator === undefined) return undefined;
  const rows = firstRows(head, separator, isWhole).filter(({ line, cells }) => !isEmpty(cells) && !(told !== undefined && line === 1));
  const width = widthOf(rows);
  const candidates = rows
    .slice(0, HEADER_ROWS_MAX)
    .filter(({ cells }) => cells.filter((cell) => cell.trim() !== "").length > 1 || width === 1);
  const [first] = candidates;
  if (first === undefined) return undefined;
  const number = Number(keyColumn);
  if (Number.isInteger(number) && number >= 1 && number <= width)
    return withoutHeader(separator, number - 1, width, told === undefined ? 0 : 1);
  const wanted = (keyColumn ?? "key").trim().toLowerCase();
  const header = candidates.find(({ cells }) => cells.some((cell) => cell.trim().toLowerCase() === wanted));
  if (header !== undefined) return withHeader(separator, header, wanted);
  throw adviceOn(first, keyColumn, width);
}

function adviceOn({ line, cells }: Row, keyColumn: string | undefined, width: number): FormProblem {
  const names = cells.map((cell) => JSON.stringify(cell.trim().slice(0, 30))).slice(0, 20).join(", "); // prettier-ignore
  const example =
    cells
      .find((cell) => cell.trim() !== "")
      ?.trim()
      .slice(0, 30) ?? "id";
  const quoted = /^[\w.-]+$/.test(example) ? example : `'${example}'`;
  if (keyColumn !== undefined) return new FormProblem(`--key=${keyColumn} is no column of this table; line ${line} has ${names}`);
  const asData = width === 2 ? `; if that is the first pair already, --key=1` : "";
  return new FormProblem(`which column holds the keys? Line ${line} has ${names}: say for example --key=${quoted}${asData}`);
}

/** The one that parts the first rows into the same number of cells, and into the most. */
function separatorOf(head: string, isWhole: boolean): string | undefined {
  let [best, bestScore] = [undefined as string | undefined, 0];
  for (const separator of SEPARATORS) {
    const rows = firstRows(head, separator, isWhole).filter(({ cells }) => !isEmpty(cells)).slice(0, 100); // prettier-ignore
    const width = widthOf(rows);
    const share = rows.filter(({ cells }) => cells.length === width).length / Math.max(1, rows.length);
    const score = width < 2 ? 0 : share * 100 + Math.min(width, 50) / 100;
    if (score > bestScore) [best, bestScore] = [separator, score];
  }
  return best;
}

/** That of most rows; of several the greatest. */
function widthOf(rows: readonly Row[]): number {
  const counts = new Map<number, number>();
  for (const { cells } of rows) counts.set(cells.length, (counts.get(cells.length) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1] || b[0] - a[0])[0]?.[0] ?? 0;
}

function withHeader(separator: string, { line, cells }: Row, wanted: string): Table {
  const names = cells.map((cell) => cell.trim());
  const lower = names.map((name) => name.toLowerCase());
  const twice = lower.find((name, i) => name !== "" && lower.indexOf(name) !== i);
  if (twice !== undefined)
    throw new FormProblem(`line ${line} has two columns that are called ${JSON.stringify(twice)}: give one another name`);
  const others = lower.filter((name) => name !== "" && name !== wanted);
  const isOwn = others.join() === "value,type";
  // What stands beside a key and its value is a remark; but where another column was named, each row is a whole.
  const valueAt = others.join() === "value" || (wanted === "key" && others.includes("value")) ? lower.indexOf("value") : undefined;
  return { separator, headerLine: line, names, keyAt: lower.indexOf(wanted), valueAt, typeAt: isOwn ? lower.indexOf("type") : undefined };
}

function withoutHeader(separator: string, keyAt: number, width: number, headerLine: number): Table {
  const names = Array.from({ length: width }, (_, i) => String(i + 1));
  return { separator, headerLine, names, keyAt, valueAt: width === 2 ? 1 - keyAt : undefined, typeAt: undefined };
}

export async function* readTable(text: Text, table: Table): AsyncGenerator<readonly Found[]> {
  for await (const rows of rowsOf(text, table.separator))
    yield rows.flatMap((row) => (row.line <= table.headerLine || isEmpty(row.cells) ? [] : [foundInRow(row, table)]));
}

function isEmpty(cells: readonly string[]): boolean {
  return cells.every((cell) => cell.trim() === "");
}

function foundInRow({ line, cells }: Row, { names, keyAt, valueAt, typeAt }: Table): Found {
  // Others may leave space around a cell.
  const cellAt = (at: number): string => readCell(typeAt === undefined ? (cells[at] ?? "").trim() : (cells[at] ?? ""));
  const key = cellAt(keyAt);
  if (key === "") return { line, why: "the cell for the key is empty" };
  if (cells.length > names.length && !isEmpty(cells.slice(names.length)))
    return {
      line,
      key,
      why: `it has ${cells.length} cells, and there are ${names.length} columns: what holds a separator stands in quotes`,
    };
  if (valueAt !== undefined && cells.length <= valueAt) return { line, key, why: "it has no cell for the value" };
  if (typeAt !== undefined) return foundWithType(line, key, cellAt(valueAt!), cellAt(typeAt));
  if (valueAt !== undefined) return { line, key, rest: `"value":${jsonOfTyped(withSmallBoolean(cellAt(valueAt)))}}` };
  const members = names.flatMap((name, at) =>
    name === "" || at === keyAt ? [] : [`${JSON.stringify(name)}:${jsonOfTyped(withSmallBoolean(cellAt(at)))}`],
  );
  return { line, key, rest: `"value":{${members.join(",")}}}` };
}

function foundWithType(line: number, key: string, text: string, type: string): Found {
  if (type === "text") return { line, key, rest: `"value":${JSON.stringify(text)}}` };
  if (type.includes("/")) return { line, key, rest: `"value":${JSON.stringify(text)},"contentType":${JSON.stringify(type)}}` };
  if (type !== "json") return { line, key, rest: `"value":${jsonOfTyped(withSmallBoolean(text))}}` };
  const checked = validateJson(withSmallBoolean(text));
  return checked.ok
    ? { line, key, rest: `"value":${checked.text}}` }
    : { line, key, why: `its type is json, and its value is none: ${checked.problem}` };
}

/** Objects in an array, or one after the other. */
export function readObjects(text: Text, isArray: boolean, keyColumn: string): AsyncIterable<readonly Found[]> {
  return readParts(text, new Set(isArray ? [""] : []), ({ text: part, line }) => {
    const checked = validateJson(part);
    if (!checked.ok) return [{ line, why: checked.problem }];
    const members = membersOf(checked.text);
    const key = members?.get(keyColumn);
    if (members === undefined || key === undefined) return [{ line, why: `it has no ${JSON.stringify(keyColumn)}` }];
    if (!/^["\d-]/.test(key)) return [{ line, why: `its ${JSON.stringify(keyColumn)} is neither a text nor a number` }];
    const others = [...members].filter(([name]) => name !== keyColumn).map(([name, value]) => `${JSON.stringify(name)}:${value}`);
    return [{ line, key: key.startsWith('"') ? (JSON.parse(key) as string) : key, rest: `"value":{${others.join(",")}}}` }];
  });
}
