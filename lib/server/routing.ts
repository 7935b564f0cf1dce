/** Decides where keys are stored. Agreement and the ring plug in here, and all protocol handlers get the result. */
import { setImmediate } from "node:timers/promises";
import type { Kv, KvOperation, SeparateWrites } from "../core/interface/kv.ts";
import type { AsyncKv, KeyRouter } from "../core/interface/remote.ts";
import { localSource } from "../core/routing/local-source.ts";
import { combineRouters } from "../core/routing/routers.ts";
import { createClusterKv, type ClusterKv } from "../core/routing/cluster-kv.ts";
import { Keyspace } from "../core/routing/keyspace.ts";
import { ElsewhereError } from "../core/routing/spread.ts";

export interface Routing<K> {
  /** Undefined if this node stores every key. */
  readonly router: KeyRouter | undefined;
  /** The keys of this node. It throws `elsewhere` for any other key. */
  readonly kv: K;
  /** The keys of this node, for answering forwarded requests. It never forwards again. */
  readonly local: AsyncKv;
  /** All keys of the cluster. */
  readonly keyspace: Keyspace;
  /** The same, for embedding programs. */
  readonly keys: ClusterKv;
}

/** `routers` are in order of precedence: agreed prefixes first, then the ring. */
export function createRouting<K extends Kv & SeparateWrites>(kv: K, routers: readonly (KeyRouter | undefined)[]): Routing<K> {
  const router = combineRouters(routers);
  const guarded = router === undefined ? kv : onlyLocalKeys(kv, router);
  const keyspace = new Keyspace(guarded, router);
  return { router, kv: guarded, local: localSource(guarded), keyspace, keys: createClusterKv(keyspace, () => setImmediate()) };
}

/** Keeps a caller that skips routing from reading a remote key as absent, or from storing a second copy of it here. */
function onlyLocalKeys<K extends Kv & SeparateWrites>(kv: K, router: KeyRouter): K {
  const isRemote = ({ key }: KvOperation): boolean => router.route(key) !== undefined;
  const local = (key: string): string => {
    if (router.route(key) !== undefined) throw new ElsewhereError(key);
    return key;
  };
  return {
    ...kv,
    get: (key) => kv.get(local(key)),
    siblings: (key) => kv.siblings(local(key)),
    why: (key) => kv.why(local(key)),
    refresh: async (key, options) => kv.refresh(local(key), options),
    holders: async (key) => kv.holders(local(key)),
    // A node that joins late may bring keys under an agreed prefix. Their changes are not changes of the agreed keys.
    watch: (prefix, listener) => kv.watch(prefix, (event) => void (router.route(event.key)?.kind === "agreed" || listener(event))),
    write(operations, options) {
      const remote = operations.find(isRemote);
      return remote === undefined ? kv.write(operations, options) : Promise.reject(new ElsewhereError(remote.key));
    },
    async writeEach(operations) {
      const skipped = operations.map(isRemote);
      if (!skipped.includes(true)) return kv.writeEach(operations);
      const errors = await kv.writeEach(operations.filter((_, at) => !skipped[at]));
      let next = 0;
      return operations.map(({ key }, at) => (skipped[at] ? new ElsewhereError(key) : errors?.[next++]));
    },
  };
}
