/**
 * Writes agreed keys. etcd can only put and delete, on condition that keys have given revisions (commit.ts). Every other write is a
 * transaction ("Transactions" in lib/README.md): it reads its keys, applies its operations to a draft, and commits the result.
 */
import { membersInJson } from "../../core/collections/member-json.ts";
import { policyOfShape, wholeTypeOf } from "../../core/collections/whole.ts";
import { ConcordError } from "../../core/errors.ts";
import { checkKey } from "../../core/interface/checks.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import type { Check, KeyOperation, Put } from "../../core/interface/operation.ts";
import type { RemoteWriteOptions } from "../../core/interface/remote.ts";
import { textOf } from "../../core/policy/stored.ts";
import { remoteRetryLimit, snapshotOf, type Conflict } from "../../core/transactions/backend.ts";
import { checkConditions, type Draft, type Snapshot } from "../../core/transactions/draft.ts";
import { Transactions } from "../../core/transactions/transactions.ts";
import { checkKeyCount, checkOperations, type WriteRules } from "./checks.ts";
import { Committer, readRecords, type EtcdAccess, type Change, type Held } from "./commit.ts";
import { revisionOfTag, tagOf, tagOfToken, tokenOf, viewOf, type StoredRecord } from "./record.ts";

/** For each operation. */
interface Written {
  readonly changed: readonly boolean[];
  readonly values: readonly (KvValue | undefined)[];
}

/** No key has this revision. */
const NO_REVISION = -1;

export class Writes {
  readonly transactions: Transactions;
  readonly #backend: EtcdAccess;
  readonly #rules: WriteRules;
  readonly #committer: Committer;
  /** The record behind each value that a transaction has read. A put needs it to keep the lease. */
  readonly #records = new WeakMap<KvValue, StoredRecord>();
  /** What each committed draft has stored. */
  readonly #stored = new WeakMap<Draft, Snapshot>();

  constructor(backend: EtcdAccess, rules: WriteRules) {
    this.#backend = backend;
    this.#rules = rules;
    this.#committer = new Committer(backend);
    this.transactions = new Transactions({
      nowMs: () => backend.clock.now().wallMs,
      random: Math.random,
      policyOf: () => "agreed",
      storesWholeValues: true,
      read: (keys) => this.read(keys),
      commit: (draft) => this.#commit(draft),
      retryLimit: remoteRetryLimit(() => performance.now()),
    });
  }

  async read(keys: readonly string[]): Promise<Snapshot> {
    for (const key of keys) checkKey(key);
    checkKeyCount(keys.length);
    return this.#withExactTtls(await readRecords(this.#backend, keys));
  }

  async write(operations: readonly KeyOperation[], options: RemoteWriteOptions): Promise<Written> {
    checkOperations(operations, this.#rules);
    return (await this.#tryWithoutReading(operations, options)) ?? this.#transact(operations, options);
  }

  /** Resolves with undefined, having written nothing, if the write needs a transaction. */
  async #tryWithoutReading(operations: readonly KeyOperation[], options: RemoteWriteOptions): Promise<Written | undefined> {
    const keys = operations.map(({ key }) => key);
    // Such writes may overlap each other, but must not overtake a transaction.
    if (new Set(keys).size < keys.length || keys.some((key) => this.transactions.isBusy(key))) return undefined;
    if (!operations.every(needsNoRead)) return undefined;
    const changes = operations.filter((operation) => operation.kind !== "check");
    if (options.withValues === true && changes.length < keys.length) return undefined;
    const revisions = this.#revisionsRequiredBy(operations);
    if (revisions === undefined) return undefined;
    const outcome = await this.#committer.commit(changes, revisions);
    if ("current" in outcome) {
      checkPreconditions(operations, this.#valuesOf(outcome.current), options);
      return undefined;
    }
    const stored = this.#valuesOf(outcome.held);
    const changed = operations.map(({ kind, key }) => kind === "put" || outcome.deleted.has(key));
    return { changed, values: keys.map((key) => stored.get(key)) };
  }

  /** Undefined unless each condition names one revision. */
  #revisionsRequiredBy(operations: readonly KeyOperation[]): Map<string, number> | undefined {
    const revisions = new Map<string, number>();
    for (const { key, condition } of operations) {
      if (condition === undefined) continue;
      if (condition.kind === "absent") revisions.set(key, 0);
      else if (condition.kind === "matching" && condition.tags.length === 1) revisions.set(key, this.#revisionOf(condition.tags[0]!));
      else return undefined;
    }
    return revisions;
  }

  async #transact(operations: readonly KeyOperation[], options: RemoteWriteOptions): Promise<Written> {
    const keys = operations.map(({ key }) => key);
    const isCounting = operations.length === 1 && operations[0]!.kind === "increment" && operations[0]!.condition === undefined;
    const body = async (draft: Draft): Promise<Written & { readonly draft: Draft }> => {
      checkPreconditions(operations, draft, options);
      const typed = operations.map((one, at) => (keys.indexOf(one.key) === at ? keepingType(one, draft.get(one.key)) : one));
      const { changed, values } = await draft.write(typed);
      return { draft, changed, values: values! };
    };
    const { draft, changed, values } = await this.transactions.run([...new Set(keys)], body, isCounting ? "shared" : "alone");
    return { changed, values: keys.map((key, at) => this.#asStored(draft, key, values[at])) };
  }

  /** A sum that was replaced within a shared commit gets a tag that matches no stored value. */
  #asStored(draft: Draft, key: string, drafted: KvValue | undefined): KvValue | undefined {
    const stored = this.#stored.get(draft)?.get(key) ?? drafted;
    if (drafted === undefined || drafted === draft.get(key)) return drafted && stored;
    const tag = tagOf(this.#backend.link.clusterId, 0);
    return { ...stored!, value: drafted.value, tag, token: tokenOf(key, tag) };
  }

  async #commit(draft: Draft): Promise<Conflict | undefined> {
    const reads = [...draft.reads()];
    // The draft of a store of whole values has only puts and deletes.
    const changes = [...draft.writes().values()] as Change[];
    checkOperations(changes, this.#rules);
    const revisions = new Map(reads.map(([key, value]) => [key, value === undefined ? 0 : this.#revisionOf(value.tag)]));
    const records = new Map(reads.map(([key, value]) => [key, value && this.#records.get(value)]));
    const outcome = await this.#committer.commit(changes, revisions, records);
    if ("current" in outcome) return { current: await this.#withExactTtls(outcome.current) };
    this.#stored.set(draft, this.#valuesOf(outcome.held));
    return undefined;
  }

  #revisionOf(tag: string): number {
    return revisionOfTag(this.#backend.link.clusterId, tag) ?? NO_REVISION;
  }

  async #withExactTtls(held: Held): Promise<Snapshot> {
    await this.#backend.leases.learn([...held.values()]);
    return this.#valuesOf(held);
  }

  #valuesOf(held: Held): Snapshot {
    const { link, leases } = this.#backend;
    const values = [...held].map(([key, record]) => {
      if (record === undefined) return undefined;
      const value = viewOf(link.clusterId, key, record, leases.remainingMs(record));
      this.#records.set(value, record);
      return value;
    });
    return snapshotOf([...held.keys()], values);
  }
}

function needsNoRead(operation: KeyOperation): operation is Change | Check {
  switch (operation.kind) {
    case "put": {
      const { token, keptExpiryMs = 0, ttlMs, condition } = operation;
      // Clients poll a held lock. Without a read, each attempt would grant and revoke a lease.
      const takesLock = condition?.kind === "absent" && ttlMs !== undefined;
      const mayKeepType = condition?.kind !== "absent" && untypedShapeOf(operation) !== undefined;
      return token === undefined && keptExpiryMs === 0 && !takesLock && !mayKeepType;
    }
    case "delete":
      return operation.token === undefined;
    default:
      return operation.kind === "check";
  }
}

function untypedShapeOf({ contentType = "", value, parts }: Put): Put["parts"] {
  return parts === undefined ? policyOfShape({ contentType, value }) : undefined;
}

/** As with any other key, JSON in the shape of the key's hash or set replaces its members. A collection cannot be empty. */
function keepingType(operation: KeyOperation, current: KvValue | undefined): KeyOperation {
  if (operation.kind !== "put" || current === undefined) return operation;
  const parts = untypedShapeOf(operation);
  const type = parts === current.rule ? wholeTypeOf(current, "agreed") : undefined;
  const members = type && membersInJson(type, textOf(operation));
  return members === undefined || members.length === 0 ? operation : { ...operation, parts };
}

/** Throws `condition-failed`. */
function checkPreconditions(operations: readonly KeyOperation[], values: Pick<Snapshot, "get">, { onConflict }: RemoteWriteOptions): void {
  try {
    checkConditions(operations, (key) => values.get(key));
    // A token replaces only what its holder has seen. Other keys keep both values then, but an agreed key has room for one.
    for (const [at, operation] of operations.entries()) {
      const tag = values.get(operation.key)?.tag;
      if ("token" in operation && operation.token !== undefined && tag !== undefined && tagOfToken(operation.key, operation.token) !== tag)
        throw new ConcordError("condition-failed", "the agreed key has changed since the version token was issued; read it again", {
          operation: at,
        });
    }
  } catch (error) {
    onConflict?.(operations.map(({ key }) => values.get(key)));
    throw error;
  }
}
