/**
 * Loads the key list lazily: pages as they scroll into view, key counts for visible folders, and a refresh when the node's data changes. It
 * sends one request at a time, to keep the load on the node low.
 */
import { patternOf } from "../format.ts";
import { jsonOf, withQuery, type ApiClient, type ApiFailure } from "../request.ts";
import { FolderCounts } from "./folder-counts.ts";
import { inDatabase } from "./key-state.ts";
import type { KeyType } from "./key-types.ts";
import { filled, firstRows, refreshed, spansIn, startRows, toggled, type MoreRow, type Page, type Row, type Span } from "./rows.ts";
import { createThrottle } from "./throttle.ts";

/** The usual folder separators in keys. */
const SEPARATORS = ":/";

const PAGE_KEYS = 200;

/** A search reads more keys per request, because few of them may match. */
const SEARCH_KEYS = 1_000;

/** The special characters of a Redis pattern. */
const GLOB = /[*?[\\]/;

/** A refresh reads this many keys more than it shows, because keys may have been added among the visible ones. */
const SPARE_KEYS = 20;

export interface KeyListOptions {
  readonly db: number;
  /** A part of a name, or a pattern. */
  readonly search: string;
  readonly type: KeyType | undefined;
  /** List only the keys that have siblings. This covers all databases and types, and `search` is never a pattern. */
  readonly onlySeveral: boolean;
}

/** The options in the node's terms. */
interface Query {
  readonly path: string;
  /** The start that all listed keys share. */
  readonly prefix: string;
  /** The node filters by a pattern or a type. It does not filter folders, so such a list is flat. */
  readonly isFiltered: boolean;
}

/** Where a page starts. Without either field, at the first key of its folder. */
type Position = Pick<Partial<MoreRow>, "start" | "cursor">;

type Task = () => Promise<void>;

export class KeyList {
  rows: readonly Row[];
  error: ApiFailure | undefined;
  /** Why the agreed keys are left out, if they are. */
  unavailable: string | undefined;

  readonly #client: ApiClient;
  readonly #options: KeyListOptions;
  readonly #query: Query;
  readonly #onChange: () => void;
  readonly #folders: FolderCounts;
  /** A filtered list may read every key, so its refreshes are spaced out. */
  readonly #throttledUpdate = createThrottle(() => this.#update());
  #visible = { from: 0, to: 1 };
  /** The visible rows must be read again. */
  #isStale = false;
  #isClosed = false;
  #working: Promise<void> | undefined;

  /** `onChange` is called when the list needs to be rendered again. */
  constructor(client: ApiClient, options: KeyListOptions, onChange: () => void) {
    this.#client = client;
    this.#options = options;
    this.#query = queryOf(options);
    this.#onChange = onChange;
    this.#folders = new FolderCounts(client, options.db);
    this.rows = startRows(this.#query.prefix);
  }

  /** The number of keys in a folder, or undefined until it has been fetched. */
  countOf(folder: string): number | undefined {
    return this.#folders.countOf(folder);
  }

  /** The row to show at this index. A closed folder with only one key is shown as that key. */
  shownAt(at: number): Row | undefined {
    const row = this.rows[at];
    if (row?.kind !== "folder" || row.isOpen) return row;
    const only = this.#folders.onlyKeyOf(row.name);
    return only === undefined ? row : { ...only, parent: row.parent, depth: row.depth };
  }

  toggle(at: number): void {
    this.rows = toggled(this.rows, at);
    this.#onChange();
  }

  /** Sets the range of visible rows, and loads what is missing in it. */
  see(from: number, to: number): void {
    this.#visible = { from, to };
    void this.#work();
  }

  /** Call this when the node's data has changed. */
  refresh(): void {
    this.#folders.expireAll(() => {
      void this.#work();
    });
    if (this.#query.isFiltered) this.#throttledUpdate.request();
    else void this.#update();
  }

  /** Call this at every poll. The node's hash misses a new TTL, and a change that was undone between two polls. */
  recheck(): void {
    this.#folders.expireConflicts();
    const mayReadEveryKey = this.#options.search !== "" || this.#query.isFiltered;
    // A list of conflicts goes back to its first page when it is read again.
    const wouldLosePages = this.#options.onlySeveral && this.rows.length > PAGE_KEYS;
    const isCheap = !mayReadEveryKey && !wouldLosePages;
    if (isCheap || this.error !== undefined) void this.#update();
  }

  close(): void {
    this.#isClosed = true;
    this.#throttledUpdate.close();
    this.#folders.close();
  }

  #update(): Promise<void> {
    this.error = undefined;
    this.#isStale = true;
    return this.#work();
  }

  /** Starts the loop of tasks unless it is running. Resolves when no task is left. */
  #work(): Promise<void> {
    this.#working ??= this.#runTasks().finally(() => {
      this.#working = undefined;
    });
    return this.#working;
  }

  async #runTasks(): Promise<void> {
    while (!this.#isClosed) {
      const task = this.#nextTask();
      if (task === undefined) return;
      await task();
      if (!this.#isClosed) this.#onChange();
    }
  }

  /** Missing rows come first, then stale rows, then the counts of folders. */
  #nextTask(): Task | undefined {
    const visibleRows = this.rows.slice(this.#visible.from, this.#visible.to);
    const more = visibleRows.find((row) => row.kind === "more");
    if (more !== undefined && this.error === undefined) return () => this.#loadMore(more);
    if (this.#isStale) return () => this.#reloadVisible();
    const folder = visibleRows.find(({ kind, name }) => kind === "folder" && this.#folders.needsLoading(name));
    if (folder !== undefined) return () => this.#folders.load(folder.name);
    return undefined;
  }

  async #loadMore(more: MoreRow): Promise<void> {
    const page = await this.#readPage(more.parent, PAGE_KEYS, more);
    if (page !== undefined) this.rows = filled(this.rows, more, page, Date.now());
  }

  async #reloadVisible(): Promise<void> {
    this.#isStale = false;
    if (this.#options.onlySeveral || this.rows.length <= 1) {
      const { prefix } = this.#query;
      const page = await this.#readPage(prefix, PAGE_KEYS, {});
      if (page !== undefined) this.rows = firstRows(prefix, page, Date.now());
      return;
    }
    for (const span of spansIn(this.rows, this.#visible.from, this.#visible.to)) {
      const page = await this.#readSpan(span);
      if (page !== undefined) this.rows = refreshed(this.rows, span, page, Date.now());
    }
  }

  /** Returns undefined after an error. */
  async #readSpan({ parent, first, length }: Span): Promise<Page | undefined> {
    // New keys may precede the first row of a level.
    const startsLevel = this.rows.find((row) => row.parent === parent)?.name === first;
    let page = await this.#readPage(parent, length + SPARE_KEYS, { start: startsLevel ? undefined : first });
    if (!this.#query.isFiltered) return page;
    // A filtered page may have few matches, so it can take several to cover the span.
    while (!this.#isClosed && page?.cursor !== undefined && page.entries.length <= length) {
      const next = await this.#readPage(parent, length, page);
      if (next === undefined) return undefined;
      page = { ...next, entries: [...page.entries, ...next.entries] };
    }
    return page;
  }

  /** On a failure, sets `error` and returns undefined. */
  async #readPage(parent: string, wanted: number, { start, cursor }: Position): Promise<Page | undefined> {
    const limit = this.#query.isFiltered ? SEARCH_KEYS : Math.min(wanted, SEARCH_KEYS);
    const path = withQuery(this.#query.path, { prefix: parent, start, cursor, limit });
    const reply = await this.#client.send({ method: "GET", path });
    if (!reply.ok) {
      this.error = reply;
      return undefined;
    }
    const body = jsonOf(reply) as Page & { readonly conflicts?: Page["entries"] };
    this.unavailable = body.unavailable;
    // The node cannot search among conflicts.
    const conflicts = body.conflicts?.filter(({ key }) => key.includes(this.#options.search));
    return { ...body, entries: conflicts ?? body.entries, start };
  }
}

function queryOf({ db, search, type, onlySeveral }: KeyListOptions): Query {
  if (onlySeveral) return { path: "v1/conflicts?db=all&types", prefix: "", isFiltered: false };
  const route = inDatabase("v1/kv?partial&types", db);
  if (search === "" && type === undefined) return { path: withQuery(route, { separators: SEPARATORS }), prefix: "", isFiltered: false };
  const match = patternOf(search);
  const prefix = match?.slice(0, match.search(GLOB)) ?? "";
  return { path: withQuery(route, { match, type }), prefix, isFiltered: true };
}
