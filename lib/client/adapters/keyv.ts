/**
 * A Keyv storage adapter: `new Keyv({ store: new KeyvConcord("http://localhost:8001") })`. It does not import Keyv.
 *
 * All keys are stored under a prefix, so `clear` only removes keys written through Keyv. Expiry uses the node's time to live, so it applies
 * to every client.
 *
 * Keyv 5 prefixes keys with the namespace, but leaves clearing a namespace to the store. Keyv 6 does both, unless the store has `hasMany`.
 * Do not add that method: Keyv 6 would then assume that the store handles namespaces, and would mix their keys.
 */
import { connect } from "../sdk/connect.ts";
import { checkOptionNames } from "../sdk/connection.ts";
import type { ConnectOptions } from "../sdk/types.ts";
import { nameOf, readValues, removeAll, removeKeys, writeValues, type AdaptedClient } from "./shared.ts";

export interface KeyvConcordOptions {
  /** Prepended to every key. Default: `"keyv/"`. */
  readonly prefix?: string;
}

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  readonly ttl?: number;
}

const AMBIGUOUS_NAMESPACE =
  "several namespaces share this store, and Keyv does not say which one to clear: call store.clear(namespace), or give each Keyv its own KeyvConcord";

export class KeyvConcord {
  /** Keyv reads the store's settings from here. */
  readonly opts: Record<string, unknown>;
  /** The number of Keyv instances that use this store. Each one calls `on("error")` once. */
  #keyvs = 0;
  readonly #namespaces = new Set<string | undefined>();
  #namespace: string | undefined;
  readonly #store: AdaptedClient;
  readonly #prefix: string;

  /** Accepts a base URL, the options for `connect`, or an existing connection. */
  constructor(store: string | ConnectOptions | AdaptedClient, options: KeyvConcordOptions = {}) {
    checkOptionNames("KeyvConcord", options, ["prefix"]);
    const { prefix = "keyv/" } = options;
    this.#store = typeof store === "string" || "nodes" in store ? connect(store) : store;
    this.#prefix = prefix;
    // Keyv 5 enables iteration only for dialects and URLs that it knows. Naming Redis is safe, because Keyv only calls `iterator`.
    this.opts = { prefix, url: "concord", dialect: "redis" };
  }

  /** Set by Keyv, which also prefixes the keys with it. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#namespace = namespace;
    this.#namespaces.add(namespace);
  }

  /** Never emits events. Errors occur only during calls, which reject. */
  on(event: string, _listener: (...values: never[]) => void): this {
    if (event === "error") this.#keyvs++;
    return this;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.#store.get(await this.#nameOf(key))) as Value | undefined;
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return (await readValues(this.#store, await this.#namesOf(keys))) as (Value | undefined)[];
  }

  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    await this.#store.put(await this.#nameOf(key), value, { ttlMs: ttl });
    return true;
  }

  async setMany(entries: readonly KeyvEntry[]): Promise<void> {
    const names = await this.#namesOf(entries.map(({ key }) => key));
    await writeValues(
      this.#store,
      entries.map(({ value, ttl }, i) => ({ key: names[i]!, value, ttlMs: ttl })),
    );
  }

  async delete(key: string): Promise<boolean> {
    return this.#store.delete(await this.#nameOf(key));
  }

  /** Returns false if none of the keys existed. */
  async deleteMany(keys: string[]): Promise<boolean> {
    return (await removeKeys(this.#store, await this.#namesOf(keys))) > 0;
  }

  async has(key: string): Promise<boolean> {
    return (await this.#store.read(await this.#nameOf(key))) !== undefined;
  }

  /**
   * Deletes all keys in the given namespace. Default: the namespace of the Keyv that uses this store.
   *
   * Throws if several Keyv 5 instances with different namespaces share the store, because Keyv does not say which one is calling. The error
   * is also logged to the console, since Keyv passes it only to "error" listeners and most applications have none.
   */
  async clear(namespace?: string): Promise<void> {
    if (namespace === undefined && this.#keyvs > 1 && this.#namespaces.size > 1) {
      // eslint-disable-next-line no-console -- Keyv would swallow the error
      console.error(`KeyvConcord: nothing was cleared: ${AMBIGUOUS_NAMESPACE}`);
      throw new Error(AMBIGUOUS_NAMESPACE);
    }
    await removeAll(this.#store, this.#prefix + this.#inNamespace(namespace ?? this.namespace));
  }

  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Value | undefined], void> {
    for await (const { key, value } of this.#store.list<Value>({ prefix: this.#prefix + this.#inNamespace(namespace) })) {
      yield [key.slice(this.#prefix.length), value];
    }
  }

  async disconnect(): Promise<void> {
    // Nothing to do: the global fetch manages its own connections.
  }

  #nameOf(key: string): Promise<string> {
    return nameOf(this.#prefix + key);
  }

  #namesOf(keys: readonly string[]): Promise<string[]> {
    return Promise.all(keys.map((key) => this.#nameOf(key)));
  }

  #inNamespace(namespace: string | undefined): string {
    return namespace === undefined || namespace === "" ? "" : `${namespace}:`;
  }
}
