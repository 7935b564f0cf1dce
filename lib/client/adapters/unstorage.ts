/**
 * An unstorage driver: `createStorage({ driver: concordDriver({ nodes: ["http://localhost:8001"] }) })`. It does not import unstorage.
 *
 * All items are stored under a prefix, so `clear` only removes items written through unstorage. unstorage serializes every value to a
 * string, which is stored as text. JSON written by other clients is returned parsed.
 */
import { connect } from "../sdk/connect.ts";
import { checkOptionNames, CONNECT_OPTIONS } from "../sdk/connection.ts";
import type { Connection, ConnectOptions } from "../sdk/types.ts";
import { bytesIn } from "../sdk/value.ts";
import { createNaming, readValues, removeAll, type AdaptedClient } from "./shared.ts";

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
  const naming = createNaming();
  const withName = <T>(key: string, use: (name: string) => Promise<T>): Promise<T> => naming([prefix + key], ([name]) => use(name!));
  const read = (key: string) => withName(key, (name) => store.read(name));
  const put = async (key: string, value: unknown, contentType: string | undefined, { ttl = usualTtl }: ItemOptions = {}): Promise<void> => {
    const expiry = ttl === 0 ? {} : { ttlMs: ttl * 1000 };
    await withName(key, (name) => store.put(name, value, { ...expiry, ...(contentType === undefined ? {} : { contentType }) }));
  };
  return {
    name: "concord",
    flags: { ttl: true },
    options,
    getInstance: () => store,
    hasItem: async (key: string): Promise<boolean> => (await read(key)) !== undefined,
    async getItem(key: string): Promise<Value> {
      return itemOf((await read(key))?.value);
    },
    async getItems(items: readonly { readonly key: string }[]): Promise<{ key: string; value: Value }[]> {
      const values = await naming(
        items.map(({ key }) => prefix + key),
        (names) => readValues(store, names),
      );
      return items.map(({ key }, i) => ({ key, value: itemOf(values[i]) }));
    },
    getItemRaw: async (key: string): Promise<unknown> => (await read(key))?.value ?? null,
    setItem: (key: string, value: string, itemOptions?: ItemOptions): Promise<void> => put(key, value, TEXT, itemOptions),
    setItemRaw: (key: string, value: unknown, itemOptions?: ItemOptions): Promise<void> =>
      put(key, bytesIn(value) ?? value, typeof value === "string" ? TEXT : undefined, itemOptions),
    async removeItem(key: string): Promise<void> {
      await withName(key, (name) => store.delete(name));
    },
    async getMeta(key: string): Promise<{ readonly ttl?: number; readonly etag: string } | null> {
      const found = await read(key);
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
    watch: (callback: OnChange): Promise<() => void> => watchItems(store, prefix, callback),
  };
}

type OnChange = (event: "update" | "remove", key: string) => unknown;

/** unstorage has no equivalent of `reset`. So this keeps each key's version token, and after a reset reports the keys that differ. */
function watchItems(store: AdaptedClient, prefix: string, callback: OnChange): Promise<() => void> {
  const watch = (store as Connection).watch({ prefix, initial: true, values: false });
  const tokens = new Map<string, string>();
  /** During a listing after a reset: the known keys that it has not reported. */
  let unlisted = new Set<string>();
  let hasLoaded = false;
  const note = (key: string, token: string | undefined): void => {
    const isNews = tokens.get(key) !== token;
    unlisted.delete(key);
    if (token === undefined) tokens.delete(key);
    else tokens.set(key, token);
    if (isNews && hasLoaded) callback(token === undefined ? "remove" : "update", key.slice(prefix.length));
  };
  return new Promise((resolve, reject) => {
    const stop = (): void => watch.close();
    const follow = async (): Promise<void> => {
      for await (const event of watch) {
        if (event.kind === "reset") unlisted = new Set(tokens.keys());
        else if ("key" in event) note(event.key, event.kind === "put" ? event.token : undefined);
        else if (event.kind === "caught-up") {
          for (const key of unlisted) note(key, undefined);
          hasLoaded = true;
          resolve(stop);
        }
      }
    };
    // unstorage offers no way to report a later failure.
    follow().then(() => resolve(stop), reject);
  });
}

// eslint-disable-next-line import/no-default-export -- Nitro mounts a driver by its module's name, and calls the default export
export default concordDriver;
