/** A map with a limited size, which forgets its oldest entry. */

export class BoundedMap<K, V> extends Map<K, V> {
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  /** A key that is there keeps its age. */
  override set(key: K, value: V): this {
    super.set(key, value);
    if (this.size > this.#sizeMax) this.delete(this.keys().next().value!);
    return this;
  }

  /** Like `set`, but the key becomes the newest. */
  renew(key: K, value: V): void {
    this.delete(key);
    this.set(key, value);
  }
}
