/**
 * The list of keys as a tree, whose rows lie in one array in the order in which they are seen.
 *
 * A level that is not read to its end ends with a row that stands for the rest ("more") and knows the cursor. Whoever comes to see that row has the next page
 * read, which takes its place. So a million keys are no more work than those that somebody looks at.
 */
import { compareKeys } from "../words.ts";

interface Common {
  /** Of a folder with its separator; of "more" that of its level. */
  readonly name: string;
  /** The folder that it lies in, or the beginning that was searched for. */
  readonly parent: string;
  readonly depth: number;
}

export interface KeyRow extends Common {
  readonly kind: "key";
  /** How many values it holds. */
  readonly siblings: number;
  readonly expiresAtMs: number | undefined;
}

export interface FolderRow extends Common {
  readonly kind: "folder";
  readonly isOpen: boolean;
}

export interface MoreRow extends Common {
  readonly kind: "more";
  /** Undefined at the beginning of the level. */
  readonly cursor: string | undefined;
}

export type Row = KeyRow | FolderRow | MoreRow;

/** What GET /v1/kv and GET /v1/conflicts answer, as far as rows are made of it. */
export interface Page {
  readonly entries: readonly { readonly key: string; readonly siblings?: number; readonly expiresIn?: number }[];
  readonly folders?: readonly string[];
  readonly cursor?: string;
}

export function startRows(prefix: string): Row[] {
  return [{ kind: "more", name: prefix, parent: prefix, depth: 0, cursor: undefined }];
}

/** Opens a folder that is closed, and closes one that is open. */
export function toggled(rows: readonly Row[], at: number): Row[] {
  const folder = rows[at];
  if (folder?.kind !== "folder") return [...rows];
  const turned = { ...folder, isOpen: !folder.isOpen };
  const { name, depth } = folder;
  const inside: Row[] = folder.isOpen ? [] : [{ kind: "more", name, parent: name, depth: depth + 1, cursor: undefined }];
  return [...rows.slice(0, at), turned, ...inside, ...rows.slice(endOf(rows, at))];
}

/** Puts a page in the place of the row that stood for it. */
export function filled(rows: readonly Row[], more: MoreRow, page: Page, nowMs: number): Row[] {
  const at = rows.indexOf(more);
  return at < 0 ? [...rows] : [...rows.slice(0, at), ...rowsOf(page, more, nowMs), ...rows.slice(at + 1)];
}

/** The part of one level that is seen: from the first to the last of its rows, whatever is open between them. */
export interface Span {
  readonly parent: string;
  readonly depth: number;
  readonly first: string;
  readonly last: string;
  readonly length: number;
}

export function spansIn(rows: readonly Row[], from: number, to: number): Span[] {
  const spans = new Map<string, Span>();
  for (const { kind, parent, depth, name } of rows.slice(from, to)) {
    if (kind === "more") continue;
    const known = spans.get(parent);
    spans.set(parent, { parent, depth, first: known?.first ?? name, last: name, length: (known?.length ?? 0) + 1 });
  }
  return [...spans.values()];
}

/**
 * Puts into the place of a span what a page says that lies there now. The page begins with the first of the span. Folders that are open stay so, with all that is
 * read of them.
 */
export function refreshed(rows: readonly Row[], span: Span, page: Page, nowMs: number): Row[] {
  const isOfLevel = (row: Row): boolean => row.parent === span.parent && row.depth === span.depth;
  const from = rows.findIndex((row) => isOfLevel(row) && row.name === span.first);
  const last = rows.findIndex((row) => isOfLevel(row) && row.kind !== "more" && row.name === span.last);
  if (from < 0 || last < from) return [...rows];
  const to = endOf(rows, last);
  const next = rows[to];
  // Behind the end of a level that is read to its end there may be new keys. Elsewhere the rows behind the span stand for themselves.
  const isEnd = next === undefined || !isOfLevel(next);
  const fresh = rowsOf(page, span, nowMs).filter((row) => isEnd || (row.kind !== "more" && compareKeys(row.name, span.last) <= 0));
  const told = fresh.findLast(({ kind }) => kind !== "more")?.name ?? "";
  const isCut = page.cursor !== undefined && compareKeys(told, span.last) < 0;
  const old = blocksIn(rows, from, to, isOfLevel);
  const result: Row[] = [];
  for (const row of fresh) {
    if (row.kind === "more" && isCut) continue;
    const before = old.get(`${row.kind} ${row.name}`);
    if (row.kind === "folder" && before !== undefined) result.push(...before);
    else result.push(row);
  }
  if (isCut) for (const block of old.values()) if (compareKeys(block[0]!.name, told) > 0) result.push(...block);
  return [...rows.slice(0, from), ...result, ...rows.slice(to)];
}

/** By kind and name: each row of the level with what is open below it. */
function blocksIn(rows: readonly Row[], from: number, to: number, isOfLevel: (row: Row) => boolean): Map<string, Row[]> {
  const blocks = new Map<string, Row[]>();
  let block: Row[] = [];
  for (const row of rows.slice(from, to)) {
    if (isOfLevel(row)) blocks.set(`${row.kind} ${row.name}`, (block = [row]));
    else block.push(row);
  }
  return blocks;
}

/** Behind the row and all that lies in it. */
function endOf(rows: readonly Row[], at: number): number {
  let end = at + 1;
  while (end < rows.length && rows[end]!.depth > rows[at]!.depth) end++;
  return end;
}

function rowsOf({ entries, folders = [], cursor }: Page, { parent, depth }: Pick<Common, "parent" | "depth">, nowMs: number): Row[] {
  const keys = entries.map(({ key, siblings = 1, expiresIn }): Row => {
    const expiresAtMs = expiresIn === undefined ? undefined : nowMs + expiresIn * 1_000;
    return { kind: "key", name: key, parent, depth, siblings, expiresAtMs };
  });
  const rows = [...keys, ...folders.map((name): Row => ({ kind: "folder", name, parent, depth, isOpen: false }))];
  if (folders.length > 0) rows.sort((a, b) => compareKeys(a.name, b.name));
  return cursor === undefined ? rows : [...rows, { kind: "more", name: parent, parent, depth, cursor }];
}
