/**
 * The results that clients receive: the value of a read, and the receipt of a write.
 *
 * Both are classes with getters, because one is created for every read and write. A token costs a hash to compute and most callers never
 * use it, so it is computed lazily.
 */
import { sparedAmong } from "../../core/store/spared.ts";
import type { Store } from "../../core/store/store.ts";
import { dotsShown, tagOf } from "../../core/data/condition.ts";
import type { DigestKey } from "../../core/data/digest.ts";
import { compareDots, formatDot, type Dot } from "../../core/data/dot.ts";
import { dotsOf, NO_SIBLINGS, remove, type Sibling, type Siblings } from "../../core/data/entry.ts";
import { CONTESTED_NAMES_MAX, type Contested, type KvValue, type KvReceipt } from "../../core/interface/kv.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { alternativesOf, show as shownBy, type Shown } from "../../core/policy/policy.ts";
import type { Policies, PolicyName } from "../../core/policy/names.ts";
import { dotsSeenIn, expiriesIn, mayConflict } from "../../core/policy/stored.ts";
import { encodeToken, asRepeatable, heldDots, withHidden } from "../../core/data/token.ts";
import { ConcordError } from "../../core/errors.ts";
import type { WriteResult } from "../../core/interface/output.ts";
import type { CollectionDots, OnApplied, SparingDots } from "../replica/input.ts";
import { CollectionValue, tokenOfState } from "./collection-value.ts";

/** The inputs that determine a key's visible value. */
export interface ShowOptions {
  readonly digestKey: DigestKey;
  readonly policies: Policies;
  readonly nowMs: number;
  /** Joins what the key's own values show with its member entries. */
  readonly withMembers?: (key: EntryKey, own: Siblings, shown: KvValue | undefined) => KvValue | undefined;
}

/**
 * The visible value of a key, or undefined. Reads, lists and watchers all call this, so it is the only place that applies the key's merge
 * policy.
 */
export function show(options: ShowOptions, key: EntryKey, siblings: Siblings): KvValue | undefined {
  const shown = shownBy(options.policies.of(key), siblings, options.nowMs);
  const view = shown === undefined ? undefined : new KvView(options, key, siblings, shown);
  return options.withMembers === undefined ? view : options.withMembers(key, siblings, view);
}

/** What the key's own values show, and then each value that this hides. */
export function showAlternatives(options: ShowOptions, key: EntryKey, siblings: Siblings): KvView[] {
  const alternatives = alternativesOf(options.policies.of(key), siblings, options.nowMs);
  return alternatives.map((shown) => new KvView(options, key, siblings, shown, alternatives));
}

/** The token for a client that has seen all these siblings. */
export function tokenOf(digestKey: DigestKey, key: EntryKey, siblings: Siblings): string {
  return encodeToken(digestKey, key, dotsSeenIn(siblings));
}

export class KvView implements KvValue {
  readonly contentType: string;
  readonly value: Uint8Array;
  readonly rule: PolicyName;
  readonly expiresAtMs: number;
  readonly expiresInMs: number | undefined;
  readonly writer: string;
  readonly writtenMs: number;
  readonly #options: ShowOptions;
  readonly #key: EntryKey;
  readonly #held: Siblings;
  readonly #latest: Sibling;
  readonly #shown: Shown;
  #alternatives: readonly Shown[] | undefined;

  constructor(options: ShowOptions, key: EntryKey, held: Siblings, shown: Shown, alternatives?: readonly Shown[]) {
    const { contentType, value, rule, latest } = shown;
    this.contentType = contentType;
    this.value = value;
    this.rule = rule;
    this.expiresAtMs = latest.expiresAtMs;
    this.expiresInMs = latest.expiresAtMs === 0 ? undefined : Math.max(0, latest.expiresAtMs - options.nowMs);
    this.writer = latest.writer;
    this.writtenMs = latest.stamp.ms;
    this.#options = options;
    this.#key = key;
    this.#held = held;
    this.#latest = latest;
    this.#shown = shown;
    this.#alternatives = alternatives;
  }

  get siblings(): number {
    return mayConflict(this.#held) ? this.#all.length : 1;
  }

  get contested(): Contested | undefined {
    const names = this.siblings > 1 ? this.#all.find(({ contested }) => contested !== undefined)?.contested : undefined;
    return names && { names: names.slice(0, CONTESTED_NAMES_MAX).map((name) => JSON.parse(name) as string), isPartial: false };
  }

  get #all(): readonly Shown[] {
    const { policies, nowMs } = this.#options;
    return (this.#alternatives ??= alternativesOf(policies.of(this.#key), this.#held, nowMs, this.#shown));
  }

  get token(): string {
    const { digestKey, policies, nowMs } = this.#options;
    const spared = this.#held.length > 1 ? sparedAmong(policies.of(this.#key), this.#held, nowMs) : NO_SIBLINGS;
    if (spared.length === 0) return tokenOf(digestKey, this.#key, this.#held);
    return withHidden(tokenOf(digestKey, this.#key, remove(this.#held, dotsOf(spared))), digestKey, this.#key, dotsSeenIn(spared));
  }

  get tag(): string {
    return tagOf(this.#options.digestKey, this.#key, dotsShown(this.#held, this.#options.nowMs));
  }

  get partsExpireAtMs(): ReadonlyMap<string, number> {
    return expiriesIn(this.#held, this.#options.nowMs);
  }

  get partsExpireInMs(): ReadonlyMap<string, number> {
    return new Map([...this.partsExpireAtMs].map(([name, atMs]) => [name, atMs - this.#options.nowMs]));
  }

  get dot(): string {
    return formatDot(this.#latest.dot);
  }

  get writtenTick(): number {
    return this.#latest.stamp.tick;
  }
}

/** The writes that the client has seen after one operation (lib/core/data/token.ts). */
type Dots = Dot | readonly Dot[] | undefined;

/** The result of a successful write. */
export class WriteReceipt implements KvReceipt {
  readonly copies: number;
  readonly values: KvReceipt["values"];
  readonly #digestKey: DigestKey;
  readonly #keys: readonly EntryKey[];
  readonly #dots: readonly Dots[];

  constructor(digestKey: DigestKey, keys: readonly EntryKey[], dots: readonly Dots[], copies: number, values?: KvReceipt["values"]) {
    this.copies = copies;
    this.values = values;
    this.#digestKey = digestKey;
    this.#keys = keys;
    this.#dots = dots;
  }

  get changed(): readonly boolean[] {
    return this.#dots.map((some) => (isOfCollection(some) ? some.isChanged : some !== undefined));
  }

  get collections(): KvReceipt["collections"] {
    return this.#dots.map((some) => (isOfCollection(some) ? some.result : undefined));
  }

  get tokens(): readonly string[] {
    return this.#dots.map((dots, i) => {
      if (isOfCollection(dots)) return tokenOfState(dots.state, dots.store, dots.seen());
      const token = encodeToken(this.#digestKey, this.#keys[i]!, listOf(dots));
      return isSparing(dots) ? withHidden(token, this.#digestKey, this.#keys[i]!, dots.hidden) : token;
    });
  }

  get tags(): readonly string[] {
    return this.#dots.map((dots, i) => (isOfCollection(dots) ? dots.state.tag : tagOf(this.#digestKey, this.#keys[i]!, dotsLeftBy(dots))));
  }
}

/** The values that a write leaves in its keys. A later read would include later writes, or find that the key has moved to another node. */
export class WrittenValues {
  readonly #byKey = new Map<EntryKey, KvValue | undefined>();

  readonly onApplied: OnApplied = (store, operations, nowMs) => {
    for (const { key } of operations) this.#byKey.set(key, pendingValue(store, key, nowMs));
  };

  of(keys: readonly EntryKey[]): (KvValue | undefined)[] {
    return keys.map((key) => this.#byKey.get(key));
  }
}

/** The key's value, including changes that are not durable yet. */
function pendingValue(store: Store, key: EntryKey, nowMs: number): KvValue | undefined {
  const state = store.collections.has(key) ? store.stateOf(key, nowMs) : undefined;
  if (state?.isString === false) return state.source && new CollectionValue(state, store, nowMs);
  return show({ digestKey: store.options.digestKey, policies: store.policies, nowMs }, key, store.read(key));
}

/** The error for a rejected write. If the write was stored anyway, the error carries its tokens, so that the client can retry safely. */
export function writeErrorOf(result: Extract<WriteResult, { ok: false }>, digestKey: DigestKey, keys: readonly EntryKey[]): ConcordError {
  const { error } = result;
  // Deletions of overflow keys may follow.
  const dots = result.dots?.slice(0, keys.length);
  // Without a copy of the whole write, a ring may still have stored it in some partitions.
  const stored = result.copies > 0 ? keys.length : (dots?.filter((some) => some !== undefined).length ?? 0);
  if (dots === undefined) return stored === 0 ? error : new ConcordError(error.code, error.message, { stored });
  const { tokens } = new WriteReceipt(digestKey, keys, dots.map(forRetry), result.copies);
  return new ConcordError(error.code, error.message, { cause: error.cause, tokens, stored });
}

function forRetry(dots: Dots): Dots {
  if (isOfCollection(dots)) return dots;
  const list = asRepeatable(listOf(dots));
  return isSparing(dots) ? Object.assign([...list], { hidden: dots.hidden }) : list;
}

/** The siblings that the key holds after the operation, in their order, unless some are concurrent with it. */
function dotsLeftBy(dots: Dots): readonly Dot[] {
  const own = heldDots(listOf(dots));
  return isSparing(dots) ? [...own, ...heldDots(dots.hidden)].sort(compareDots) : own;
}

function isSparing(dots: Dots): dots is SparingDots {
  return dots !== undefined && "hidden" in dots;
}

function isOfCollection(dots: Dots): dots is CollectionDots {
  return dots !== undefined && "state" in dots;
}

function listOf(dots: Dots): readonly Dot[] {
  if (dots === undefined) return [];
  return "counter" in dots ? [dots] : dots;
}
