/** The `RemoteKv` of agreed keys. etcd is their only store, and every read is linearizable. */
import { ConcordError } from "../../core/errors.ts";
import { checkKey } from "../../core/interface/checks.ts";
import type { KvCount, KvCountOptions, KvHolder, KvListing, KvOperation, KvValue, KvWhy } from "../../core/interface/kv.ts";
import type { KeyWatcher, RemoteKv, RemoteListing, RemoteRangeOptions } from "../../core/interface/remote.ts";
import type { RemoteReceipt, RemoteSnapshot, RemoteWriteOptions } from "../../core/interface/remote.ts";
import { toKeyOperation, toKvOperation } from "../../core/interface/operation.ts";
import type { Clock } from "../../core/ports.ts";
import { noteAbsence } from "./absence.ts";
import { Changes } from "./changes.ts";
import { Committer, readRecords, type Backend, type Held } from "./commit.ts";
import { Leases } from "./leases.ts";
import { Link, type LinkDeps } from "./link.ts";
import { countRecords, listRecords } from "./list.ts";
import { checkKeyCount, checkOperations, LIMITS } from "./plan.ts";
import { DEFAULT_NAMESPACE, namesIn, tagOf, tokenOf, viewOf, type StoredRecord } from "./record.ts";
import { SharedTransactions } from "./shared-transactions.ts";

export interface EtcdKvOptions extends LinkDeps {
  readonly clock: Clock;
  /** This node's name. */
  readonly writer: string;
  /** The start of all of Concord's keys in etcd. */
  readonly namespace?: string | undefined;
  readonly valueBytesMax?: number | undefined;
  /** The number of etcd members that hold an acknowledged write. */
  readonly majority?: (() => number) | undefined;
}

export class EtcdKv implements RemoteKv {
  readonly kind = "agreed";
  readonly limits = LIMITS;
  readonly backend: Backend;
  readonly #committer: Committer;
  readonly #changes: Changes;
  readonly #valueBytesMax: number;
  readonly #majority: () => number;

  constructor(options: EtcdKvOptions) {
    const { clock, writer, namespace = DEFAULT_NAMESPACE, valueBytesMax = LIMITS.bytes, majority = () => 1 } = options;
    const link = new Link(options);
    const reads = new SharedTransactions((success) => link.read((client, call) => client.txn({ success }, call)));
    this.backend = { link, reads, clock, writer, leases: new Leases(link, clock), names: namesIn(namespace) };
    this.#committer = new Committer(this.backend);
    this.#changes = new Changes(this.backend);
    this.#valueBytesMax = valueBytesMax;
    this.#majority = majority;
  }

  async read(keys: readonly string[]): Promise<RemoteSnapshot> {
    const distinct = [...new Set(keys)];
    for (const key of distinct) checkKey(key);
    checkKeyCount(distinct.length);
    return { values: await this.#valuesOf(keys, await readRecords(this.backend, distinct)), copies: this.#majority() };
  }

  async write(given: readonly KvOperation[], { withValues = false, onConflict }: RemoteWriteOptions = {}): Promise<RemoteReceipt> {
    const operations = given.map(toKeyOperation).map(toKvOperation);
    checkOperations(operations, this.#valueBytesMax);
    const keys = operations.map(({ key }) => key);
    let read: Held | undefined;
    const { changed, held } = await this.#committer
      .write(operations, withValues, onConflict && ((records) => (read = records)))
      .catch(async (error: unknown) => {
        if (read !== undefined && error instanceof ConcordError && error.code === "condition-failed")
          onConflict!(await this.#valuesOf(keys, read));
        throw error;
      });
    const tags = keys.map((key) => tagOf(this.backend.link.clusterId, held.get(key)?.revision ?? 0));
    const values = withValues ? await this.#valuesOf(keys, held) : undefined;
    return { changed, tags, tokens: keys.map((key, at) => tokenOf(key, tags[at]!)), values, copies: this.#majority() };
  }

  noteAbsence(keys: readonly string[]): Promise<() => Promise<boolean>> {
    return noteAbsence(this.backend, keys);
  }

  async list(options: RemoteRangeOptions): Promise<RemoteListing> {
    const { records, folders, cursor, revision } = await listRecords(this.backend, options);
    await this.backend.leases.learn(records.map(({ record }) => record));
    const entries = records.map(({ key, record }) => ({ key, value: this.#view(key, record) }));
    return { entries, cursor, revision, ...(options.separator !== undefined && { folders }) };
  }

  async count(options: KvCountOptions): Promise<KvCount> {
    return { count: await countRecords(this.backend, options), next: undefined };
  }

  async conflicts(): Promise<KvListing> {
    return { entries: [], cursor: undefined };
  }

  async why(key: string): Promise<KvWhy> {
    const [shown] = (await this.read([key])).values;
    const order = "the policy of the key is agreed: a majority of nodes puts its writes in one order";
    if (shown === undefined) return { shown, because: `${order}, and it holds no value now`, writes: [], gone: [] };
    const writes = [{ value: shown, isExpired: false, replaced: [], seen: undefined }];
    return { shown, because: `${order}, and this is the last one`, writes, gone: [] };
  }

  /** No node holds a copy of its own. */
  async holders(): Promise<KvHolder[]> {
    return [];
  }

  watch(prefix: string, watcher: KeyWatcher): () => void {
    return this.#changes.watch(prefix, watcher);
  }

  /** Leaves the client open. */
  close(): void {
    this.#changes.close();
    this.backend.leases.close();
  }

  async #valuesOf(keys: readonly string[], held: Held): Promise<(KvValue | undefined)[]> {
    await this.backend.leases.learn([...held.values()]);
    return keys.map((key) => held.get(key) && this.#view(key, held.get(key)!));
  }

  #view(key: string, record: StoredRecord): KvValue {
    return viewOf(this.backend.link.clusterId, key, record, this.backend.leases.remainingMs(record));
  }
}
