/**
 * The key tree, flattened into one array in display order.
 *
 * A partly loaded level ends with a "more" row that holds the cursor. When that row scrolls into view, the next page replaces it. The cost
 * therefore depends on the rows viewed, not on the number of keys.
 */
import { compareKeys } from "../format.ts";
import type { KeyType } from "./key-types.ts";

interface Common {
  /** A folder's name includes its separator. A "more" row has the name of its parent. */
  readonly name: string;
  /** The containing folder, or the search prefix. */
  readonly parent: string;
  readonly depth: number;
}

export interface KeyRow extends Common {
  readonly kind: "key";
  readonly type: KeyType | undefined;
  /** Only in a list that covers all databases. */
  readonly db: number | undefined;
  /** The number of concurrent values. */
  readonly siblings: number;
  readonly expiresAtMs: number | undefined;
}

export interface FolderRow extends Common {
  readonly kind: "folder";
  readonly isOpen: boolean;
}

export interface MoreRow extends Common {
  readonly kind: "more";
  /** Undefined for the first page of the level. */
  readonly cursor: string | undefined;
  /** The node accepts a cursor only with the `start` of the request that returned it. */
  readonly start?: string | undefined;
}

export type Row = KeyRow | FolderRow | MoreRow;

/** The relevant fields of a response from GET /v1/kv or GET /v1/conflicts. */
export interface Page {
  readonly entries: readonly {
    readonly key: string;
    readonly type?: KeyType;
    readonly db?: number;
    readonly siblings?: number;
    readonly expiresIn?: number;
  }[];
  readonly folders?: readonly string[];
  readonly cursor?: string;
  /** Why agreed keys are left out. */
  readonly unavailable?: string;
  /** Copied from the request. */
  readonly start?: string | undefined;
}

export function startRows(prefix: string): Row[] {
  return [{ kind: "more", name: prefix, parent: prefix, depth: 0, cursor: undefined }];
}

/** Opens or closes the folder at this index. */
export function toggled(rows: readonly Row[], at: number): Row[] {
  const folder = rows[at];
  if (folder?.kind !== "folder") return [...rows];
  const flipped = { ...folder, isOpen: !folder.isOpen };
  const { name, depth } = folder;
  const inside: Row[] = folder.isOpen ? [] : [{ kind: "more", name, parent: name, depth: depth + 1, cursor: undefined }];
  return [...rows.slice(0, at), flipped, ...inside, ...rows.slice(endOf(rows, at))];
}

/** Replaces a "more" row with the page that was loaded for it. */
export function filled(rows: readonly Row[], more: MoreRow, page: Page, nowMs: number): Row[] {
  const at = rows.indexOf(more);
  return at < 0 ? [...rows] : [...rows.slice(0, at), ...rowsOf(page, more, nowMs), ...rows.slice(at + 1)];
}

/** The visible rows of one level, from first to last. Open folders may lie between them. */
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

/** The rows of a list that has only its first page. */
export function firstRows(prefix: string, page: Page, nowMs: number): Row[] {
  const rows = startRows(prefix);
  return filled(rows, rows[0] as MoreRow, page, nowMs);
}

/** Replaces a span with a fresh page that starts at the span's first row. Open folders stay open and keep their loaded rows. */
export function refreshed(rows: readonly Row[], span: Span, page: Page, nowMs: number): Row[] {
  const isOfLevel = (row: Row): boolean => row.parent === span.parent && row.depth === span.depth;
  const from = rows.findIndex((row) => isOfLevel(row) && row.name === span.first);
  const last = rows.findIndex((row) => isOfLevel(row) && row.kind !== "more" && row.name === span.last);
  if (from < 0 || last < from) return [...rows];
  const to = endOf(rows, last);
  const next = rows[to];
  // At the end of a fully loaded level, accept new keys after the span. Elsewhere, the following rows cover that range.
  const isEnd = next === undefined || !isOfLevel(next);
  const fresh = rowsOf(page, span, nowMs).filter((row) => isEnd || (row.kind !== "more" && compareKeys(row.name, span.last) <= 0));
  const lastLoaded = fresh.findLast(({ kind }) => kind !== "more")?.name ?? "";
  const isTruncated = page.cursor !== undefined && compareKeys(lastLoaded, span.last) < 0;
  const old = blocksIn(rows, from, to, isOfLevel);
  const result: Row[] = [];
  for (const row of fresh) {
    if (row.kind === "more" && isTruncated) continue;
    const before = old.get(`${row.kind} ${row.name}`);
    if (row.kind === "folder" && before !== undefined) result.push(...before);
    else result.push(row);
  }
  if (isTruncated) for (const block of old.values()) if (compareKeys(block[0]!.name, lastLoaded) > 0) result.push(...block);
  return [...rows.slice(0, from), ...result, ...rows.slice(to)];
}

/** Groups each row of the level with its open descendants, keyed by kind and name. */
function blocksIn(rows: readonly Row[], from: number, to: number, isOfLevel: (row: Row) => boolean): Map<string, Row[]> {
  const blocks = new Map<string, Row[]>();
  let block: Row[] = [];
  for (const row of rows.slice(from, to)) {
    if (isOfLevel(row)) blocks.set(`${row.kind} ${row.name}`, (block = [row]));
    else block.push(row);
  }
  return blocks;
}

/** The index after the row and all its descendants. */
function endOf(rows: readonly Row[], at: number): number {
  let end = at + 1;
  while (end < rows.length && rows[end]!.depth > rows[at]!.depth) end++;
  return end;
}

function rowsOf({ entries, folders = [], cursor, start }: Page, { parent, depth }: Pick<Common, "parent" | "depth">, nowMs: number): Row[] {
  const keys = entries.map(({ key, type, db, siblings = 1, expiresIn }): Row => {
    const expiresAtMs = expiresIn === undefined ? undefined : nowMs + expiresIn * 1_000;
    return { kind: "key", name: key, type, db, parent, depth, siblings, expiresAtMs };
  });
  const rows = [...keys, ...folders.map((name): Row => ({ kind: "folder", name, parent, depth, isOpen: false }))];
  if (folders.length > 0) rows.sort((a, b) => compareKeys(a.name, b.name));
  return cursor === undefined ? rows : [...rows, { kind: "more", name: parent, parent, depth, cursor, start }];
}
