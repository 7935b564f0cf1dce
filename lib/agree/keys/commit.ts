/**
 * Writes agreed keys. One loop serves conditions, increments and touches: read the keys, plan the changes, and commit them in a transaction
 * that requires every key to be unchanged. A transaction that fails this test returns the current values, for the next attempt.
 */
import { randomUUID } from "node:crypto";

import { ConcordError } from "../../core/errors.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import { KeyQueue } from "../../core/key-queue.ts";
import type { Clock } from "../../core/ports.ts";
import { isEtcdError } from "../client/error.ts";
import type { Compare, Operation, RangeResult, TxnRequest, TxnResult } from "../client/messages.ts";
import { SharedIncrements } from "./increments.ts";
import type { Lease, Leases } from "./leases.ts";
import type { Link } from "./link.ts";
import { LIMITS, planWithoutReading, planWrite, type Committed, type Draft, type Plan } from "./plan.ts";
import { decodeRecord, encodeRecord, type Names, type StoredRecord } from "./record.ts";
import { SharedTransactions } from "./shared-transactions.ts";

/** What the parts of this folder share. */
export interface Backend {
  readonly link: Link;
  readonly reads: SharedTransactions;
  readonly leases: Leases;
  readonly names: Names;
  readonly clock: Clock;
  /** This node's name. */
  readonly writer: string;
}

export type Held = ReadonlyMap<string, StoredRecord | undefined>;

/** How long a write keeps losing to other nodes' writes before it gives up. */
const CONTENTION_MS_MAX = 5_000;

/** Reads the keys at one revision. */
export async function readRecords({ link, reads, names }: Backend, keys: readonly string[]): Promise<Held> {
  if (keys.length === 0) return new Map();
  if (keys.length === 1) return heldOf(keys, (await reads.add(keys[0]!, readsOf(names, keys)[0]!)).results);
  return heldOf(keys, (await link.read((client, options) => client.txn({ success: readsOf(names, keys) }, options))).results);
}

export class Committer {
  readonly #backend: Backend;
  /** Writes to one key would otherwise make each other retry. */
  readonly #queue = new KeyQueue();
  readonly #increments = new SharedIncrements((key, operations, onTurn) =>
    this.#queue.run([key], async () => {
      onTurn?.();
      return this.#loop(operations, [key], await readRecords(this.#backend, [key]));
    }),
  );
  readonly #puts = new SharedTransactions((success) => this.#backend.link.send((client, options) => client.txn({ success }, options)));

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /**
   * The operations must have been validated. `reads`: the result must include keys that the write leaves unchanged. `onRead` receives the
   * records on which the conditions are about to be checked.
   */
  async write(operations: readonly KvOperation[], reads: boolean, onRead?: (held: Held) => void): Promise<Committed> {
    const only = operations.length === 1 ? operations[0] : undefined;
    if (only?.increment !== undefined && only.condition === undefined && this.#queue.has(only.key)) return this.#increments.add(only);
    const keys = [...new Set(operations.map(({ key }) => key))];
    const direct = planWithoutReading(operations, this.#backend.link.clusterId);
    if (direct === undefined || (reads && direct.changes.size < keys.length))
      return this.#queue.run(keys, async () => this.#loop(operations, keys, await readRecords(this.#backend, keys), onRead));
    const attempt = async (): Promise<Committed> => {
      const outcome = await this.#commit(direct, direct.revisions, keys);
      if (!("deleted" in outcome)) return this.#loop(operations, keys, outcome.current, onRead);
      const { held, deleted } = outcome;
      return { held, changed: operations.map(({ key, value }, at) => direct.changed[at]! && (value !== undefined || deleted.has(key))) };
    };
    // Such writes may overlap each other, but must not overtake a queued one.
    return keys.some((key) => this.#queue.has(key)) ? this.#queue.run(keys, attempt) : attempt();
  }

  async #loop(operations: readonly KvOperation[], keys: readonly string[], first: Held, onRead?: (held: Held) => void): Promise<Committed> {
    const deadlineMs = performance.now() + CONTENTION_MS_MAX;
    for (let held = first; performance.now() < deadlineMs;) {
      onRead?.(held);
      const plan = planWrite(operations, held, this.#backend.link.clusterId);
      if (plan.changes.size === 0) return { changed: plan.changed, held };
      const outcome = await this.#commit(plan, new Map(keys.map((key) => [key, held.get(key)?.revision ?? 0])), keys);
      if ("deleted" in outcome) return { changed: plan.changed, steps: plan.steps, held: new Map([...held, ...outcome.held]) };
      held = outcome.current;
    }
    throw new ConcordError("overloaded", "other writes kept changing the agreed key, so this one was not applied; try again");
  }

  async #commit(
    plan: Plan,
    revisions: ReadonlyMap<string, number>,
    keys: readonly string[],
    isFull = false,
  ): Promise<Applied | { readonly current: Held }> {
    const { link, leases, names } = this.#backend;
    const id = randomUUID();
    const granted = await this.#grant(plan);
    const records = new Map([...plan.changes].map(([key, draft]) => [key, draft && this.#recordOf(id, draft, granted.get(key))]));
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
      const onlyDeletes = [...records.values()].every((record) => record === undefined);
      if (isEtcdError(error, "no-space") && onlyDeletes && !isFull) return this.#commit(plan, revisions, keys, true);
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

  async #grant({ changes }: Plan): Promise<Map<string, Lease>> {
    const wanted = [...changes].flatMap(([key, draft]) => (typeof draft?.expiry === "number" ? [[key, draft.expiry] as const] : []));
    return new Map(await Promise.all(wanted.map(async ([key, ttlMs]) => [key, await this.#backend.leases.grant(ttlMs)] as const)));
  }

  #recordOf(id: string, { contentType, value, rule, expiry, writtenMs }: Draft, granted: Lease | undefined): StoredRecord {
    const { writer, clock } = this.#backend;
    const kept = typeof expiry === "object" ? expiry : undefined;
    const lease = { lease: granted?.id ?? kept?.lease, expiry: granted?.expiry ?? kept?.expiry };
    return { id, writer, writtenMs: writtenMs ?? clock.now().wallMs, contentType, value, rule, ...lease, revision: 0 };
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

function atRevision(records: Held, revision: number): Held {
  return new Map([...records].map(([key, record]) => [key, record && { ...record, revision }]));
}

function readsOf(names: Names, keys: readonly string[]): Operation[] {
  return keys.map((key) => ({ range: { key: names.keys + key } }));
}

function heldOf(keys: readonly string[], results: readonly RangeResult[]): Held {
  return new Map(keys.map((key, at) => [key, results[at]!.kvs[0] && decodeRecord(results[at]!.kvs[0])]));
}
