/** The keys that sweeps pass over, while a transaction has reserved them. */
import type { EntryKey } from "../../core/data/layout.ts";

export class Unswept {
  readonly #reservations = new Set<(key: EntryKey) => boolean>();

  has(key: EntryKey): boolean {
    for (const covers of this.#reservations) if (covers(key)) return true;
    return false;
  }

  add(keys: ReadonlySet<EntryKey>, prefixes: readonly EntryKey[]): Disposable {
    const covers = (key: EntryKey): boolean => keys.has(key) || prefixes.some((prefix) => key.startsWith(prefix));
    this.#reservations.add(covers);
    return { [Symbol.dispose]: () => this.#reservations.delete(covers) };
  }
}
