/** GET /v1/kv, page after page. A cursor says where a page ended and not at which node, so the next page may come from another one. */
import { ClientError } from "./error.ts";
import { jsonIn } from "./exchange.ts";
import type { Nodes } from "./nodes.ts";
import type { Entry, FolderOptions, RangeOptions } from "./types.ts";
import { encodeText, typeOf, type Carried } from "./value.ts";

/** With values a page ends after a mebibyte in any case; without, a thousand keys are some fifty kilobytes. */
const PAGE_KEYS = 1_000;

interface ListedEntry extends Carried {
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
  if (!(limit >= 0)) throw new ClientError("invalid", `the limit is ${limit}; it is a number of keys`);
  const query = { prefix, start, end, separator, reverse: reverse === true || undefined, values: values || undefined };
  let left = limit;
  const read = (cursor?: string): Promise<Page> =>
    readPage(nodes, { ...query, limit: Math.min(Math.ceil(left), PAGE_KEYS), cursor }, signal);
  let page = left > 0 ? await read() : undefined;
  for (let pages = 1; page !== undefined; pages++) {
    left -= page.entries.length;
    const { cursor } = page;
    const isLast = cursor === undefined || left <= 0;
    // Whoever has read one page to its end will mostly read them all: the next one comes meanwhile.
    const ahead = isLast || pages === 1 ? undefined : read(cursor);
    ahead?.catch(() => undefined);
    for (const listed of page.entries) yield entryOf(nodes, listed, values);
    page = isLast ? undefined : await (ahead ?? read(cursor));
  }
}

/** What keys begin with that have the separator after the prefix, each once, up to and with it. */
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
  const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeText(String(value))}`]));
  const ask = { method: "GET", path: `/v1/kv?${given.join("&")}`, signal, accepted: [200] } as const;
  return jsonIn(await nodes.ask({ kind: "read", ask }), nodes.form) as Page;
}

function entryOf({ form }: Nodes, listed: ListedEntry, withValue: boolean): Entry<unknown> {
  const { key, bytes, siblings = 1, expiresIn, etag, token } = listed;
  const expiresInMs = expiresIn === undefined ? undefined : expiresIn * 1000;
  return {
    key,
    value: withValue ? form.valueOf(listed) : undefined,
    contentType: typeOf(listed),
    bytes,
    siblings,
    expiresInMs,
    etag,
    token,
  };
}
