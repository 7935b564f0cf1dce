/** A map whose keys are prefixes. It finds those of a name with one look-up for each length that a prefix has. */
export class PrefixMap<T> {
  readonly #byLength = new Map<number, Map<string, Set<T>>>();

  get isEmpty(): boolean {
    return this.#byLength.size === 0;
  }

  add(prefix: string, item: T): void {
    const sets = this.#byLength.get(prefix.length) ?? new Map<string, Set<T>>();
    this.#byLength.set(prefix.length, sets.set(prefix, (sets.get(prefix) ?? new Set<T>()).add(item)));
  }

  delete(prefix: string, item: T): void {
    const sets = this.#byLength.get(prefix.length);
    const items = sets?.get(prefix);
    items?.delete(item);
    if (items?.size === 0) sets!.delete(prefix);
    if (sets?.size === 0) this.#byLength.delete(prefix.length);
  }

  /** The items of each prefix that starts the name. */
  matching(name: string): ReadonlySet<T>[] {
    const found: Set<T>[] = [];
    for (const [length, sets] of this.#byLength) {
      const items = sets.get(name.slice(0, length));
      if (items !== undefined) found.push(items);
    }
    return found;
  }
}
