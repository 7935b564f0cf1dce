/**
 * An unstorage driver: `createStorage({ driver: concordDriver({ nodes: ["http://localhost:8001"] }) })`. It does not import unstorage.
 *
 * All items are stored under a prefix, so `clear` only removes items written through unstorage. unstorage serializes every value to a
 * string, which is stored as text. JSON written by other clients is returned parsed.
 */
import { connect } from "../sdk/connect.ts";
import { checkOptionNames, CONNECT_OPTIONS } from "../sdk/connection.ts";
import type { ConnectOptions, LiveWatchOptions } from "../sdk/types.ts";
import { nameOf, readValues, removeAll, type AdaptedClient } from "./shared.ts";

export type ConcordDriverOptions = (ConnectOptions | { readonly store: AdaptedClient }) & {
  /** Prepended to every key. Default: `"unstorage/"`. */
  readonly prefix?: string;
  /** The seconds after which items expire, unless they have their own `ttl`. 0 means never, which is the default. */
  readonly ttl?: number;
  /** Ignored. Nitro passes the whole mount, with the name of its driver. */
  readonly driver?: string;
};

/** unstorage gives `ttl` in seconds. */
interface ItemOptions {
  readonly ttl?: number;
}

type Value = null | string | number | boolean | object;

const TEXT = "text/plain; charset=utf-8";

function itemOf(value: unknown): Value {
  return value instanceof Uint8Array ? new TextDecoder().decode(value) : (value ?? null);
}

/** Creates an unstorage driver from the options for `connect`, or from an existing connection passed as `store`. */
export function concordDriver(options: ConcordDriverOptions) {
  checkOptionNames("concordDriver", options, ["prefix", "ttl", "driver", ...("store" in options ? ["store"] : CONNECT_OPTIONS)]);
  const { prefix = "unstorage/", ttl: usualTtl = 0, driver: _driver, ...target } = options;
  const store: AdaptedClient = "store" in target ? target.store : connect(target);
  const put = async (key: string, value: unknown, contentType: string | undefined, { ttl = usualTtl }: ItemOptions = {}): Promise<void> => {
    const expiry = ttl === 0 ? {} : { ttlMs: ttl * 1000 };
    await store.put(await nameOf(prefix + key), value, { ...expiry, ...(contentType === undefined ? {} : { contentType }) });
  };
  return {
    name: "concord",
    flags: { ttl: true },
    options,
    getInstance: () => store,
    hasItem: async (key: string): Promise<boolean> => (await store.read(await nameOf(prefix + key))) !== undefined,
    async getItem(key: string): Promise<Value> {
      return itemOf(await store.get(await nameOf(prefix + key)));
    },
    async getItems(items: readonly { readonly key: string }[]): Promise<{ key: string; value: Value }[]> {
      const values = await readValues(store, await Promise.all(items.map(({ key }) => nameOf(prefix + key))));
      return items.map(({ key }, i) => ({ key, value: itemOf(values[i]) }));
    },
    getItemRaw: async (key: string): Promise<unknown> => (await store.get(await nameOf(prefix + key))) ?? null,
    setItem: (key: string, value: string, itemOptions?: ItemOptions): Promise<void> => put(key, value, TEXT, itemOptions),
    setItemRaw: (key: string, value: unknown, itemOptions?: ItemOptions): Promise<void> =>
      put(key, value, typeof value === "string" ? TEXT : undefined, itemOptions),
    async removeItem(key: string): Promise<void> {
      await store.delete(await nameOf(prefix + key));
    },
    async getMeta(key: string): Promise<{ readonly ttl?: number; readonly etag: string } | null> {
      const found = await store.read(await nameOf(prefix + key));
      if (found === undefined) return null;
      const { etag, expiresInMs } = found;
      return expiresInMs === undefined ? { etag } : { etag, ttl: expiresInMs / 1000 };
    },
    async getKeys(base = ""): Promise<string[]> {
      const keys: string[] = [];
      for await (const { key } of store.list({ prefix: prefix + base, values: false })) keys.push(key.slice(prefix.length));
      return keys;
    },
    clear: (base = ""): Promise<void> => removeAll(store, prefix + base),
    dispose: (): void => undefined,
    /** unstorage has no equivalent of `reset`, so missed changes are not reported. */
    async watch(callback: (event: "update" | "remove", key: string) => unknown): Promise<() => void> {
      const watching: LiveWatchOptions = { prefix, retryDenied: true };
      const watch = store.watch(watching);
      await watch.opened;
      const forwardChanges = async (): Promise<void> => {
        for await (const change of watch) {
          if (change.kind !== "reset") callback(change.kind === "put" ? "update" : "remove", change.key.slice(prefix.length));
        }
      };
      // unstorage offers no way to report a permanent failure.
      forwardChanges().catch(() => undefined);
      return () => watch.close();
    },
  };
}

// eslint-disable-next-line import/no-default-export -- Nitro mounts a driver by its module's name, and calls the default export
export default concordDriver;
