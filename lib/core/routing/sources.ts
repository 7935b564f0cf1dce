/** Finds the source of each key: the first router that claims the key decides, and all other keys are on this node. */
import { ConcordError } from "../errors.ts";
import { isInEtcd, type KeyRouter, type Source } from "../interface/remote.ts";

export class Sources {
  /** This node. */
  readonly local: Source;
  /** In order of precedence. */
  readonly #routers: readonly KeyRouter[];

  constructor(local: Source, routers: readonly KeyRouter[]) {
    this.local = local;
    this.#routers = routers;
  }

  of(key: string): Source {
    for (const router of this.#routers) {
      const source = router.route(key);
      if (source !== undefined) return source;
    }
    return this.local;
  }

  /** The one source of keys that must change atomically. Throws `cross-slot`. */
  ofAll(keys: readonly string[]): Source {
    const [first] = keys;
    if (first === undefined) return this.local;
    const source = this.of(first);
    if (keys.length === 1) return source;
    this.checkNotMixed(keys);
    const at = this.#firstApart(keys);
    if (at < 0) return source;
    const names = `${JSON.stringify(first)} and ${JSON.stringify(keys[at])}`;
    throw new ConcordError("cross-slot", `${names} don't hash to the same slot; give them the same {tag}`, { operation: at });
  }

  /** Whether the keys can change atomically. */
  areTogether(keys: readonly string[]): boolean {
    return keys.length <= 1 || this.#firstApart(keys) < 0;
  }

  /** Throws `cross-slot` if some of the keys are linearizable and others are not. */
  checkNotMixed(keys: readonly string[]): void {
    const agreed = keys.findIndex((key) => isInEtcd(this.of(key)));
    const other = agreed < 0 ? -1 : keys.findIndex((key) => !isInEtcd(this.of(key)));
    if (other < 0) return;
    const [one, two] = [agreed, other].map((at) => JSON.stringify(keys[at]));
    const message = `${one} is an agreed key and ${two} is not, so they cannot change together; use separate requests`;
    throw new ConcordError("cross-slot", message, { operation: Math.max(agreed, other) });
  }

  /** The sources that together list each key with this prefix once. */
  covering(prefix: string): Source[] {
    const routers = this.routersFor(prefix);
    const remote = routers.flatMap((router) => router.sources(prefix));
    return routers.at(-1)?.covers?.(prefix) === true ? remote : [this.local, ...remote];
  }

  /** The routers up to the first one that has all keys with this prefix. */
  routersFor(prefix: string): readonly KeyRouter[] {
    const last = this.#routers.findIndex((router) => router.covers?.(prefix) === true);
    return last < 0 ? this.#routers : this.#routers.slice(0, last + 1);
  }

  #firstApart(keys: readonly string[]): number {
    const source = this.of(keys[0]!);
    const slot = this.#slotOf(keys[0]!);
    return keys.findIndex((key) => this.#slotOf(key) !== slot || this.of(key) !== source);
  }

  #slotOf(key: string): number | undefined {
    for (const router of this.#routers) {
      const slot = router.slotOf?.(key);
      if (slot !== undefined || router.route(key) !== undefined) return slot;
    }
    return undefined;
  }
}
