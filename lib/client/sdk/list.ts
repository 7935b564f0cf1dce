/** Pages through GET /v1/kv. A cursor is not tied to a node, so the next page may come from another one. */
import { ClientError } from "./error.ts";
import { parseJsonReply } from "./exchange.ts";
import type { Nodes } from "./nodes.ts";
import type { Entry, FolderOptions, RangeOptions } from "./types.ts";
import { encodeText, typeOf, type WireValue } from "./value.ts";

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
}

export async function* listKeys(nodes: Nodes, options: RangeOptions = {}): AsyncGenerator<Entry<unknown>> {
  const { prefix = "", start, end, separator, reverse, values = true, limit = Infinity, signal } = options;
  if (!(limit >= 0)) throw new ClientError("invalid", `the limit must be 0 or more, got ${limit}`);
  const query = { prefix, start, end, separator, reverse: reverse === true || undefined, values: values || undefined };
  let remaining = limit;
  const read = (cursor?: string): Promise<Page> =>
    readPage(nodes, { ...query, limit: Math.min(Math.ceil(remaining), PAGE_KEYS), cursor }, signal);
  let page = remaining > 0 ? await read() : undefined;
  for (let pages = 1; page !== undefined; pages++) {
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

async function readPage(
  nodes: Nodes,
  query: Readonly<Record<string, string | number | true | undefined>>,
  signal: AbortSignal | undefined,
): Promise<Page> {
  const params = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeText(String(value))}`]));
  const request = { method: "GET", path: `/v1/kv?${params.join("&")}`, signal, accepted: [200] } as const;
  return parseJsonReply(await nodes.request({ kind: "read", request }), nodes.codec) as Page;
}

function entryOf({ codec }: Nodes, listed: ListedEntry, withValue: boolean): Entry<unknown> {
  const { key, bytes, siblings = 1, expiresIn, etag, token } = listed;
  const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
  return {
    key,
    value: withValue ? codec.valueOf(listed) : undefined,
    contentType: typeOf(listed),
    bytes,
    siblings,
    expiresInMs,
    etag,
    token,
  };
}
