/**
 * Loads the key list lazily: pages as they scroll into view, key counts for visible folders, and a refresh when the node's data changes. It
 * sends one request at a time, to keep the load on the node low.
 */
import { jsonOf, type ApiClient, type Reply, type ApiFailure } from "../request.ts";
import { filled, refreshed, spansIn, startRows, toggled, type MoreRow, type Page, type Row } from "./rows.ts";

/** The usual folder separators in keys. */
const SEPARATORS = ":/";

const PAGE_KEYS = 200;

/** Under write load, every poll triggers a refresh. Folders this large take milliseconds to count, so recount them less often. */
const MANY_KEYS = 100_000;
const COUNT_MS = 30_000;

export interface KeyListOptions {
  readonly prefix: string;
  /** List only the keys that have siblings. */
  readonly onlySeveral: boolean;
}

export interface KeyList {
  readonly rows: readonly Row[];
  readonly error: ApiFailure | undefined;
  /** The number of keys in a folder, or undefined until it has been fetched. */
  countOf(folder: string): number | undefined;
  toggle(at: number): void;
  /** Sets the range of visible rows, and loads what is missing in it. */
  see(from: number, to: number): void;
  /** Call this when the node's data has changed. */
  refresh(): void;
  close(): void;
}

/** `onChange` is called when the list needs to be rendered again. */
export function createKeyList(client: ApiClient, { prefix, onlySeveral }: KeyListOptions, onChange: () => void): KeyList {
  let rows = startRows(prefix);
  let error: ApiFailure | undefined;
  let [visibleFrom, visibleTo] = [0, 1];
  let [isStale, isWorking, isClosed] = [false, false, false];
  const counts = new Map<string, number>();
  const uncounted = new Set<string>();
  let recounting: ReturnType<typeof setTimeout> | undefined;

  const read = (query: Readonly<Record<string, string | undefined>>): Promise<Reply | ApiFailure> => {
    const params = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`]));
    return client.send({ method: "GET", path: `v1/${onlySeveral ? "conflicts" : "kv"}?${params.join("&")}` });
  };
  const pageIn = (reply: Reply): Page => {
    const body = jsonOf(reply) as Page & { readonly conflicts?: Page["entries"] };
    return { ...body, entries: body.conflicts ?? body.entries };
  };
  const levelOf = (parent: string): Record<string, string> =>
    onlySeveral ? { prefix: parent } : { prefix: parent, separators: SEPARATORS };

  const readMore = async (more: MoreRow): Promise<void> => {
    const reply = await read({ ...levelOf(more.parent), limit: String(PAGE_KEYS), cursor: more.cursor });
    error = reply.ok ? undefined : reply;
    if (reply.ok) rows = filled(rows, more, pageIn(reply), Date.now());
  };
  const readAgain = async (): Promise<void> => {
    if (onlySeveral || rows.length <= 1) {
      const reply = await read({ ...levelOf(prefix), limit: String(PAGE_KEYS) });
      if (reply.ok) rows = restart(prefix, pageIn(reply));
      return;
    }
    for (const span of spansIn(rows, visibleFrom, visibleTo)) {
      const reply = await read({ ...levelOf(span.parent), start: span.first, limit: String(span.length + 20) });
      if (reply.ok) rows = refreshed(rows, span, pageIn(reply), Date.now());
    }
  };
  const countNext = async (folder: string): Promise<void> => {
    uncounted.delete(folder);
    const reply = await client.send({ method: "GET", path: `v1/count?prefix=${encodeURIComponent(folder)}` });
    if (reply.ok) counts.set(folder, (jsonOf(reply) as { readonly count: number }).count);
  };
  const nextWork = (): (() => Promise<void>) | undefined => {
    const visibleRows = rows.slice(visibleFrom, visibleTo);
    const more = visibleRows.find((row) => row.kind === "more");
    if (more !== undefined && error === undefined) return () => readMore(more);
    if (isStale) return () => ((isStale = false), readAgain());
    const folder = visibleRows.find(({ kind, name }) => kind === "folder" && (uncounted.has(name) || !counts.has(name)));
    return folder === undefined ? undefined : () => countNext(folder.name);
  };
  const work = async (): Promise<void> => {
    if (isWorking) return;
    isWorking = true;
    for (let next = nextWork(); next !== undefined && !isClosed; next = nextWork()) {
      await next();
      if (!isClosed) onChange();
    }
    isWorking = false;
  };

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
    countOf: (folder) => counts.get(folder),
    toggle(at) {
      rows = toggled(rows, at);
      onChange();
    },
    see(from, to) {
      [visibleFrom, visibleTo] = [from, to];
      void work();
    },
    refresh() {
      error = undefined;
      isStale = true;
      const isLarge = [...counts.values()].some((count) => count > MANY_KEYS);
      recounting ??= setTimeout(countAgain, isLarge ? COUNT_MS : 0);
      void work();
    },
    close() {
      isClosed = true;
      clearTimeout(recounting);
    },
  };
}

function restart(prefix: string, page: Page): Row[] {
  const rows = startRows(prefix);
  return filled(rows, rows[0] as MoreRow, page, Date.now());
}
