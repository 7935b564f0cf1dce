/** Counts keys, and pages through GET /v1/kv. A cursor is not tied to a node, so the next page may come from another one. */
import { ClientError } from "./error.ts";
import { parseJsonReply } from "./node-request.ts";
import type { Nodes } from "./nodes.ts";
import type { Counted, CountOptions, Entry, FolderOptions, RangeOptions } from "./types.ts";
import { queryOf, typeOf, type WireValue } from "./value.ts";

/** About 50 kB without values. With values, the node also ends a page after 1 MiB. */
const PAGE_KEYS = 1_000;

interface ListedEntry extends WireValue {
  readonly key: string;
  readonly bytes: number;
  readonly siblings?: number;
  readonly expiresIn?: number;
  readonly etag?: string;
  readonly token?: string;
}

interface Page {
  readonly entries: readonly ListedEntry[];
  readonly folders?: readonly string[];
  readonly cursor?: string;
  readonly unavailable?: string;
}

export async function* listKeys(nodes: Nodes, options: RangeOptions = {}): AsyncGenerator<Entry<unknown>> {
  const { prefix = "", start, end, separator, reverse, values = true, limit = Infinity, match, type, onUnavailable, signal } = options;
  if (!(limit >= 0)) throw new ClientError("invalid", `the limit must be 0 or more, got ${limit}`);
  const query = { prefix, start, end, separator, reverse, values, match, type, partial: onUnavailable !== undefined };
  let remaining = limit;
  const read = (cursor?: string): Promise<Page> =>
    readPage(nodes, { ...query, limit: Math.min(Math.ceil(remaining), PAGE_KEYS), cursor }, signal);
  let page = remaining > 0 ? await read() : undefined;
  for (let pages = 1; page !== undefined; pages++) {
    if (page.unavailable !== undefined) onUnavailable?.(page.unavailable);
    remaining -= page.entries.length;
    const { cursor } = page;
    const isLast = cursor === undefined || remaining <= 0;
    // A caller that gets past the first page usually reads them all, so prefetch from then on.
    const prefetched = isLast || pages === 1 ? undefined : read(cursor);
    prefetched?.catch(() => undefined);
    for (const listed of page.entries) yield entryOf(nodes, listed, values);
    page = isLast ? undefined : await (prefetched ?? read(cursor));
  }
}

/** Returns the distinct key prefixes that end with the first separator after `prefix`. */
export async function listFolders(nodes: Nodes, { prefix = "", separator = "/", signal }: FolderOptions = {}): Promise<string[]> {
  const folders: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await readPage(nodes, { prefix, separator, limit: PAGE_KEYS, cursor }, signal);
    folders.push(...(page.folders ?? []));
    cursor = page.cursor;
  } while (cursor !== undefined);
  return folders;
}

interface Count {
  readonly count: number;
  readonly more?: true;
  readonly db?: number;
  readonly databases?: Counted["databases"];
  readonly unavailable?: string;
}

export async function countKeys(nodes: Nodes, { prefix, allDatabases, onUnavailable, signal }: CountOptions = {}): Promise<Counted> {
  const path = `/v1/count${queryOf({ prefix, db: allDatabases && "all", partial: onUnavailable !== undefined })}`;
  const reply = await nodes.request({ kind: "read", request: { method: "GET", path, signal, accepted: [200] } });
  const { count, more, db = 0, databases, unavailable } = parseJsonReply(reply) as Count;
  if (unavailable !== undefined) onUnavailable?.(unavailable);
  return { count, databases: databases ?? (count === 0 ? {} : { [db]: count }), isComplete: more !== true };
}

async function readPage(nodes: Nodes, query: Parameters<typeof queryOf>[0], signal: AbortSignal | undefined): Promise<Page> {
  const request = { method: "GET", path: `/v1/kv${queryOf(query)}`, signal, accepted: [200] } as const;
  return parseJsonReply(await nodes.request({ kind: "read", request }), nodes.codec) as Page;
}

function entryOf({ codec }: Nodes, listed: ListedEntry, withValue: boolean): Entry<unknown> {
  const { key, bytes, siblings = 1, expiresIn, etag, token } = listed;
  const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
  return {
    key,
    value: withValue ? codec.valueOf(listed) : undefined,
    type: listed.type,
    contentType: typeOf(listed),
    bytes,
    siblings,
    expiresInMs,
    etag,
    token,
  };
}
