/**
 * Reads the list of keys from the node: the pages that somebody comes to see, how many keys the folders hold that are seen, and all of it anew when the node's
 * data has changed. One request at a time, so that a page that is open costs the node little.
 */
import { jsonOf, type Asker, type Reply, type Refused } from "../request.ts";
import { filled, refreshed, spansIn, startRows, toggled, type MoreRow, type Page, type Row } from "./rows.ts";

/** What ends the name of a folder, in most stores. */
const SEPARATORS = ":/";

const PAGE_KEYS = 200;

/** While somebody writes, the data changes at each look. To count so many keys takes the node some milliseconds, and is not done each time. */
const MANY_KEYS = 100_000;
const COUNT_MS = 30_000;

export interface KeyListOptions {
  readonly prefix: string;
  /** Only the keys that hold several values. */
  readonly onlySeveral: boolean;
}

export interface KeyList {
  readonly rows: readonly Row[];
  readonly problem: Refused | undefined;
  /** How many keys a folder holds; undefined before it was asked for. */
  countOf(folder: string): number | undefined;
  toggle(at: number): void;
  /** Says which rows are seen, and reads what is missing there. */
  see(from: number, to: number): void;
  /** The node holds something else now. */
  refresh(): void;
  close(): void;
}

/** `onChange`: there is something else to be shown. */
export function createKeyList(asker: Asker, { prefix, onlySeveral }: KeyListOptions, onChange: () => void): KeyList {
  let rows = startRows(prefix);
  let problem: Refused | undefined;
  let [seenFrom, seenTo] = [0, 1];
  let [isStale, isWorking, isClosed] = [false, false, false];
  const counts = new Map<string, number>();
  const uncounted = new Set<string>();
  let recounting: ReturnType<typeof setTimeout> | undefined;

  const read = (query: Readonly<Record<string, string | undefined>>): Promise<Reply | Refused> => {
    const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`]));
    return asker.ask({ method: "GET", path: `v1/${onlySeveral ? "conflicts" : "kv"}?${given.join("&")}` });
  };
  const pageIn = (reply: Reply): Page => {
    const said = jsonOf(reply) as Page & { readonly conflicts?: Page["entries"] };
    return { ...said, entries: said.conflicts ?? said.entries };
  };
  const levelOf = (parent: string): Record<string, string> =>
    onlySeveral ? { prefix: parent } : { prefix: parent, separators: SEPARATORS };

  const readMore = async (more: MoreRow): Promise<void> => {
    const reply = await read({ ...levelOf(more.parent), limit: String(PAGE_KEYS), cursor: more.cursor });
    problem = reply.ok ? undefined : reply;
    if (reply.ok) rows = filled(rows, more, pageIn(reply), Date.now());
  };
  const readAgain = async (): Promise<void> => {
    if (onlySeveral || rows.length <= 1) {
      const reply = await read({ ...levelOf(prefix), limit: String(PAGE_KEYS) });
      if (reply.ok) rows = restart(prefix, pageIn(reply));
      return;
    }
    for (const span of spansIn(rows, seenFrom, seenTo)) {
      const reply = await read({ ...levelOf(span.parent), start: span.first, limit: String(span.length + 20) });
      if (reply.ok) rows = refreshed(rows, span, pageIn(reply), Date.now());
    }
  };
  const countNext = async (folder: string): Promise<void> => {
    uncounted.delete(folder);
    const reply = await asker.ask({ method: "GET", path: `v1/count?prefix=${encodeURIComponent(folder)}` });
    if (reply.ok) counts.set(folder, (jsonOf(reply) as { readonly count: number }).count);
  };
  const nextWork = (): (() => Promise<void>) | undefined => {
    const seen = rows.slice(seenFrom, seenTo);
    const more = seen.find((row) => row.kind === "more");
    if (more !== undefined && problem === undefined) return () => readMore(more);
    if (isStale) return () => ((isStale = false), readAgain());
    const folder = seen.find(({ kind, name }) => kind === "folder" && (uncounted.has(name) || !counts.has(name)));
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
    get problem() {
      return problem;
    },
    countOf: (folder) => counts.get(folder),
    toggle(at) {
      rows = toggled(rows, at);
      onChange();
    },
    see(from, to) {
      [seenFrom, seenTo] = [from, to];
      void work();
    },
    refresh() {
      problem = undefined;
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
