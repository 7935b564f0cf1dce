/** A collection in a transaction's draft: the stored members with the transaction's changes on top, and the one operation that commits them. */
import { checkChangeCount, copyOf, type Plan } from "../collections/changes.ts";
import { ChangedSource, emptySource, type MemberSource } from "../collections/source.ts";
import { CollectionView, sourceIn } from "../collections/view.ts";
import type { CollectionType, MemberChange } from "../interface/collections.ts";
import type { KvValue } from "../interface/kv.ts";
import type { Members } from "../interface/operation.ts";
import { atOnce } from "../steps.ts";
import { DraftedCollectionValue } from "./drafted-collection-value.ts";
import { expiryAfter, NEVER, type DraftedKey, type Expiry } from "./drafted-key.ts";
import { setsTtl, type MembersPlan } from "./members-plan.ts";

/** What a key is when a transaction first changes its members. */
interface Origin {
  readonly members: MemberSource;
  readonly expiry: Expiry;
  /** The commit discards whatever the store holds, and first adds `copied`. */
  readonly replaces?: boolean;
  readonly copied?: readonly MemberChange[];
  /** The commit must set the expiry. */
  readonly isTtlChanged?: boolean;
}

function originOf({ held, result }: MembersPlan, { current, operation: earlier }: DraftedKey, nowMs: number): Origin {
  // A new collection, which may take the place of a stored or a drafted value.
  if (held === undefined) return { members: emptySource(result.type), expiry: NEVER, replaces: (current ?? earlier) !== undefined };
  const existing = { members: sourceIn(held), expiry: current! };
  // The stored collection, as it is or with a new expiry.
  if (earlier === undefined) return existing;
  if (earlier.kind === "touch") return { ...existing, isTtlChanged: true };
  // A value that this transaction has written whole. The store does not have its members yet.
  return { ...existing, isTtlChanged: true, replaces: true, copied: atOnce(copyOf(held, nowMs)).changes };
}

export class DraftedCollection {
  readonly #source: ChangedSource;
  readonly #changes: MemberChange[];
  readonly #replaces: boolean;
  #expiry: Expiry;
  #isTtlChanged: boolean;

  /** Takes over from what the transaction has done to the key so far. */
  constructor(plan: MembersPlan, drafted: DraftedKey, nowMs: number) {
    const { members, expiry, replaces = false, copied = [], isTtlChanged = false } = originOf(plan, drafted, nowMs);
    this.#source = new ChangedSource(members);
    this.#changes = [...copied];
    this.#replaces = replaces;
    this.#expiry = expiry;
    this.#isTtlChanged = isTtlChanged;
  }

  get type(): CollectionType {
    return this.#source.type;
  }

  /** The steps stay what they are, so an increment still adds up with those of other nodes. */
  add({ steps }: Plan, operation: Members, nowMs: number): void {
    checkChangeCount(this.#changes.length + steps.length);
    for (const { change, id, before, after } of steps) {
      this.#source.set(id, before, after);
      this.#changes.push(change);
    }
    if (setsTtl(operation)) this.setTtl(operation.ttlMs, nowMs);
    // The TTL ends with the last member.
    if (this.#source.count === 0 && this.#expiry.expiresAtMs !== 0) this.setTtl(undefined, nowMs);
  }

  setTtl(ttlMs: number | undefined, nowMs: number): void {
    this.#expiry = expiryAfter(ttlMs, nowMs);
    this.#isTtlChanged = true;
  }

  operation(key: string): Members {
    const collection = { type: this.#source.type, changes: this.#changes, replaces: this.#replaces };
    if (!this.#isTtlChanged) return { kind: "members", key, collection };
    const ttlMs = this.#expiry.expiresInMs;
    return { kind: "members", key, collection, ttlMs, removesTtl: ttlMs === undefined };
  }

  value(tag: string): KvValue | undefined {
    return this.#source.count === 0 ? undefined : new DraftedCollectionValue(new CollectionView(this.#source), this.#expiry, tag);
  }
}
