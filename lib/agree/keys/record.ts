/**
 * How agreed keys are stored in etcd, and the tags and tokens that name their versions.
 *
 *   <namespace>keys/<key>          one line of JSON (`Meta`), then the value's bytes
 *   <namespace>prefixes/<prefix>   "pending" or "active"
 *   <namespace>deleted-by/<node>   the id of the node's last deletion, written in the same transaction
 */
import { crc32 } from "node:zlib";

import { ConcordError } from "../../core/errors.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import type { KeyValue } from "../client/messages.ts";

export const DEFAULT_NAMESPACE = "concord/";

export interface Names {
  readonly all: string;
  readonly keys: string;
  readonly prefixes: string;
  readonly deletedBy: string;
}

export function namesIn(namespace: string): Names {
  return { all: namespace, keys: `${namespace}keys/`, prefixes: `${namespace}prefixes/`, deletedBy: `${namespace}deleted-by/` };
}

/** The part of an etcd key after `start`. */
export function nameAfter(start: string, { key }: KeyValue): string | undefined {
  const name = key.toString();
  return name.startsWith(start) ? name.slice(start.length) : undefined;
}

export interface Expiry {
  /** The TTL that the lease was granted for. */
  readonly ttlMs: number;
  /** The deadline in cluster time. It is for display only: the lease ends the key. */
  readonly atMs: number;
  /** The Raft term of the grant. A new leader restarts all leases. */
  readonly term: number;
}

/** What a key holds. */
export interface Content {
  readonly contentType: string;
  readonly value: Uint8Array;
  /** Tells Redis commands that the value is a hash, a set or a counter. */
  readonly rule: "fields" | "union" | "counter" | undefined;
}

export interface Meta extends Omit<Content, "value"> {
  /** Unique per write. After a lost answer, it shows whether the write was applied. */
  readonly id: string;
  readonly writer: string;
  readonly writtenMs: number;
  readonly expiry: Expiry | undefined;
}

export interface StoredRecord extends Meta, Content {
  readonly revision: number;
  readonly lease: string | undefined;
}

const NEWLINE = 10;

export function encodeRecord({ id, writer, writtenMs, contentType, rule, expiry, value }: Meta & Content): Buffer {
  return Buffer.concat([Buffer.from(`${JSON.stringify({ id, writer, writtenMs, contentType, rule, expiry })}\n`), value]);
}

/** Undefined if the bytes are not a record. */
export function parseRecord(bytes: Buffer): (Meta & Content) | undefined {
  const end = bytes.indexOf(NEWLINE);
  try {
    const { id, writer, writtenMs, contentType, rule, expiry } = JSON.parse(bytes.toString("utf8", 0, Math.max(end, 0))) as Meta;
    const isValid = [id, writer, contentType].every((text) => typeof text === "string") && typeof writtenMs === "number";
    return isValid ? { id, writer, writtenMs, contentType, rule, expiry, value: bytes.subarray(end + 1) } : undefined;
  } catch {
    return undefined;
  }
}

/** A value that another program put into the namespace is shown as plain bytes. */
export function decodeRecord({ value, modRevision: revision, lease }: KeyValue): StoredRecord {
  return { ...(parseRecord(value) ?? { ...FOREIGN, value }), revision, lease };
}

const FOREIGN: Meta = { id: "", writer: "etcd", writtenMs: 0, contentType: "application/octet-stream", rule: undefined, expiry: undefined };

/** `clusterId` is in hex. It keeps a tag from matching in another etcd cluster, whose revisions start again. */
export function tagOf(clusterId: string, revision: number): string {
  return `${clusterId}-${revision}`;
}

/** Undefined unless the tag names a value in this cluster. */
export function revisionOfTag(clusterId: string, tag: string): number | undefined {
  const revision = Number(tag.slice(clusterId.length + 1));
  return Number.isSafeInteger(revision) && revision > 0 && tag === tagOf(clusterId, revision) ? revision : undefined;
}

/** No other token begins with "agreed.", so clients can recognise these. */
export function tokenOf(key: string, tag: string): string {
  return `agreed.${tag}.${crc32(key).toString(16)}`;
}

/** Throws `invalid` if the token belongs to another key. */
export function tagOfToken(key: string, token: string): string {
  const [, tag = ""] = token.split(".");
  if (token === tokenOf(key, tag)) return tag;
  throw new ConcordError("invalid", "the version token was not issued by this cluster for this key; read the key for a new one");
}

export function viewOf(clusterId: string, key: string, record: StoredRecord, expiresInMs: number | undefined): KvValue {
  const { contentType, value, writer, writtenMs, revision, rule = "agreed" } = record;
  const tag = tagOf(clusterId, revision);
  const expiry = { expiresAtMs: record.expiry?.atMs ?? 0, expiresInMs };
  return {
    contentType,
    value,
    writer,
    writtenMs,
    rule,
    siblings: 1,
    tag,
    token: tokenOf(key, tag),
    dot: `${clusterId}:${revision}`,
    ...expiry,
  };
}
