/** Reads pages of the feed (lib/core/feed/PROTOCOL.md) from this node's stores. A page and its position are read at one instant. */
import { keyFromBytes, keyToBytes, type EntryKey } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import { scanChanges, type Collector } from "../../core/feed/changed-keys.ts";
import { decodePosition, encodePosition, type Position } from "../../core/feed/position.ts";
import type { FeedView } from "../../core/feed/store-feed.ts";
import { LARGE_COLLECTION_BYTES } from "../../core/interface/collections.ts";
import type { FeedChange, FeedOutcome, FeedPosition, FeedRefusal, FeedRequest } from "../../core/interface/feed.ts";
import type { KvListing, KvRangeOptions, KvValue } from "../../core/interface/kv.ts";
import type { Clock, StorageReader } from "../../core/ports.ts";
import { keepValue } from "../../core/routing/kept-pages.ts";
import type { Store } from "../../core/store/store.ts";
import { isCoveredBy } from "./collection-keys.ts";
import { rejectIfDamaged } from "./collection-kv.ts";
import { overriding } from "./collection-value.ts";
import type { KvStores } from "./kv-stores.ts";
import type { Node } from "../node/node.ts";

/** Rows that one page examines, of any prefix: about 10 ms. */
const ROWS_MAX = 8_192;

/** Of the values that the readers of one store share. */
const SHARED_BYTES_MAX = 8 * 1024 * 1024;

export interface KvFeedDeps {
  readonly node: Node;
  readonly stores: KvStores;
  readonly clock: Clock;
  /** Throws `damaged`. */
  readonly changeOf: (key: string) => FeedChange;
  readonly list: (partitions: readonly Partition[] | undefined, options: KvRangeOptions) => KvListing;
}

/** What is left of a page. */
interface Room {
  keys: number;
  bytes: number;
  rows: number;
}

interface Part {
  /** Undefined for the only store. */
  readonly partitions: readonly Partition[] | undefined;
  readonly store: Store;
  readonly view: FeedView;
  readonly reader: StorageReader;
  readonly prefix: string;
  readonly nowMs: number;
}

export class KvFeed {
  readonly #deps: KvFeedDeps;
  /** The changes that were read at one version of a store. Many readers want the same. */
  readonly #shared = new Map<Store, { readonly version: number; readonly changes: Map<EntryKey, FeedChange> }>();
  #sharedBytes = 0;

  constructor(deps: KvFeedDeps) {
    this.#deps = deps;
  }

  /** Undefined if the stores are ready to be read. Throws `elsewhere`. */
  prepare(partitions?: readonly Partition[]): Promise<unknown> | undefined {
    const { stores, node } = this.#deps;
    const waiting = stores.serving(partitions).filter(({ feed }) => feed.serve());
    return waiting.length === 0 ? undefined : node.write([], 1);
  }

  /** One outcome for each partition, or for the only store. Call `prepare` first. Throws `elsewhere` or `malformed`. */
  read({ prefix, since, limit, bytesMax }: FeedRequest, partitions?: readonly Partition[]): FeedOutcome[] {
    const { stores, node, clock } = this.#deps;
    node.noteRequest();
    const room = { keys: limit, bytes: bytesMax, rows: ROWS_MAX };
    const nowMs = Math.floor(clock.now().wallMs);
    return stores.serving(partitions).map((store, at) => {
      const { view } = store.feed;
      if (view === undefined) return { kind: "unavailable", why: "this node has not stored yet that it serves the feed" };
      if (view.isTorn) return { kind: "unavailable", why: "this node is catching up with the primary" };
      const own = partitions && [partitions[at]!];
      return this.#unlessDamaged(() =>
        this.#readPart({ partitions: own, store, view, reader: stores.merged(own), prefix, nowMs }, since?.[at], room),
      );
    });
  }

  onTick(): void {
    this.#forgetShared();
    for (const { feed } of this.#deps.stores.all()) feed.view?.topics.onTick();
  }

  #unlessDamaged(read: () => FeedOutcome): FeedOutcome {
    try {
      return rejectIfDamaged(this.#deps.node, read);
    } catch (error) {
      if (error instanceof ConcordError && error.code === "damaged") return { kind: "unavailable", why: error.message };
      throw error;
    }
  }

  #readPart(part: Part, given: FeedPosition | undefined, room: Room): FeedOutcome {
    if (given !== undefined && !hasRoom(room)) return { kind: "page", changes: [], position: given, more: true };
    const { view, reader, prefix, nowMs } = part;
    const { topics } = view;
    const since = given && decodePosition(given);
    const page = new PageCollector(keyToBytes(prefix), room, (key) => this.#changeOf(part, key));
    topics.passTime(reader, nowMs);
    const rest = since === undefined ? NOTHING_LEFT : this.#collectChanges(part, since, page);
    if ("kind" in rest) return this.#explain(rest);
    topics.follow(keyToBytes(prefix));
    const listed = this.#list(part, since === undefined ? "" : since.listed, page, room);
    const { history, unrecorded, run, seen } = view;
    const position = encodePosition({ ...rest, history, unrecorded, run, version: topics.version, seen: seen.text, readMs: nowMs, listed });
    return { kind: "page", changes: page.changes, position, more: !knowsAll(rest) || listed !== undefined };
  }

  #collectChanges({ view, store, reader, prefix, nowMs }: Part, since: Position, page: PageCollector): ReturnType<typeof scanChanges> {
    if (!store.feed.canContinue(since))
      return { kind: "forgotten", why: "the checkpoint is from before the cluster level rose, or from another history of the voters" };
    const recent = since.run === view.run && knowsAll(since) ? view.topics.keysSince(keyToBytes(prefix), since.version) : undefined;
    if (recent !== undefined && page.addAll(recent)) return NOTHING_LEFT;
    return scanChanges({ view, reader, recentDeletions: store.recentDeletions, nowMs, collector: page }, since);
  }

  /** Returns the last key so far, or undefined if all are listed. */
  #list({ partitions, prefix }: Part, after: EntryKey | undefined, page: PageCollector, room: Room): EntryKey | undefined {
    if (after === undefined || !hasRoom(room)) return after;
    const range = { prefix, limit: room.keys, bytesMax: room.bytes, ...(after !== "" && { after: keyFromBytes(after) }) };
    const { entries, cursor } = this.#deps.list(partitions, range);
    for (const { key, value } of entries) page.addListed(keyToBytes(key), kept({ key, value, token: value.token, isExpired: false }));
    // It may have passed many expired keys.
    if (cursor !== undefined) room.rows = 0;
    return cursor === undefined ? undefined : keyToBytes(cursor);
  }

  /** A copy that is being filled or repaired will soon have what it lacks, so the reader must not give up its checkpoint. */
  #explain(refusal: FeedRefusal): FeedRefusal {
    const { fillState, repairingWith } = this.#deps.node.replica;
    const mayCatchUp = fillState.sources.length > 0 || (refusal.kind !== "forgotten" && repairingWith !== undefined);
    return mayCatchUp ? { kind: "unavailable", why: "this node is still fetching writes from its peers" } : refusal;
  }

  /** Undefined for a key whose value the disk has lost. It is named again when it leaves the quarantine. */
  #changeOf({ store, view }: Part, key: EntryKey): FeedChange | undefined {
    if (this.#sharedBytes > SHARED_BYTES_MAX) this.#forgetShared();
    const { version } = view.topics;
    if (this.#shared.get(store)?.version !== version) this.#shared.set(store, { version, changes: new Map() });
    const { changes } = this.#shared.get(store)!;
    if (changes.has(key)) return changes.get(key);
    if (store.quarantine.isQuarantined(key) || store.quarantine.hasLostMembers(key)) return undefined;
    const change = kept(this.#deps.changeOf(keyFromBytes(key)));
    changes.set(key, change);
    this.#sharedBytes += bytesOf(change);
    return change;
  }

  #forgetShared(): void {
    this.#shared.clear();
    this.#sharedBytes = 0;
  }
}

const NOTHING_LEFT = { left: "", due: undefined } as const;

function knowsAll({ left, due }: Pick<Position, "left" | "due">): boolean {
  return left === "" && due === undefined;
}

class PageCollector implements Collector {
  readonly changes: FeedChange[] = [];
  readonly #keys = new Set<EntryKey>();
  readonly #prefix: EntryKey;
  readonly #room: Room;
  readonly #changeOf: (key: EntryKey) => FeedChange | undefined;

  constructor(prefix: EntryKey, room: Room, changeOf: (key: EntryKey) => FeedChange | undefined) {
    this.#prefix = prefix;
    this.#room = room;
    this.#changeOf = changeOf;
  }

  get hasRoom(): boolean {
    return hasRoom(this.#room);
  }

  wants(key: EntryKey): boolean {
    return isCoveredBy(this.#prefix, key) && !this.#keys.has(key);
  }

  add(key: EntryKey): void {
    const change = this.#changeOf(key);
    if (change !== undefined) this.addListed(key, change);
  }

  addListed(key: EntryKey, change: FeedChange): void {
    if (this.#keys.has(key)) return;
    this.#keys.add(key);
    this.changes.push(change);
    this.#room.keys--;
    this.#room.bytes -= bytesOf(change);
  }

  /** Adds nothing, and returns false, unless all fit. Call it first. */
  addAll(keys: readonly EntryKey[]): boolean {
    const before = { ...this.#room };
    for (const key of keys) {
      if (!this.wants(key)) continue;
      if (this.hasRoom) this.add(key);
      else return this.#takeBack(before);
    }
    return true;
  }

  spend(rows: number): void {
    this.#room.rows -= rows;
  }

  #takeBack(room: Room): false {
    Object.assign(this.#room, room);
    this.changes.length = 0;
    this.#keys.clear();
    return false;
  }
}

function hasRoom({ keys, bytes, rows }: Room): boolean {
  return keys > 0 && bytes > 0 && rows > 0;
}

function isLarge({ approximateBytes = 0 }: KvValue): boolean {
  return approximateBytes >= LARGE_COLLECTION_BYTES;
}

/** A large collection travels without its members. */
function bytesOf({ key, value }: FeedChange): number {
  return key.length + (value === undefined || isLarge(value) ? 0 : value.value.length);
}

/** Computes what a value would otherwise read later, from another state. */
function kept(change: FeedChange): FeedChange {
  const { value, token } = change;
  if (value === undefined) return change;
  if (value.collection === undefined) return { ...change, value: keepValue(value) };
  return { ...change, value: overriding(value, { token, tag: value.tag, siblings: value.siblings }) };
}
