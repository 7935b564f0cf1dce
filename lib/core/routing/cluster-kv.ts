/** The asynchronous key-value interface for embedding programs: every key of the cluster, wherever it is stored. */
import type { KvCount, KvCountOptions, KvListing, KvListOptions, KvOperation, KvValue } from "../interface/kv.ts";
import { toKeyOperation } from "../interface/operation.ts";
import type { KeyWatcher, RemoteListing, RemoteRangeOptions, Source } from "../interface/remote.ts";
import { THIS_PROCESS } from "../interface/requester.ts";
import { keepPage } from "./kept-pages.ts";
import { andThen, type Keyspace } from "./keyspace.ts";

export interface ClusterKv extends Pick<Source<KvOperation>, "read" | "write" | "why" | "holders"> {
  /** Resolves with undefined if the key does not exist. */
  get(key: string): Promise<KvValue | undefined>;
  list(options: RemoteRangeOptions): Promise<RemoteListing>;
  count(options: KvCountOptions): Promise<KvCount>;
  conflicts(options: KvListOptions): Promise<KvListing>;
  /** Reports the changes of keys that start with `prefix`. Returns a function that stops watching. */
  watch(prefix: string, watcher: KeyWatcher): () => void;
}

/** `yieldTurn` lets other work run during a long count. */
export function createClusterKv(keyspace: Keyspace, yieldTurn: () => Promise<void>): ClusterKv {
  return {
    get: async (key) => keyspace.get(key),
    async read(keys, { copies = 1, token, withSiblings } = {}) {
      const reader = await keyspace.reader(keys, { copies, withSiblings, tokens: keys.map(() => token) });
      const siblings = withSiblings === true ? keys.map((key) => reader.siblings(key)) : undefined;
      return { values: keys.map((key) => reader.get(key)), siblings, copies };
    },
    write: async (operations, options) => keyspace.write(operations.map(toKeyOperation), { ...options, client: THIS_PROCESS }),
    list: async (options) => andThen(keyspace.list(options), keepPage),
    async count(options) {
      const { count } = await keyspace.count(options, () => yieldTurn().then(() => true));
      return { count, next: undefined };
    },
    conflicts: async (options) => andThen(keyspace.conflicts(options), keepPage),
    why: (key) => keyspace.why(key),
    holders: (key) => keyspace.holders(key),
    watch: (prefix, watcher) => keyspace.watch(prefix, watcher),
  };
}
