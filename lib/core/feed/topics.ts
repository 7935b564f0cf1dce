/**
 * The keys that have changed lately under each prefix that is being read. A live reader that stays on its node takes them from here.
 * Otherwise a thousand readers of different prefixes would each scan every write. Safe to clear: a reader then scans the indexes.
 */
import type { EntryKey } from "../data/layout.ts";
import { ownerOf } from "../data/reserved-keys.ts";
import type { StorageReader } from "../ports.ts";
import { PrefixMap } from "../prefix-map.ts";
import { cursorAfter, deadlinesFrom } from "./deadlines.ts";

/** As many as a page has. */
const KEYS_MAX = 1_000;
const TOPICS_MAX = 8_192;

/** A reader asks more often than this. */
const UNUSED_TICKS_MAX = 40;

/** With more deadlines since the last page, the topics begin again. */
const DEADLINES_MAX = 4_096;

interface Topic {
  /** It has all changes after this version. */
  sinceVersion: number;
  /** The version of each key's last change, the oldest first. */
  readonly keys: Map<EntryKey, number>;
  unusedTicks: number;
}

export class Topics {
  /** Rises whenever a key may show something else. */
  version = 0;
  #all = new Map<EntryKey, Topic>();
  #byPrefix = new PrefixMap<Topic>();
  /** The deadlines up to this time are in the topics. */
  #untilMs = 0;
  #nextDeadlineMs = 0;

  /** The keys that have changed after this version, or undefined if they are not all known. */
  keysSince(prefix: EntryKey, version: number): EntryKey[] | undefined {
    const topic = this.#all.get(prefix);
    if (topic === undefined || version < topic.sinceVersion) return undefined;
    const keys: EntryKey[] = [];
    for (const [key, changed] of topic.keys) if (changed > version) keys.push(key);
    return keys;
  }

  /** Notes the changes under the prefix from now on. */
  follow(prefix: EntryKey): void {
    const known = this.#all.get(prefix);
    if (known !== undefined) known.unusedTicks = 0;
    if (known !== undefined || this.#all.size >= TOPICS_MAX) return;
    const topic = { sinceVersion: this.version, keys: new Map<EntryKey, number>(), unusedTicks: 0 };
    this.#all.set(prefix, topic);
    this.#byPrefix.add(prefix, topic);
  }

  /** Call when a batch has become durable, with the entries that it has changed or named. */
  onBatch(entries: readonly EntryKey[]): void {
    this.#nextDeadlineMs = 0;
    this.#note(entries);
  }

  /** Call before each page. */
  passTime(reader: StorageReader, nowMs: number): void {
    const expired = nowMs < this.#untilMs || this.#all.size === 0 ? undefined : this.#expiredUntil(reader, nowMs);
    this.#untilMs = nowMs;
    if (expired === undefined) this.clear();
    else if (expired.length > 0) this.#note(expired);
  }

  onTick(): void {
    for (const [prefix, topic] of this.#all) {
      if (++topic.unusedTicks <= UNUSED_TICKS_MAX) continue;
      this.#all.delete(prefix);
      this.#byPrefix.delete(prefix, topic);
    }
  }

  clear(): void {
    this.version++;
    this.#nextDeadlineMs = 0;
    this.#all = new Map();
    this.#byPrefix = new PrefixMap();
  }

  /** Undefined if there are too many. */
  #expiredUntil(reader: StorageReader, nowMs: number): EntryKey[] | undefined {
    if (nowMs < this.#nextDeadlineMs) return [];
    const keys: EntryKey[] = [];
    let rows = 0;
    let nextMs = Infinity;
    for (const { ms, key, isReal } of deadlinesFrom(reader, cursorAfter(this.#untilMs))) {
      if (ms > nowMs) {
        nextMs = ms;
        break;
      }
      if (++rows > DEADLINES_MAX) return undefined;
      if (isReal()) keys.push(key);
    }
    this.#nextDeadlineMs = nextMs;
    return keys;
  }

  #note(entries: readonly EntryKey[]): void {
    this.version++;
    if (this.#all.size === 0) return;
    for (const entry of entries) {
      const key = ownerOf(entry);
      for (const topics of this.#byPrefix.matching(key)) for (const topic of topics) this.#add(topic, key);
    }
  }

  #add(topic: Topic, key: EntryKey): void {
    const { keys } = topic;
    if (keys.size >= KEYS_MAX && !keys.has(key)) this.#dropOlderHalf(topic);
    keys.delete(key);
    keys.set(key, this.version);
  }

  /** One by one, each removal would have to skip the holes that the earlier ones have left in the map. */
  #dropOlderHalf(topic: Topic): void {
    for (const [key, version] of topic.keys.entries().take(KEYS_MAX / 2)) {
      topic.keys.delete(key);
      topic.sinceVersion = version;
    }
  }
}
