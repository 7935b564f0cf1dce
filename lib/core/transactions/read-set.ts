/**
 * The keys that one attempt of a transaction has read from this node, and whether they show one state.
 *
 * Equal tags before and after do not prove that. A tag names a content, so it returns when a member or a key comes and goes, and members
 * are read on demand in between. The node therefore reports every change. Tags are compared for what it cannot report: a change that is
 * readable but not yet known to be durable, expiry, and members that were lost or have moved away.
 */
import type { KvValue } from "../interface/kv.ts";
import type { ChangeTracker, LocalKv } from "../interface/operation.ts";
import { isNewStep, type Steps } from "../steps.ts";

const KEPT_BYTES_MAX = 256;

interface Read {
  readonly version: Pick<KvValue, "tag"> | undefined;
  /** It can change without a report. */
  readonly isVolatile: boolean;
}

export class ReadSet {
  readonly #kv: LocalKv;
  readonly #nowMs: () => number;
  readonly #startMs: number;
  readonly #tracker: ChangeTracker;
  readonly #pinned: ReadonlySet<string>;
  readonly #reads = new Map<string, Read>();
  /** The ranges that were listed. */
  readonly prefixes = new Set<string>();
  #areAllPinned = true;

  /** The `pinned` keys are read as of now. A reader that uses no others takes effect now, and so is not disturbed by expiry. */
  constructor(kv: LocalKv, nowMs: () => number, pinned: ReadonlySet<string>) {
    this.#kv = kv;
    this.#nowMs = nowMs;
    this.#startMs = nowMs();
    this.#tracker = kv.track("all");
    this.#pinned = pinned;
    for (const key of pinned) this.#tracker.add(key);
  }

  get keys(): string[] {
    return [...this.#pinned, ...[...this.#reads.keys()].filter((key) => !this.#pinned.has(key))];
  }

  /** Validation is certain to fail. */
  get hasChanged(): boolean {
    return this.#tracker.hasChanged();
  }

  readonly get = (key: string): KvValue | undefined => {
    const isPinned = this.#pinned.has(key);
    const value = isPinned ? this.#kv.getAt(key, this.#startMs) : this.#kv.get(key);
    if (this.#reads.has(key)) return value;
    this.#areAllPinned &&= isPinned;
    this.#tracker.add(key);
    this.#reads.set(key, { version: value && versionOf(value), isVolatile: value !== undefined && isVolatile(value) });
    return value;
  };

  /** Call before listing the keys with a prefix. Any later change under it then fails the attempt, also a new key. */
  readonly addPrefix = (prefix: string): void => {
    if (!this.prefixes.has(prefix)) this.#tracker.addPrefix(prefix);
    this.prefixes.add(prefix);
  };

  /** No tag stands for a range, so a commit asks this at its turn. */
  readonly areListingsCurrent = (): boolean => this.prefixes.size === 0 || !(this.hasChanged || this.#tracker.isPrefixChanging());

  /** Whether the reads show one state. `willCommit`: a commit follows, which compares all tags. */
  *validate(willCommit: boolean): Steps<boolean> {
    const atMs = this.#areAllPinned ? this.#startMs : this.#nowMs();
    let index = 0;
    for (const [key, read] of this.#reads) {
      if (isNewStep(index++)) yield;
      if (this.hasChanged) break;
      const mayDiffer = (read.isVolatile && !willCommit) || this.#tracker.isChanging(key);
      if (mayDiffer && this.#kv.getAt(key, atMs)?.tag !== read.version?.tag) return false;
    }
    return !this.hasChanged && this.areListingsCurrent();
  }

  close(): void {
    this.#tracker.stop();
  }
}

/** A tag costs a hash and is rarely needed, so a small string is kept instead. */
function versionOf(value: KvValue): Pick<KvValue, "tag"> {
  return value.collection === undefined && value.value.length <= KEPT_BYTES_MAX ? value : { tag: value.tag };
}

function isVolatile({ collection, expiresAtMs, rule }: KvValue): boolean {
  return collection !== undefined || expiresAtMs !== 0 || rule !== "latest";
}
