/** The two requests on which agreed keys are built: a read at one revision, and puts and deletes on condition that keys have given revisions. */
import { randomUUID } from "node:crypto";

import type { Delete, Put } from "../../core/interface/operation.ts";
import type { Clock } from "../../core/ports.ts";
import { isEtcdError } from "../client/error.ts";
import type { Compare, Operation, RangeResult, TxnRequest, TxnResult } from "../client/messages.ts";
import { checkTotalBytes, LIMITS } from "./checks.ts";
import type { Lease, Leases } from "./leases.ts";
import type { Link } from "./link.ts";
import { decodeRecord, encodeRecord, type Names, type StoredRecord } from "./record.ts";
import { SharedTransactions } from "./shared-transactions.ts";

/** What the parts of this folder share. */
export interface EtcdAccess {
  readonly link: Link;
  readonly reads: SharedTransactions;
  readonly leases: Leases;
  readonly names: Names;
  readonly clock: Clock;
  /** This node's name. */
  readonly writer: string;
}

export type Held = ReadonlyMap<string, StoredRecord | undefined>;

export type Change = Put | Delete;

/** Reads the keys at one revision. */
export async function readRecords({ link, reads, names }: EtcdAccess, keys: readonly string[]): Promise<Held> {
  if (keys.length === 0) return new Map();
  if (keys.length === 1) return heldOf(keys, (await reads.add(keys[0]!, readsOf(names, keys)[0]!)).results);
  return heldOf(keys, (await link.read((client, options) => client.txn({ success: readsOf(names, keys) }, options))).results);
}

export class Committer {
  readonly #backend: EtcdAccess;
  readonly #puts = new SharedTransactions((success) => this.#backend.link.send((client, options) => client.txn({ success }, options)));

  constructor(backend: EtcdAccess) {
    this.#backend = backend;
  }

  /**
   * Applies the changes, which must be valid and of distinct keys, if the keys in `revisions` still have those (0 for an absent key).
   * Otherwise resolves with what all the keys hold. `read` has the records whose lease a put may keep.
   */
  async commit(
    changes: readonly Change[],
    revisions: ReadonlyMap<string, number>,
    read: Held = new Map(),
    isFull = false,
  ): Promise<Applied | { readonly current: Held }> {
    const { link, leases, names } = this.#backend;
    const id = randomUUID();
    const keys = [...new Set([...revisions.keys(), ...changes.map(({ key }) => key)])];
    const puts = changes.filter((change) => change.kind === "put");
    checkTotalBytes(puts);
    const granted = await this.#grant(puts.filter((put) => leaseKeptBy(put, read) === undefined));
    const recordOf = (put: Put): StoredRecord => this.#recordOf(id, put, granted.get(put.key) ?? leaseKeptBy(put, read));
    const records = new Map(changes.map((change) => [change.key, change.kind === "put" ? recordOf(change) : undefined]));
    const compare: Compare[] = [...revisions].map(([key, modRevision]) => ({ key: names.keys + key, modRevision }));
    const success = this.#operationsOf(id, records, isFull);
    const request = { compare, success, failure: compare.length === 0 ? [] : readsOf(names, keys) };
    let result: TxnResult;
    try {
      result = await this.#send(request);
    } catch (error) {
      const mayApply = isEtcdError(error, "unknown", "no-space") && records.size > 0;
      leases.settle(granted.values(), mayApply);
      // This node stalled for longer than the TTL between the grant and the transaction.
      if (isEtcdError(error, "refused") && error.message.includes("lease not found"))
        return { current: await readRecords(this.#backend, keys) };
      const applied = mayApply ? await this.#findApplied(id, records, revisions) : undefined;
      if (applied !== undefined) return applied;
      // A full etcd refuses every put, also a deletion's marker. Deleting must still work, because only that makes room.
      if (isEtcdError(error, "no-space") && puts.length === 0 && !isFull) return this.commit(changes, revisions, read, true);
      throw link.errorOf(error);
    }
    leases.settle(granted.values(), result.succeeded);
    if (!result.succeeded) return { current: heldOf(keys, result.results) };
    const deleted = new Set<string>();
    for (const [at, [key, record]] of [...records].entries()) {
      const { kvs, count } = result.results[at]!;
      const lease = kvs[0]?.lease;
      if (lease !== undefined && lease !== record?.lease) leases.discard(lease);
      if (count > 0) deleted.add(key);
    }
    return { held: atRevision(records, result.header.revision), deleted };
  }

  /** A put with a lease goes alone: if the lease has ended, etcd refuses the whole transaction. */
  #send(request: TxnRequest): Promise<TxnResult> {
    const only = request.compare?.length === 0 && request.success.length === 1 ? request.success[0]! : undefined;
    if (only !== undefined && "put" in only && only.lease === undefined) return this.#puts.add(String(only.put), only, only.value.length);
    return this.#backend.link.send((client, options) => client.txn(request, options));
  }

  async #grant(puts: readonly Put[]): Promise<Map<string, Lease>> {
    const expiring = puts.filter(({ ttlMs }) => ttlMs !== undefined);
    return new Map(await Promise.all(expiring.map(async ({ key, ttlMs }) => [key, await this.#backend.leases.grant(ttlMs!)] as const)));
  }

  #recordOf(id: string, { contentType = "", value, parts, isCounter, writtenMs }: Put, lease: Lease | undefined): StoredRecord {
    const { writer, clock } = this.#backend;
    const content = { contentType, value, rule: isCounter === true ? "counter" : parts } as const;
    return { id, writer, writtenMs: writtenMs ?? clock.now().wallMs, ...content, lease: lease?.id, expiry: lease?.expiry, revision: 0 };
  }

  #operationsOf(id: string, records: Held, isFull: boolean): Operation[] {
    const { names, writer } = this.#backend;
    const operations = [...records].map(([key, record]): Operation => {
      if (record === undefined) return { delete: names.keys + key, previous: true };
      return { put: names.keys + key, value: encodeRecord(record), lease: record.lease, previous: true };
    });
    // A deletion leaves no record to carry its id. The marker also lets watchers tell it from an expiry.
    const isMarked = !isFull && [...records.values()].includes(undefined) && records.size < LIMITS.keys;
    return isMarked ? [...operations, { put: names.deletedBy + writer, value: id }] : operations;
  }

  /** Looks for the id of a write whose answer was lost. Not finding it proves nothing: it may be overwritten, or still on its way. */
  async #findApplied(id: string, records: Held, revisions: ReadonlyMap<string, number>): Promise<Applied | undefined> {
    const { link, names, writer } = this.#backend;
    const deletions = [...records].flatMap(([key, record]) => (record === undefined ? [key] : []));
    const written = [...records].find(([, record]) => record !== undefined)?.[0];
    const key = written === undefined ? names.deletedBy + writer : names.keys + written;
    try {
      const [found] = (await link.send((client, options) => client.range({ key }, options))).kvs;
      if (found === undefined || (written === undefined ? found.value.toString() : decodeRecord(found).id) !== id) return undefined;
      const unread = deletions.filter((one) => !revisions.has(one));
      const success = unread.map((one) => ({ range: { key: names.keys + one, revision: found.modRevision - 1, countOnly: true } }));
      const before = success.length === 0 ? [] : (await link.send((client, options) => client.txn({ success }, options))).results;
      const existed = (one: string): boolean => (revisions.get(one) ?? before[unread.indexOf(one)]!.count) > 0;
      return { held: atRevision(records, found.modRevision), deleted: new Set(deletions.filter(existed)) };
    } catch (error) {
      if (isEtcdError(error)) return undefined;
      throw error;
    }
  }
}

interface Applied {
  readonly held: Held;
  /** The deleted keys that had existed. */
  readonly deleted: ReadonlySet<string>;
}

function leaseKeptBy({ key, keptExpiryMs }: Put, read: Held): Lease | undefined {
  const { lease, expiry } = read.get(key) ?? {};
  return lease !== undefined && expiry !== undefined && expiry.atMs === keptExpiryMs ? { id: lease, expiry } : undefined;
}

function atRevision(records: Held, revision: number): Held {
  return new Map([...records].map(([key, record]) => [key, record && { ...record, revision }]));
}

function readsOf(names: Names, keys: readonly string[]): Operation[] {
  return keys.map((key) => ({ range: { key: names.keys + key } }));
}

function heldOf(keys: readonly string[], results: readonly RangeResult[]): Held {
  return new Map(keys.map((key, at) => [key, results[at]!.kvs[0] && decodeRecord(results[at]!.kvs[0])]));
}
