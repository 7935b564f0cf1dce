/**
 * Concord as a store of Keyv: `new Keyv({ store: new KeyvConcord("http://localhost:8001") })`.
 *
 * Keys of Keyv stand under a prefix, so that its `clear` empties nothing but what came by it. Its expiry is the node's: a value that has
 * expired is gone for everybody. It is no import of Keyv: the shape of a store is all that the two share.
 *
 * Keyv 5 puts the namespace before the keys itself, and leaves it to the store to clear one. Keyv 6 does both, for a store without `hasMany`: with
 * that it would take the store for one that knows namespaces, and write all of them side by side.
 */
import { connect } from "../sdk/connect.ts";
import type { ConnectOptions } from "../sdk/types.ts";
import { nameOf, readValues, removeAll, removeKeys, writeValues, type Store } from "./shared.ts";

export interface KeyvConcordOptions {
  /** Stands before every key; "keyv/" by default. */
  readonly prefix?: string;
}

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  readonly ttl?: number;
}

const WHICH_ONE =
  "several namespaces share this store, and Keyv does not say which is to be cleared: call store.clear(namespace), or give each Keyv a KeyvConcord of its own";

export class KeyvConcord {
  /** Keyv looks here for what it wants to know of a store. */
  readonly opts: Record<string, unknown>;
  /** Of each Keyv that uses this store there is one `on("error")`. */
  #keyvs = 0;
  readonly #namespaces = new Set<string | undefined>();
  #namespace: string | undefined;
  readonly #store: Store;
  readonly #prefix: string;

  /** Takes a base URL, the options of `connect`, or what `connect` has returned. */
  constructor(store: string | ConnectOptions | Store, { prefix = "keyv/" }: KeyvConcordOptions = {}) {
    this.#store = typeof store === "string" || "nodes" in store ? connect(store) : store;
    this.#prefix = prefix;
    // Keyv 5 iterates only over stores whose dialect or URL it knows by name; what it needs of them is `iterator`, which is the same here.
    this.opts = { prefix, url: "concord", dialect: "redis" };
  }

  /** Set by Keyv, which also puts it before the keys. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#namespace = namespace;
    this.#namespaces.add(namespace);
  }

  /** A call that fails rejects; nothing fails between calls, so there is nothing to tell. */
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

  /** False when none of them was there. */
  async deleteMany(keys: string[]): Promise<boolean> {
    return (await removeKeys(this.#store, await this.#namesOf(keys))) > 0;
  }

  async has(key: string): Promise<boolean> {
    return (await this.#store.read(await this.#nameOf(key))) !== undefined;
  }

  /**
   * Empties a namespace: the one that is given, or that of the Keyv that uses this store.
   *
   * When several Keyvs do, Keyv 5 calls this without saying for which of them, and `namespace` is that of the one made last. Rather than to empty
   * another one this refuses; and says so on the console too, because Keyv hands the refusal to its listeners of "error" alone, and most programs have none.
   */
  async clear(namespace?: string): Promise<void> {
    if (namespace === undefined && this.#keyvs > 1 && this.#namespaces.size > 1) {
      // eslint-disable-next-line no-console -- there is nobody else to tell
      console.error(`KeyvConcord: nothing was cleared: ${WHICH_ONE}`);
      throw new Error(WHICH_ONE);
    }
    await removeAll(this.#store, this.#prefix + this.#inNamespace(namespace ?? this.namespace));
  }

  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Value | undefined], void> {
    for await (const { key, value } of this.#store.list<Value>({ prefix: this.#prefix + this.#inNamespace(namespace) })) {
      yield [key.slice(this.#prefix.length), value];
    }
  }

  async disconnect(): Promise<void> {
    // Connections belong to the platform's fetch, which lets go of them by itself.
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
