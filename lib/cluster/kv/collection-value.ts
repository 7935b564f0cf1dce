/** A collection as the value of its key. Nothing but the key's summary is read until a caller asks for members or for the JSON. */
import { memberKey } from "../../core/collections/entries.ts";
import { collectionJson, textOfBytes } from "../../core/collections/member-json.ts";
import { seenDots } from "../../core/collections/seen.ts";
import type { Held } from "../../core/collections/source.ts";
import type { KeyState } from "../../core/collections/state.ts";
import { CollectionView } from "../../core/collections/view.ts";
import { collectionToken } from "../../core/collections/version-token.ts";
import { formatDot } from "../../core/data/dot.ts";
import { latestOf, type Sibling } from "../../core/data/entry.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import type { PolicyName } from "../../core/policy/names.ts";
import type { Store } from "../../core/store/store.ts";

const RULES = { hash: "fields", set: "union", zset: "latest", list: "latest", stream: "latest" } as const;

/** The writer and the time of a larger collection are those of the latest of its last members. */
const EXAMINED_MAX = 128;

/** A string value that hides collections. They count as its siblings, and its token covers them. */
export function besideCollections(value: KvValue, state: KeyState, store: Store): KvValue {
  const { contentType, tag, dot, rule, expiresAtMs, expiresInMs, writer, writtenMs, writtenTick = 0 } = value;
  return {
    ...{ contentType, tag, dot, rule, expiresAtMs, expiresInMs, writer, writtenMs, writtenTick },
    value: value.value,
    siblings: value.siblings + state.hidden.length,
    token: tokenOfState(state, store),
  };
}

function tokenOfState(state: KeyState, store: Store): string {
  return collectionToken(store, state, seenDots(state, store.context));
}

export class CollectionValue implements KvValue {
  readonly contentType = "";
  readonly siblings: number;
  readonly rule: PolicyName;
  readonly collection: CollectionView;
  readonly approximateBytes: number;
  readonly expiresAtMs: number;
  readonly expiresInMs: number | undefined;
  readonly #state: KeyState;
  readonly #store: Store;
  readonly #nowMs: number;
  #json: Buffer | undefined;
  #latest: Sibling | undefined;

  /** The state must have a summary. `source`: the visible collection, or a hidden one. */
  constructor(state: KeyState, store: Store, nowMs: number, source = state.source!) {
    this.collection = new CollectionView(source);
    this.siblings = 1 + state.hidden.length;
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

  get #latestWrite(): Sibling | undefined {
    if (this.#latest !== undefined) return this.#latest;
    const { key, base } = this.#state;
    const own = base?.type === this.collection.type ? this.#state.own : [];
    const examined: Held[] = [];
    for (const member of this.collection.members({ by: "name", reverse: true })) if (examined.push(member) >= EXAMINED_MAX) break;
    const entries = examined.flatMap(({ id }) => this.#store.read(memberKey(key, this.collection.type, id)));
    return (this.#latest = latestOf([...own, ...entries], 0));
  }
}
