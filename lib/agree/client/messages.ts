/**
 * etcd's key-value messages, and their JSON encoding. The gateway sends integers as strings and omits zero, false and empty fields. Ids stay
 * strings because they exceed 2^53; revisions do not. The gateway ignores a misspelt field, so each field name is written only here.
 */

/** A string stands for its UTF-8 bytes. */
export type Bytes = Uint8Array | string;

export interface Header {
  /** Decimal, like all ids. */
  readonly clusterId: string;
  readonly memberId: string;
  readonly revision: number;
  /** The Raft term, which grows with each election. */
  readonly term: number;
}

export interface KeyValue {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The number of writes since the key was created. */
  readonly version: number;
  readonly lease: string | undefined;
}

export interface RangeRequest {
  readonly key: Bytes;
  /** Exclusive. Without it, only `key` is read. */
  readonly end?: Bytes | undefined;
  readonly limit?: number | undefined;
  /** Reads the past. */
  readonly revision?: number | undefined;
  /** Only keys that were last changed at this revision or later. */
  readonly minModRevision?: number | undefined;
  readonly descending?: boolean | undefined;
  readonly keysOnly?: boolean | undefined;
  readonly countOnly?: boolean | undefined;
  /** Reads the member's own copy, which needs no majority and may be stale. */
  readonly serializable?: boolean | undefined;
}

export interface RangeResult {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  /** The number of keys in the range, regardless of `limit`. */
  readonly count: number;
}

/** Holds if the key was last changed at `modRevision`. Zero means that the key does not exist. */
export interface Compare {
  readonly key: Bytes;
  readonly modRevision: number;
}

export type Operation =
  | { readonly range: RangeRequest }
  | { readonly put: Bytes; readonly value: Bytes; readonly lease?: string | undefined; readonly previous?: boolean }
  | { readonly delete: Bytes; readonly end?: Bytes | undefined; readonly previous?: boolean };

export interface TxnRequest {
  readonly compare?: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure?: readonly Operation[];
}

export interface TxnResult {
  readonly header: Header;
  readonly succeeded: boolean;
  /** One per operation of the branch that ran. For a put or delete, `kvs` holds the `previous` values and `count` the keys deleted. */
  readonly results: readonly RangeResult[];
}

export interface WatchEvent {
  readonly isDelete: boolean;
  /** For a delete, only `key` and `modRevision` are set. */
  readonly kv: KeyValue;
  readonly previous: KeyValue | undefined;
}

export interface RawHeader {
  readonly header?: Readonly<Partial<Record<"cluster_id" | "member_id" | "revision" | "raft_term", string>>>;
}

type RawKeyValue = Readonly<Partial<Record<"key" | "value" | "create_revision" | "mod_revision" | "version" | "lease", string>>>;

export interface RawRange extends RawHeader {
  readonly kvs?: readonly RawKeyValue[];
  readonly more?: boolean;
  readonly count?: string;
}

export interface RawTxn extends RawHeader {
  readonly succeeded?: boolean;
  readonly responses?: readonly {
    readonly response_range?: RawRange;
    readonly response_put?: { readonly prev_kv?: RawKeyValue };
    readonly response_delete_range?: { readonly deleted?: string; readonly prev_kvs?: readonly RawKeyValue[] };
  }[];
}

export interface RawEvent {
  readonly type?: string;
  readonly kv: RawKeyValue;
  readonly prev_kv?: RawKeyValue;
}

/** The exclusive end of the range of keys that start with `prefix`. */
export function prefixEnd(prefix: Bytes): Buffer {
  const bytes = Buffer.from(prefix);
  const last = bytes.findLastIndex((byte) => byte < 0xff);
  // To etcd, a single zero byte means "no upper bound".
  if (last < 0) return Buffer.of(0);
  bytes[last]!++;
  return bytes.subarray(0, last + 1);
}

export function base64(bytes: Bytes | undefined): string | undefined {
  if (bytes === undefined) return undefined;
  return (typeof bytes === "string" ? Buffer.from(bytes) : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)).toString("base64");
}

export function encodeRange(request: RangeRequest): object {
  return {
    key: base64(request.key),
    range_end: base64(request.end),
    limit: request.limit,
    revision: request.revision,
    min_mod_revision: request.minModRevision,
    sort_order: request.descending === true ? "DESCEND" : undefined,
    keys_only: request.keysOnly,
    count_only: request.countOnly,
    serializable: request.serializable,
  };
}

export function encodeTxn(request: TxnRequest): object {
  return {
    compare: request.compare?.map(({ key, modRevision }) => ({ key: base64(key), target: "MOD", mod_revision: modRevision })),
    success: request.success.map(encodeOperation),
    failure: request.failure?.map(encodeOperation),
  };
}

function encodeOperation(operation: Operation): object {
  if ("range" in operation) return { request_range: encodeRange(operation.range) };
  const prev_kv = operation.previous;
  if ("put" in operation)
    return { request_put: { key: base64(operation.put), value: base64(operation.value), lease: operation.lease, prev_kv } };
  return { request_delete_range: { key: base64(operation.delete), range_end: base64(operation.end), prev_kv } };
}

export function decodeHeader({ header }: RawHeader): Header {
  const { cluster_id: clusterId = "0", member_id: memberId = "0", revision = 0, raft_term: term = 0 } = header ?? {};
  return { clusterId, memberId, revision: Number(revision), term: Number(term) };
}

export function decodeRange(raw: RawRange): RangeResult {
  return { kvs: (raw.kvs ?? []).map(decodeKeyValue), more: raw.more === true, count: Number(raw.count ?? 0) };
}

export function decodeTxn(raw: RawTxn): TxnResult {
  const results = (raw.responses ?? []).map(({ response_range: range, response_put: put, response_delete_range: deletion }) => {
    if (deletion !== undefined) return decodeRange({ kvs: deletion.prev_kvs ?? [], count: deletion.deleted ?? "0" });
    return decodeRange(range ?? { kvs: put?.prev_kv === undefined ? [] : [put.prev_kv] });
  });
  return { header: decodeHeader(raw), succeeded: raw.succeeded === true, results };
}

export function decodeEvent(raw: RawEvent): WatchEvent {
  return { isDelete: raw.type === "DELETE", kv: decodeKeyValue(raw.kv), previous: raw.prev_kv && decodeKeyValue(raw.prev_kv) };
}

function decodeKeyValue(raw: RawKeyValue): KeyValue {
  return {
    key: Buffer.from(raw.key ?? "", "base64"),
    value: Buffer.from(raw.value ?? "", "base64"),
    createRevision: Number(raw.create_revision ?? 0),
    modRevision: Number(raw.mod_revision ?? 0),
    version: Number(raw.version ?? 0),
    lease: raw.lease,
  };
}
