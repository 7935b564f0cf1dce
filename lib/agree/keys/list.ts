/** Lists and counts agreed keys. etcd limits a range only by its number of keys, so a page is read in steps, all at one revision. */
import { OTHER_DATABASES } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { KvCountOptions } from "../../core/interface/kv.ts";
import type { RemoteRangeOptions } from "../../core/interface/remote.ts";
import { prefixEnd } from "../client/messages.ts";
import type { EtcdAccess } from "./commit.ts";
import { decodeRecord, nameAfter, revisionOfTag, tagOf, type StoredRecord } from "./record.ts";

export interface RecordPage {
  readonly records: readonly { readonly key: string; readonly record: StoredRecord }[];
  readonly folders: readonly string[];
  readonly cursor: string | undefined;
  readonly revision: string;
}

/** `end` is exclusive. */
interface Span {
  readonly key: Buffer;
  readonly end: Buffer;
}

const PAGE_KEYS_MAX = 10_000;
const FIRST_STEP = 16;
const STEP_MAX = 1_024;
const STEP_BYTES = 4 * 1024 * 1024;

export async function listRecords({ link, names }: EtcdAccess, options: RemoteRangeOptions): Promise<RecordPage> {
  const { reverse = false, after } = options;
  const folderOf = (key: string): string | undefined => folderIn(key, options);
  const beyond = (span: Span, name: string): Span => spanAfter(span, names.keys + name, folderOf(name) === name, reverse);
  const records: { key: string; record: StoredRecord }[] = [];
  const folders: string[] = [];
  let spans = spansOf(names.keys, options).map((span) => (after === undefined ? span : beyond(span, after)));
  let revision = options.revision === undefined ? undefined : revisionOfTag(link.clusterId, options.revision);
  if (revision === undefined && options.revision !== undefined)
    throw new ConcordError("unavailable", "etcd was replaced while its keys were being listed; start again");
  let keysLeft = Math.max(1, Math.min(options.limit, PAGE_KEYS_MAX));
  let bytesLeft = options.bytesMax ?? Infinity;
  let step = FIRST_STEP;
  let last: string | undefined;
  const page = (cursor: string | undefined): RecordPage => ({ records, folders, cursor, revision: tagOf(link.clusterId, revision ?? 1) });
  if (reverse) spans.reverse();
  while ((spans = spans.filter(({ key, end }) => key.compare(end) < 0)).length > 0) {
    // One key more than fits shows whether the page is the last.
    const request = { ...spans[0]!, revision, descending: reverse, limit: Math.min(step, keysLeft + 1) };
    const { kvs, more, header } = await link.read((client, call) => client.range(request, call));
    revision ??= header.revision;
    for (const kv of kvs) {
      const key = nameAfter(names.keys, kv)!;
      const folder = folderOf(key);
      if (folder !== undefined && folder === last) continue;
      if (last !== undefined && (keysLeft <= 0 || bytesLeft <= 0)) return page(last);
      if (folder === undefined) records.push({ key, record: decodeRecord(kv) });
      else folders.push(folder);
      last = folder ?? key;
      keysLeft--;
      bytesLeft -= kv.key.length + (folder === undefined ? kv.value.length : 0);
    }
    spans = spans.slice(more ? 0 : 1).map((span) => (last === undefined ? span : beyond(span, last)));
    const largest = Math.max(1, ...kvs.map(({ value }) => value.length));
    step = Math.max(1, Math.min(4 * step, STEP_MAX, Math.floor(STEP_BYTES / largest)));
  }
  return page(undefined);
}

export async function countRecords({ link, names }: EtcdAccess, options: KvCountOptions): Promise<number> {
  const success = spansOf(names.keys, options).map((span) => ({ range: { ...span, countOnly: true } }));
  const { results } = await link.read((client, call) => client.txn({ success }, call));
  return results.reduce((sum, { count }) => sum + count, 0);
}

/** In ascending order. Keys of the other Redis databases are included only if the prefix names them. */
function spansOf(base: string, { prefix = "", start = "", end }: KvCountOptions & { readonly end?: string | undefined }): Span[] {
  const last = prefixEnd(base + prefix);
  const whole = {
    key: later(Buffer.from(base + prefix), Buffer.from(base + start)),
    end: end === undefined ? last : earlier(last, Buffer.from(base + end)),
  };
  const hides = prefix !== OTHER_DATABASES && OTHER_DATABASES.startsWith(prefix);
  const spans = hides ? [true, false].map((isBefore) => spanAfter(whole, base + OTHER_DATABASES, true, isBefore)) : [whole];
  return spans.filter((span) => span.key.compare(span.end) < 0);
}

/** The part of the span after this key, or after this whole folder. */
function spanAfter({ key, end }: Span, name: string, isFolder: boolean, reverse: boolean): Span {
  if (reverse) return { key, end: earlier(end, Buffer.from(name)) };
  return { key: later(key, isFolder ? prefixEnd(name) : Buffer.from(`${name}\0`)), end };
}

function folderIn(key: string, { prefix = "", separator = [] }: RemoteRangeOptions): string | undefined {
  const ends = [separator].flat().flatMap((mark) => {
    const at = mark === "" ? -1 : key.indexOf(mark, prefix.length);
    return at < 0 ? [] : [at + mark.length];
  });
  return ends.length === 0 ? undefined : key.slice(0, Math.min(...ends));
}

function later(a: Buffer, b: Buffer): Buffer {
  return a.compare(b) > 0 ? a : b;
}

function earlier(a: Buffer, b: Buffer): Buffer {
  return a.compare(b) < 0 ? a : b;
}
