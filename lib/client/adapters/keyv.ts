/**
 * A Keyv storage adapter: `new Keyv({ store: new KeyvConcord("http://localhost:8001") })`. It does not import Keyv.
 *
 * All keys are stored under a prefix, so `clear` only removes keys written through Keyv. Expiry uses the node's time to live, so it applies
 * to every client. The adapter has the contracts of two versions:
 *
 *            the key `k` in `ns`         without a namespace   expiry       deleteMany returns
 *   Keyv 5   `ns:k`, prefixed by Keyv    `keyv:k`              a duration   one boolean
 *   Keyv 6   `ns::k`, prefixed here      `::k`                 a time       one for each key
 */
import { connect } from "../sdk/connect.ts";
import { checkOptionNames } from "../sdk/connection.ts";
import type { ConnectOptions } from "../sdk/types.ts";
import { createNaming, readValues, removeAll, removeKeys, writeValues, type AdaptedClient } from "./shared.ts";

export interface KeyvConcordOptions {
  /** Prepended to every key. Default: `"keyv/"`. */
  readonly prefix?: string;
}

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  /** From Keyv 5. */
  readonly ttl?: number | undefined;
  /** From Keyv 6. */
  readonly expires?: number | undefined;
}

const AMBIGUOUS_NAMESPACE =
  "several namespaces share this store, and Keyv does not say which one to clear: call store.clear(namespace), or give each Keyv its own KeyvConcord";

const SHARED_IN_KEYV_6 =
  "several namespaces share this store, and Keyv 6 does not say which one is calling: give each Keyv its own KeyvConcord, which may share a connection";

export class KeyvConcord {
  /** Keyv 5 reads the store's settings from here. */
  readonly opts: Record<string, unknown>;
  /** The namespace of each Keyv that uses this store. A Keyv calls `on("error")` once, and then sets its namespace if it has one. */
  readonly #namespaces: (string | undefined)[] = [];
  #namespace: string | undefined;
  #isKeyv6 = false;
  readonly #store: AdaptedClient;
  readonly #prefix: string;
  readonly #naming = createNaming();

  /** Accepts a base URL, the options for `connect`, or an existing connection. */
  constructor(store: string | ConnectOptions | AdaptedClient, options: KeyvConcordOptions = {}) {
    checkOptionNames("KeyvConcord", options, ["prefix"]);
    const { prefix = "keyv/" } = options;
    this.#store = typeof store === "string" || "nodes" in store ? connect(store) : store;
    this.#prefix = prefix;
    // Keyv 5 enables iteration only for dialects and URLs that it knows. Naming Redis is safe, because Keyv only calls `iterator`.
    this.opts = { prefix, url: "concord", dialect: "redis" };
  }

  /** Only Keyv 6 reads this, when it takes the store. Nothing else tells the versions apart. Its type is not imported. */
  get capabilities(): never {
    this.#isKeyv6 = true;
    return { compatible: true, store: "keyvStorage", expires: true } as never;
  }

  /** Set by Keyv. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#namespace = namespace;
    this.#namespaces.splice(-1, 1, namespace);
  }

  /** Never emits events. Errors occur only during calls, which reject. */
  on(event: string, _listener: (...values: never[]) => void): this {
    if (event === "error") this.#namespaces.push(this.#namespaces.length === 0 ? this.#namespace : undefined);
    return this;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    return this.#withNames([key], ([name]) => this.#store.get(name!)) as Promise<Value | undefined>;
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return this.#withNames(keys, (names) => readValues(this.#store, names)) as Promise<(Value | undefined)[]>;
  }

  async set(key: string, value: unknown, expiry?: number): Promise<boolean> {
    const ttlMs = this.#isKeyv6 ? msUntil(expiry) : expiry;
    await this.#withNames([key], ([name]) => this.#store.put(name!, value, { ttlMs }));
    return true;
  }

  async setMany(entries: readonly KeyvEntry[]): Promise<undefined> {
    const keys = entries.map(({ key }) => key);
    const puts = entries.map(({ value, ttl, expires }) => ({ value, ttlMs: this.#isKeyv6 ? msUntil(expires) : ttl }));
    await this.#withNames(keys, (names) =>
      writeValues(
        this.#store,
        names.map((key, at) => ({ key, ...puts[at]! })),
      ),
    );
  }

  async delete(key: string): Promise<boolean> {
    return this.#withNames([key], ([name]) => this.#store.delete(name!));
  }

  /** For Keyv 6, whether each key existed. For Keyv 5, whether any did. */
  async deleteMany(keys: string[]): Promise<never> {
    const remove = async (names: readonly string[]): Promise<boolean | boolean[]> =>
      this.#isKeyv6 ? Promise.all(names.map((name) => this.#store.delete(name))) : (await removeKeys(this.#store, names)) > 0;
    return this.#withNames(keys, remove) as Promise<never>;
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  async hasMany(keys: string[]): Promise<boolean[]> {
    return (await this.getMany(keys)).map((value) => value !== undefined);
  }

  /**
   * Deletes all keys in the given namespace. Default: the namespace of the Keyv that uses this store.
   *
   * Throws if several Keyv instances with different namespaces share the store. The error is also logged to the console, since Keyv 5
   * passes it only to "error" listeners and most applications have none.
   */
  async clear(namespace?: string): Promise<void> {
    if (namespace === undefined && !this.#isKeyv6 && this.#isShared) {
      // eslint-disable-next-line no-console -- Keyv would swallow the error
      console.error(`KeyvConcord: nothing was cleared: ${AMBIGUOUS_NAMESPACE}`);
      throw new Error(AMBIGUOUS_NAMESPACE);
    }
    await removeAll(this.#store, this.#prefixOf(namespace ?? this.#namespace));
  }

  async *iterator<Value>(namespace = this.#namespace): AsyncGenerator<[string, Value | undefined], void> {
    const prefix = this.#prefixOf(namespace);
    const { length } = this.#isKeyv6 ? prefix : this.#prefix;
    for await (const { key, value } of this.#store.list<Value>({ prefix })) yield [key.slice(length), value];
  }

  async disconnect(): Promise<void> {
    // Nothing to do: the global fetch manages its own connections.
  }

  get #isShared(): boolean {
    return this.#namespaces.some((namespace) => namespace !== this.#namespaces[0]);
  }

  #withNames<T>(keys: readonly string[], use: (names: readonly string[]) => Promise<T>): Promise<T> {
    const prefix = this.#isKeyv6 ? this.#prefixOf(this.#namespace) : this.#prefix;
    const prefixed = keys.map((key) => prefix + key);
    return this.#naming(prefixed, use);
  }

  #prefixOf(namespace = ""): string {
    if (!this.#isKeyv6) return namespace === "" ? this.#prefix : `${this.#prefix}${namespace}:`;
    if (this.#isShared) throw new Error(SHARED_IN_KEYV_6);
    return `${this.#prefix}${namespace}::`;
  }
}

/** A node takes no time to live that has passed. Keyv itself hides such a value meanwhile. */
function msUntil(expires: number | undefined): number | undefined {
  return expires === undefined ? undefined : Math.max(1, expires - Date.now());
}
