/**
 * What clients are given: a value as it is read, and the receipt of a write.
 *
 * Both are classes with getters, because one is made for every read and every write. A token takes a hash to make, and most readers never
 * look at it; a getter costs nothing until it is used.
 */
import { dotsShown, tagOf } from "../../core/data/condition.ts";
import type { DigestKey } from "../../core/data/digest.ts";
import { formatDot, type Dot } from "../../core/data/dot.ts";
import { byTime, isExpired, latestOf, type Sibling, type Siblings } from "../../core/data/entry.ts";
import type { KvValue, KvReceipt } from "../../core/interface/kv.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { show as shownBy, type Shown } from "../../core/policy/policy.ts";
import type { Policies, PolicyName } from "../../core/policy/names.ts";
import { dotsSeenIn, expiriesIn } from "../../core/policy/stored.ts";
import { encodeToken, asRepeatable, heldDots } from "../../core/data/token.ts";
import { ConcordError } from "../../core/errors.ts";
import type { WriteResult } from "../../core/interface/output.ts";

/** What decides how a value is shown. */
export interface ShowOptions {
  readonly digestKey: DigestKey;
  readonly policies: Policies;
  readonly nowMs: number;
}

/**
 * The value that a key shows; undefined if there is none. Reads, lists and watchers all use this function, so the policy of the key is applied here
 * and nowhere else.
 */
export function show(showing: ShowOptions, key: EntryKey, siblings: Siblings): KvView | undefined {
  const shown = shownBy(showing.policies.of(key), siblings, showing.nowMs);
  return shown === undefined ? undefined : new KvView(showing, key, siblings, shown);
}

/** Each value of the key as it would be shown alone, the latest one first. Equal ones are shown once. */
export function showEach(showing: ShowOptions, key: EntryKey, siblings: Siblings): KvView[] {
  const policy = showing.policies.of(key);
  return distinct(siblings, showing.nowMs).map((sibling) => {
    const shown = shownBy(policy, [sibling], showing.nowMs)!;
    return new KvView(showing, key, siblings, shown);
  });
}

/** The values that have not expired, the latest one first. Equal ones count once. */
function distinct(siblings: Siblings, nowMs: number): Sibling[] {
  const byDigest = new Map<string, Sibling>();
  for (const sibling of siblings) {
    if (isExpired(sibling, nowMs)) continue;
    const other = byDigest.get(sibling.digest);
    if (other === undefined || byTime(sibling, other) > 0) byDigest.set(sibling.digest, sibling);
  }
  const latest = latestOf(siblings, nowMs);
  const others = [...byDigest.values()].filter((sibling) => sibling !== latest);
  return latest === undefined ? [] : [latest, ...others];
}

/** The token for a client that was shown these values. */
export function tokenOf(digestKey: DigestKey, key: EntryKey, siblings: Siblings): string {
  return encodeToken(digestKey, key, dotsSeenIn(siblings));
}

export class KvView implements KvValue {
  readonly contentType: string;
  readonly value: Uint8Array;
  readonly siblings: number;
  readonly rule: PolicyName;
  readonly expiresAtMs: number;
  readonly expiresInMs: number | undefined;
  readonly writer: string;
  readonly writtenMs: number;
  readonly #showing: ShowOptions;
  readonly #key: EntryKey;
  readonly #held: Siblings;
  readonly #latest: Sibling;

  constructor(showing: ShowOptions, key: EntryKey, held: Siblings, { contentType, value, rule, latest }: Shown) {
    this.contentType = contentType;
    this.value = value;
    this.siblings = held.length === 1 ? 1 : distinct(held, showing.nowMs).length;
    this.rule = rule;
    this.expiresAtMs = latest.expiresAtMs;
    this.expiresInMs = latest.expiresAtMs === 0 ? undefined : Math.max(0, latest.expiresAtMs - showing.nowMs);
    this.writer = latest.writer;
    this.writtenMs = latest.stamp.ms;
    this.#showing = showing;
    this.#key = key;
    this.#held = held;
    this.#latest = latest;
  }

  get token(): string {
    return tokenOf(this.#showing.digestKey, this.#key, this.#held);
  }

  get tag(): string {
    const unexpired = this.#held.filter((sibling) => !isExpired(sibling, this.#showing.nowMs));
    return tagOf(this.#showing.digestKey, this.#key, dotsShown(unexpired, this.#showing.nowMs));
  }

  get partsExpireAtMs(): ReadonlyMap<string, number> {
    return expiriesIn(this.#held, this.#showing.nowMs);
  }

  get partsExpireInMs(): ReadonlyMap<string, number> {
    return new Map([...this.partsExpireAtMs].map(([name, atMs]) => [name, atMs - this.#showing.nowMs]));
  }

  get dot(): string {
    return formatDot(this.#latest.dot);
  }

  get writtenTick(): number {
    return this.#latest.stamp.tick;
  }
}

/** The writes that the client has seen after one operation (data/token.ts). */
type Dots = Dot | readonly Dot[] | undefined;

/** The answer to a write. */
export class WriteReceipt implements KvReceipt {
  readonly copies: number;
  readonly #digestKey: DigestKey;
  readonly #keys: readonly EntryKey[];
  readonly #dots: readonly Dots[];

  constructor(digestKey: DigestKey, keys: readonly EntryKey[], dots: readonly Dots[], copies: number) {
    this.copies = copies;
    this.#digestKey = digestKey;
    this.#keys = keys;
    this.#dots = dots;
  }

  get changed(): readonly boolean[] {
    return this.#dots.map((some) => some !== undefined);
  }

  get tokens(): readonly string[] {
    return this.#dots.map((dots, i) => encodeToken(this.#digestKey, this.#keys[i]!, listOf(dots)));
  }

  get tags(): readonly string[] {
    return this.#dots.map((dots, i) => tagOf(this.#digestKey, this.#keys[i]!, heldDots(listOf(dots))));
  }
}

/** The reason why a write was refused. If it is stored all the same, with its tokens, so that the client can repeat it safely. */
export function refusalOf(result: Extract<WriteResult, { ok: false }>, digestKey: DigestKey, keys: readonly EntryKey[]): ConcordError {
  const { error, dots } = result;
  if (dots === undefined) return error;
  const { tokens } = new WriteReceipt(digestKey, keys, dots.map((some) => asRepeatable(listOf(some))), result.copies); // prettier-ignore
  return new ConcordError(error.code, error.message, { cause: error.cause, tokens });
}

function listOf(dots: Dots): readonly Dot[] {
  if (dots === undefined) return [];
  return "counter" in dots ? [dots] : dots;
}
