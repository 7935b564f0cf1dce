/**
 * Routes the keys under agreed prefixes to etcd, and refuses them while their prefix is pending.
 *
 * Ordinary keys that were stored under a prefix before it became agreed keep it pending. They can still be listed, exported and deleted,
 * so that the operator can move them. Nothing else sees them. Ordinary keys under an active prefix are hidden, and can only be deleted.
 */
import { setTimeout as sleep } from "node:timers/promises";

import { binaryPrefix, OTHER_DATABASES, splitDatabase } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { FeedSource } from "../../core/interface/feed.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import type { KeyOperation } from "../../core/interface/operation.ts";
import type { KeyRouter, Source, RemoteListing, RemoteRangeOptions } from "../../core/interface/remote.ts";
import { THIS_PROCESS } from "../../core/interface/requester.ts";
import { keepPage } from "../../core/routing/kept-pages.ts";
import { andThen, type Keyspace } from "../../core/routing/keyspace.ts";
import { mergePages } from "../../core/routing/merged-pages.ts";
import { AGREED_LAYOUT } from "../../core/routing/routed-feed.ts";
import type { TransactingSource } from "../../core/transactions/transactions.ts";
import type { EtcdKv } from "./etcd-kv.ts";
import { readAgreedFeed } from "./feed.ts";
import { isUnderAny } from "./prefix-rules.ts";
import type { Prefixes } from "./prefixes.ts";

/** How long a request waits for a prefix that is about to become active. */
const PENDING_MS_MAX = 1_000;
const POLL_MS = 50;

/** The node's store, or on a ring the stores of all nodes, without the guard against agreed keys. */
export type OrdinaryKeys = Pick<Keyspace, "list" | "write">;

export function createAgreedRouter(etcd: EtcdKv, prefixes: Prefixes, stored: OrdinaryKeys, hasHidden: () => boolean): KeyRouter {
  const source = createSource(etcd, prefixes, stored, hasHidden);
  const refusing = createRefusingSource(prefixes);
  const mayHold = (prefix: string): boolean => {
    const start = prefix === OTHER_DATABASES ? "" : splitDatabase(prefix).key;
    return prefixes.known.flatMap((one) => [one, binaryPrefix(one)]).some((one) => one.startsWith(start) || start.startsWith(one));
  };
  return {
    route(key) {
      if (!prefixes.isComplete) return refusing;
      return isUnderAny(prefixes.known, key) ? source : undefined;
    },
    sources(prefix) {
      if (!prefixes.isComplete) return [refusing];
      return mayHold(prefix) ? [source] : [];
    },
    feedOf(prefix) {
      if (!prefixes.isComplete) throw new ConcordError("unavailable", prefixes.whyIncomplete);
      if (!mayHold(prefix)) return undefined;
      const read: FeedSource["read"] = async (request) => [await readAgreedFeed(etcd.backend, etcd, request)];
      return { layout: AGREED_LAYOUT, parts: 1, hasAll: isUnderAny(prefixes.active, prefix), read };
    },
    covers: (prefix) => isUnderAny(prefixes.active, prefix),
    // A matching prefix may be added later.
    watch: (prefix, watcher) =>
      etcd.watch(prefix, {
        onEvent: (event) => watcher.onEvent(event),
        onGap: () => {
          if (mayHold(prefix)) watcher.onGap();
        },
        onOutage: (outage) => {
          if (mayHold(prefix)) watcher.onOutage?.(outage && { ...outage, affects: mayHold });
        },
      }),
  };
}

function createRefusingSource(prefixes: Prefixes): Source {
  const refuse = (): Promise<never> => Promise.reject(new ConcordError("unavailable", prefixes.whyIncomplete));
  return { kind: "agreed", read: refuse, write: refuse, list: refuse, count: refuse, conflicts: refuse, why: refuse, holders: refuse };
}

function createSource(etcd: EtcdKv, prefixes: Prefixes, stored: OrdinaryKeys, hasHidden: () => boolean): TransactingSource {
  const isPending = (key: string): boolean => prefixes.isPending(key);

  const untilActive = async (keys: readonly string[]): Promise<void> => {
    for (const untilMs = performance.now() + PENDING_MS_MAX; ; await sleep(POLL_MS)) {
      await prefixes.sync();
      const key = keys.find(isPending);
      if (key === undefined) return;
      const { why, isPassing } = prefixes.obstacleOf(key);
      if (!isPassing || performance.now() > untilMs) throw new ConcordError("unavailable", why);
    }
  };
  const whenActive = <T>(keys: readonly string[], call: () => Promise<T>): Promise<T> =>
    keys.some(isPending) ? untilActive(keys).then(call) : call();

  const listWithLeftovers = async (options: RemoteRangeOptions): Promise<RemoteListing> => {
    await prefixes.sync();
    const own = await andThen(stored.list(options), keepPage);
    const entries = own.entries.filter(({ key }) => isPending(key)).map(({ key, value }) => ({ key, value: withoutSiblings(value) }));
    const page = await etcd.list(options);
    return { ...mergePages([page, { entries, cursor: own.cursor }], options), revision: page.revision };
  };

  return {
    kind: etcd.kind,
    limits: etcd.limits,
    read: (keys) => whenActive(keys, () => etcd.read(keys)),
    transact: (keys, body, turn) => whenActive(keys, () => etcd.transact(keys, body, turn)),
    why: (key) => whenActive([key], () => etcd.why(key)),
    noteAbsence: (keys) => etcd.noteAbsence(keys),
    holders: () => etcd.holders(),
    conflicts: () => etcd.conflicts(),
    count: (options) => etcd.count(options),
    list: (options) => (prefixes.active.length < prefixes.known.length ? listWithLeftovers(options) : etcd.list(options)),
    async write(operations, options) {
      const keys = operations.map(({ key }) => key);
      const writeAgreed = () => whenActive(keys, () => etcd.write(operations, options));
      if (!operations.every(isUnconditionalDelete)) return writeAgreed();
      const client = options?.client ?? THIS_PROCESS;
      if (keys.some(isPending)) await prefixes.sync();
      if (keys.every(isPending)) {
        const { changed, tags, tokens, copies } = await stored.write(operations, { ...options, client });
        return { changed, tags, tokens, copies, values: keys.map(() => undefined) };
      }
      if (!hasHidden()) return writeAgreed();
      const hidden = await stored.write(operations, { client });
      const receipt = await writeAgreed();
      return { ...receipt, changed: receipt.changed.map((isChanged, at) => isChanged || hidden.changed[at]!) };
    },
  };
}

function isUnconditionalDelete({ kind, condition }: KeyOperation): boolean {
  return kind === "delete" && condition === undefined;
}

/** An export would otherwise read the key for its other values, which an agreed key could not hold anyway. */
function withoutSiblings(shown: KvValue): KvValue {
  if (shown.siblings === 1) return shown;
  const { contentType, value, token, tag, dot, rule, expiresAtMs, expiresInMs, writer, writtenMs } = shown;
  return { contentType, value, token, tag, dot, rule, expiresAtMs, expiresInMs, writer, writtenMs, siblings: 1 };
}
