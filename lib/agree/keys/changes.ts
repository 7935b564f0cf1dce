/** Feeds watchers from one etcd watch, which runs while there are watchers and resumes after a break where it had stopped. */
import { setTimeout as sleep } from "node:timers/promises";

import { OTHER_DATABASES } from "../../core/data/reserved-keys.ts";
import type { KvEvent } from "../../core/interface/kv.ts";
import type { KeyWatcher, Outage } from "../../core/interface/remote.ts";
import { isEtcdError } from "../client/error.ts";
import { prefixEnd, type Header, type WatchEvent } from "../client/messages.ts";
import type { EtcdAccess } from "./commit.ts";
import { decodeRecord, nameAfter, tagOf, tokenOf, viewOf } from "./record.ts";

const RETRY_MS = 200;
/** Longer than an election, which is no reason for a client to change nodes. */
const OUTAGE_MS = 3_000;

export class Changes {
  readonly #backend: EtcdAccess;
  readonly #watchers = new Set<{ readonly prefix: string; readonly watcher: KeyWatcher }>();
  #stream: AbortController | undefined;
  #outage: Outage | undefined;

  constructor(backend: EtcdAccess) {
    this.#backend = backend;
  }

  watch(prefix: string, watcher: KeyWatcher): () => void {
    const entry = { prefix, watcher };
    this.#watchers.add(entry);
    if (this.#outage !== undefined) watcher.onOutage?.(this.#outage);
    if (this.#stream === undefined) void this.#follow((this.#stream = new AbortController()).signal);
    return () => {
      if (this.#watchers.delete(entry) && this.#watchers.size === 0) this.close();
    };
  }

  close(): void {
    this.#stream?.abort();
    this.#stream = this.#outage = undefined;
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { link, names } = this.#backend;
    // Start from the last revision known here. Asking for the current one would miss what changes before the answer.
    let seen: Pick<Header, "clusterId" | "revision"> | undefined = link.header;
    let hasGap = false;
    let brokenMs: number | undefined;
    while (!signal.aborted) {
      try {
        const { header } = await link.send((client, options) => client.range({ key: names.all, countOnly: true }, options));
        if (seen?.clusterId !== header.clusterId || seen.revision > header.revision) {
          seen = header;
          hasGap = true;
        }
        const onOpen = (): void => {
          brokenMs = undefined;
          if (this.#outage !== undefined) this.#setOutage(undefined);
          if (hasGap) for (const { watcher } of this.#watchers) isolated(() => watcher.onGap());
          hasGap = false;
        };
        const onEvents = (events: readonly WatchEvent[]): void => {
          const fresh = events.filter(({ kv }) => kv.modRevision > seen!.revision);
          seen = { ...header, revision: fresh.at(-1)?.kv.modRevision ?? seen!.revision };
          this.#deliver(fresh);
        };
        // etcd can drop a deletion at exactly the compacted revision, so the watch overlaps by one revision.
        await link.client.watch({ key: names.all, end: prefixEnd(names.all), startRevision: seen.revision, onOpen, onEvents, signal });
      } catch (error) {
        if (!isEtcdError(error)) throw error;
        if (error.kind === "compacted") seen = undefined;
        brokenMs ??= performance.now();
        if (this.#outage === undefined && !signal.aborted && performance.now() - brokenMs > OUTAGE_MS)
          this.#setOutage({ why: (link.errorOf(error) as Error).message, affects: () => true });
        await sleep(RETRY_MS, undefined, { ref: false });
      }
    }
  }

  #setOutage(outage: Outage | undefined): void {
    this.#outage = outage;
    for (const { watcher } of this.#watchers) isolated(() => watcher.onOutage?.(outage));
  }

  #deliver(events: readonly WatchEvent[]): void {
    for (const event of eventsOf(this.#backend, events))
      for (const { prefix, watcher } of this.#watchers) if (isUnder(event.key, prefix)) isolated(() => watcher.onEvent(event));
  }
}

/** The changes of agreed keys among etcd's events, which must have whole revisions. */
export function eventsOf({ link, leases, names }: EtcdAccess, events: readonly WatchEvent[]): KvEvent[] {
  return events.flatMap(({ isDelete, kv }, at) => {
    const key = nameAfter(names.keys, kv);
    if (key === undefined) return [];
    const record = isDelete ? undefined : decodeRecord(kv);
    const value = record && viewOf(link.clusterId, key, record, leases.remainingMs(record));
    // A client's deletion shares its revision with a marker, whereas a lease has only one key.
    const isAlone = [events[at - 1], events[at + 1]].every((other) => other?.kv.modRevision !== kv.modRevision);
    const kind = value !== undefined ? "put" : isAlone ? "expire" : "delete";
    return { kind, key, value, token: value?.token ?? tokenOf(key, tagOf(link.clusterId, 0)) };
  });
}

export function isUnder(key: string, prefix: string): boolean {
  return key.startsWith(prefix) && (!key.startsWith(OTHER_DATABASES) || prefix.startsWith(OTHER_DATABASES));
}

/** A watcher's exception must not end the stream for the others. As with local keys, it becomes an uncaught exception. */
function isolated(notify: () => void): void {
  try {
    notify();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}
