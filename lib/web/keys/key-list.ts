/**
 * Loads the key list lazily: pages as they scroll into view, key counts for visible folders, and a refresh when the node's data changes. It
 * sends one request at a time, to keep the load on the node low.
 */
import { jsonOf, withQuery, type ApiClient, type ApiFailure } from "../request.ts";
import { inDatabase } from "./key-state.ts";
import type { KeyType } from "./key-types.ts";
import { filled, refreshed, spansIn, startRows, toggled, type MoreRow, type Page, type Row, type Span } from "./rows.ts";
import { createThrottle } from "./throttle.ts";

/** The usual folder separators in keys. */
const SEPARATORS = ":/";

const PAGE_KEYS = 200;

/** A search reads more keys per request, because few of them may match. */
const SEARCH_KEYS = 1_000;

/** The characters that make a search a Redis pattern. */
const GLOB = /[*?[\\]/;

/** Under write load, every poll triggers a refresh. Folders this large take milliseconds to count, so recount them less often. */
const MANY_KEYS = 100_000;
const COUNT_MS = 30_000;

export interface KeyListOptions {
  readonly db: number;
  /** A part of a name, or a pattern. */
  readonly search: string;
  readonly type: KeyType | undefined;
  /** List only the keys that have siblings. This covers all databases and types, and `search` is never a pattern. */
  readonly onlySeveral: boolean;
}

export interface KeyList {
  readonly rows: readonly Row[];
  readonly error: ApiFailure | undefined;
  /** Why the agreed keys are left out, if they are. */
  readonly unavailable: string | undefined;
  /** The number of keys in a folder, or undefined until it has been fetched. */
  countOf(folder: string): number | undefined;
  /** The row to show at this index. A closed folder with only one key is shown as that key. */
  shownAt(at: number): Row | undefined;
  toggle(at: number): void;
  /** Sets the range of visible rows, and loads what is missing in it. */
  see(from: number, to: number): void;
  /** Call this when the node's data has changed. */
  refresh(): void;
  /** Call this at every poll. The node's hash misses a new TTL, and a change that was undone between two polls. */
  recheck(): void;
  close(): void;
}

/** `onChange` is called when the list needs to be rendered again. */
export function createKeyList(client: ApiClient, { db, search, type, onlySeveral }: KeyListOptions, onChange: () => void): KeyList {
  const match = onlySeveral || search === "" ? undefined : GLOB.test(search) ? search : `*${search}*`;
  const prefix = match?.slice(0, match.search(GLOB)) ?? "";
  // The node does not filter folders, so a filtered list is flat.
  const isFiltered = !onlySeveral && (match !== undefined || type !== undefined);
  let unavailable: string | undefined;
  let rows = startRows(prefix);
  let error: ApiFailure | undefined;
  let visibleFrom = 0;
  let visibleTo = 1;
  let isStale = false;
  let isClosed = false;
  let working: Promise<void> | undefined;
  const counts = new Map<string, number | undefined>();
  const onlyKeys = new Map<string, Row | undefined>();
  const uncounted = new Set<string>();
  let recounting: ReturnType<typeof setTimeout> | undefined;

  const listPath = onlySeveral
    ? "v1/conflicts?db=all&types"
    : withQuery(inDatabase("v1/kv?partial&types", db), isFiltered ? { match, type } : { separators: SEPARATORS });
  /** Returns undefined after an error. */
  const read = async (parent: string, limit: number, { start, cursor }: Pick<Partial<MoreRow>, "start" | "cursor"> = {}) => {
    const path = withQuery(listPath, { prefix: parent, start, cursor, limit: isFiltered ? SEARCH_KEYS : Math.min(limit, SEARCH_KEYS) });
    const reply = await client.send({ method: "GET", path });
    if (!reply.ok) {
      error = reply;
      return undefined;
    }
    const body = jsonOf(reply) as Page & { readonly conflicts?: Page["entries"] };
    unavailable = body.unavailable;
    return { ...body, entries: body.conflicts?.filter(({ key }) => key.includes(search)) ?? body.entries, start };
  };

  const readMore = async (more: MoreRow): Promise<void> => {
    const page = await read(more.parent, PAGE_KEYS, more);
    if (page !== undefined) rows = filled(rows, more, page, Date.now());
  };
  const readSpan = async ({ parent, first, length }: Span): Promise<Page | undefined> => {
    // New keys may precede the first row of a level.
    const start = rows.find((row) => row.parent === parent)?.name === first ? undefined : first;
    let page = await read(parent, length + 20, { start });
    while (isFiltered && !isClosed && page?.cursor !== undefined && page.entries.length <= length) {
      const next = await read(parent, length, page);
      page = next && { ...next, entries: [...page.entries, ...next.entries] };
    }
    return page;
  };
  const readAgain = async (): Promise<void> => {
    if (onlySeveral || rows.length <= 1) {
      const page = await read(prefix, PAGE_KEYS);
      if (page !== undefined) rows = restart(prefix, page);
      return;
    }
    for (const span of spansIn(rows, visibleFrom, visibleTo)) {
      const page = await readSpan(span);
      if (page !== undefined) rows = refreshed(rows, span, page, Date.now());
    }
  };
  const countNext = async (folder: string): Promise<void> => {
    uncounted.delete(folder);
    const reply = await client.send({ method: "GET", path: withQuery(inDatabase("v1/count?partial", db), { prefix: folder }) });
    // A failure is recorded too, or the request would be repeated at once.
    counts.set(folder, reply.ok ? (jsonOf(reply) as { readonly count: number }).count : undefined);
    onlyKeys.set(folder, counts.get(folder) === 1 ? await readFirstKey(client, db, folder) : undefined);
  };
  const nextWork = (): (() => Promise<void>) | undefined => {
    const visibleRows = rows.slice(visibleFrom, visibleTo);
    const more = visibleRows.find((row) => row.kind === "more");
    if (more !== undefined && error === undefined) return () => readMore(more);
    if (isStale)
      return () => {
        isStale = false;
        return readAgain();
      };
    const folder = visibleRows.find(({ kind, name }) => kind === "folder" && (uncounted.has(name) || !counts.has(name)));
    return folder === undefined ? undefined : () => countNext(folder.name);
  };
  const workOff = async (): Promise<void> => {
    for (let next = nextWork(); next !== undefined && !isClosed; next = nextWork()) {
      await next();
      if (!isClosed) onChange();
    }
  };
  const work = (): Promise<void> => (working ??= workOff().finally(() => (working = undefined)));

  const update = (): Promise<void> => {
    error = undefined;
    isStale = true;
    return work();
  };
  // A search may read every key.
  const searching = createThrottle(update);
  const countAgain = (): void => {
    recounting = undefined;
    for (const folder of counts.keys()) uncounted.add(folder);
    void work();
  };

  return {
    get rows() {
      return rows;
    },
    get error() {
      return error;
    },
    get unavailable() {
      return unavailable;
    },
    countOf: (folder) => counts.get(folder),
    shownAt(at) {
      const row = rows[at];
      const only = row?.kind === "folder" && !row.isOpen ? onlyKeys.get(row.name) : undefined;
      return only === undefined ? row : { ...only, parent: row!.parent, depth: row!.depth };
    },
    toggle(at) {
      rows = toggled(rows, at);
      onChange();
    },
    see(from, to) {
      visibleFrom = from;
      visibleTo = to;
      void work();
    },
    refresh() {
      const isLarge = [...counts.values()].some((count = 0) => count > MANY_KEYS);
      recounting ??= setTimeout(countAgain, isLarge ? COUNT_MS : 0);
      if (isFiltered) searching.request();
      else void update();
    },
    recheck() {
      for (const [folder, only] of onlyKeys) if (only?.kind === "key" && only.siblings > 1) uncounted.add(folder);
      // A search may read every key, and a list of conflicts would go back to its first page.
      const isCheap = search === "" && !isFiltered && (!onlySeveral || rows.length <= PAGE_KEYS);
      if (isCheap || error !== undefined) void update();
    },
    close() {
      isClosed = true;
      searching.close();
      clearTimeout(recounting);
    },
  };
}

async function readFirstKey(client: ApiClient, db: number, prefix: string): Promise<Row | undefined> {
  const reply = await client.send({ method: "GET", path: withQuery(inDatabase("v1/kv?partial&types", db), { prefix, limit: 1 }) });
  return reply.ok ? restart(prefix, jsonOf(reply) as Page).find(({ kind }) => kind === "key") : undefined;
}

function restart(prefix: string, page: Page): Row[] {
  const rows = startRows(prefix);
  return filled(rows, rows[0] as MoreRow, page, Date.now());
}
