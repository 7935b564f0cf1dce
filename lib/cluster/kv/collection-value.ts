/** A collection as the value of its key. Nothing but the key's summary is read until a caller asks for members or for the JSON. */
import { alternativesIn, contestsIn, type Contests } from "../../core/collections/contests.ts";
import { memberKey } from "../../core/collections/entries.ts";
import { collectionJson, textOfBytes } from "../../core/collections/member-json.ts";
import { seenDots } from "../../core/collections/seen.ts";
import type { Held, Written } from "../../core/collections/source.ts";
import type { KeyState } from "../../core/collections/state.ts";
import { CollectionView } from "../../core/collections/view.ts";
import { collectionToken } from "../../core/collections/version-token.ts";
import { formatDot, type Dot } from "../../core/data/dot.ts";
import { dotsOf, latestOf } from "../../core/data/entry.ts";
import { withHidden } from "../../core/data/token.ts";
import { LARGE_COLLECTION_BYTES } from "../../core/interface/collections.ts";
import { CONTESTED_NAMES_MAX, type Contested, type KvValue } from "../../core/interface/kv.ts";
import type { PolicyName } from "../../core/policy/names.ts";
import { alternativesOf } from "../../core/policy/policy.ts";
import type { Store } from "../../core/store/store.ts";

const RULES = { hash: "fields", set: "union", zset: "latest", list: "latest", stream: "latest" } as const;

/** The writer and the time of a larger collection are those of the latest of its last members. */
const EXAMINED_MAX = 128;

/** A string value that hides collections. They count as its siblings, and its token names them. */
export function besideCollections(value: KvValue, state: KeyState, store: Store): KvValue {
  return overriding(value, { siblings: value.siblings + state.hidden.length, token: tokenOfState(state, store) });
}

/** Changes the value itself, because a copy would have to compute all its lazy properties. */
export function overriding(value: KvValue, properties: Partial<KvValue>): KvValue {
  return Object.defineProperties(value, Object.getOwnPropertyDescriptors(properties));
}

/** The version vector covers all types. The second list says that some were hidden, and names the hidden values of the key's own entry. */
export function tokenOfState(state: KeyState, store: Store, seen: readonly Dot[] = seenDots(state, store.context)): string {
  const token = collectionToken(store, state, seen);
  if (!state.hidesOthers) return token;
  return withHidden(token, store.options.digestKey, state.key, dotsOf(state.spared));
}

export class CollectionValue implements KvValue {
  readonly contentType = "";
  readonly rule: PolicyName;
  readonly collection: CollectionView;
  readonly approximateBytes: number;
  readonly expiresAtMs: number;
  readonly expiresInMs: number | undefined;
  readonly #state: KeyState;
  readonly #store: Store;
  readonly #nowMs: number;
  #json: Buffer | undefined;
  #latest: Written | undefined;
  #contests: Contests | undefined;

  /** The state must have a summary. `source`: the visible collection, or another alternative. */
  constructor(state: KeyState, store: Store, nowMs: number, source = state.source!) {
    this.collection = new CollectionView(source);
    this.rule = RULES[this.collection.type];
    this.approximateBytes = state.own.reduce((sum, { value }) => sum + value.length, state.summary!.bytes + 6 * this.collection.count);
    this.expiresAtMs = state.ttl.expiresAtMs;
    this.expiresInMs = this.expiresAtMs === 0 ? undefined : this.expiresAtMs - nowMs;
    this.#state = state;
    this.#store = store;
    this.#nowMs = nowMs;
  }

  get value(): Uint8Array {
    return (this.#json ??= Buffer.from(collectionJson(this.collection.type, this.collection.members()), "utf8"));
  }

  get siblings(): number {
    const { besideBase, hidden, key } = this.#state;
    const others = besideBase.length === 0 ? [] : alternativesOf(this.#store.policies.of(key), besideBase, this.#nowMs);
    return Math.max(1, this.#found.longest.length) + others.length + hidden.length;
  }

  get contested(): Contested | undefined {
    const { first, hasMore } = this.#found;
    if (first.length === 0) return undefined;
    // Only its place tells a list's element from the others.
    if (this.collection.type === "list") return { names: [], isPartial: false };
    const names = first.slice(0, CONTESTED_NAMES_MAX).map(([shown]) => textOfBytes(shown!.name));
    return { names, isPartial: hasMore || this.approximateBytes >= LARGE_COLLECTION_BYTES };
  }

  /** This collection, once for each value of its contested members. */
  get alternatives(): KvValue[] {
    const { contested } = this;
    if (contested === undefined) return [this];
    return alternativesIn(this.collection.source, this.#found, contested.isPartial).map(({ source, write }) => {
      const value = new CollectionValue(this.#state, this.#store, this.#nowMs, source);
      value.#latest = write;
      return contested.isPartial ? overriding(value, { approximateBytes: value.value.length }) : value;
    });
  }

  get #found(): Contests {
    return (this.#contests ??= contestsIn(this.collection.source));
  }

  get token(): string {
    return tokenOfState(this.#state, this.#store);
  }

  get tag(): string {
    return this.#state.tag;
  }

  get partsExpireAtMs(): ReadonlyMap<string, number> {
    const expiries = new Map<string, number>();
    if (this.#state.summary!.expiring === 0 && this.#state.base === undefined) return expiries;
    for (const { name, expiresAtMs } of this.collection.members()) if (expiresAtMs !== 0) expiries.set(textOfBytes(name), expiresAtMs);
    return expiries;
  }

  get partsExpireInMs(): ReadonlyMap<string, number> {
    return new Map([...this.partsExpireAtMs].map(([name, atMs]) => [name, atMs - this.#nowMs]));
  }

  get dot(): string {
    const latest = this.#latestWrite;
    return latest === undefined ? "" : formatDot(latest.dot);
  }

  get writer(): string {
    return this.#latestWrite?.writer ?? "";
  }

  get writtenMs(): number {
    return this.#latestWrite?.stamp.ms ?? 0;
  }

  get writtenTick(): number {
    return this.#latestWrite?.stamp.tick ?? 0;
  }

  get #latestWrite(): Written | undefined {
    if (this.#latest !== undefined) return this.#latest;
    const { key, base } = this.#state;
    const own = base?.type === this.collection.type ? this.#state.own : [];
    const examined: Held[] = [];
    for (const member of this.collection.members({ by: "name", reverse: true })) if (examined.push(member) >= EXAMINED_MAX) break;
    const entries = examined.flatMap(({ id }) => this.#store.read(memberKey(key, this.collection.type, id)));
    return (this.#latest = latestOf([...own, ...entries], 0));
  }
}
