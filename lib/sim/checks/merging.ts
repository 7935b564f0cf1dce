/**
 * Checks for keys with a merge policy: no addition is lost, and none is counted twice.
 *
 *   a counter   acknowledged ≤ shown ≤ attempted
 *   an object   the same, for a property that is incremented
 *   a set       every acknowledged element is present (simulated clients never remove elements)
 *   a reset     the counter shows a value that was set and not overwritten, plus the increments which that write had not seen
 *   a deletion  the counter shows the increments that no deletion had seen
 *   a TTL       no increment removes a counter's TTL
 *
 * The summing of shares is deliberately implemented again here, independently of the code under test. A key may lack additions only if a
 * disk has lost the only copy of one of its writes. It may never count one twice.
 */
import type { Dot } from "../../core/data/dot.ts";
import type { Sibling } from "../../core/data/entry.ts";
import { isTerm, isZero } from "../../core/data/lives.ts";
import { Policies, type PartsPolicy } from "../../core/policy/names.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import type { Coverage } from "../coverage.ts";
import { LONG_ENDING, type PlannedPart } from "../plan.ts";
import type { Ledger, WriteRecord } from "./ledger.ts";
import type { Events } from "../events.ts";
import type { Shares } from "../shares.ts";

export const SIM_POLICIES = new Policies([
  { prefix: "count/", policy: "counter" },
  { prefix: "set/a", policy: "union" },
]);

/** These sets have no configured policy; each write requests `union` itself. */
const [SET, EXPIRING_SET] = [`set/b${LONG_ENDING}`, `set/${LONG_ENDING}expiring`];

export function partsOf(key: string): PartsPolicy | undefined {
  return key === SET || key === EXPIRING_SET ? "union" : undefined;
}

export const MERGING_KEYS = ["count/a", "count/a", "count/b", "set/a", "set/a", SET, "count/expiring", EXPIRING_SET] as const;

/** Replaces a counter in some seeds: an object with one property that is incremented. */
export const COUNTED_OBJECT = `object/a${LONG_ENDING}`;
const COUNTED = "n";

/** A counter that is both set and incremented. */
export const RESET_COUNTER = "count/reset";

/** Replaces it in some seeds: a counter that is both deleted and incremented. */
export const COLLECTED_COUNTER = "count/collected";

/** A counter that is given a TTL while it is incremented. */
export const LIMITED_COUNTER = "count/limited";

export function isMerging(key: string): boolean {
  return key.startsWith("count/") || key.startsWith("set/") || key === COUNTED_OBJECT;
}

/** The token of a read, and the dots in it. */
interface Reading {
  readonly token: string;
  readonly dots: readonly Dot[];
}

/** The part of the world that these checks need. */
interface WorldView {
  readonly coverage: Coverage;
  readonly shares: Shares;
  readonly events: Pick<Events, "trueMs">;
  readonly ledger: Ledger;
  fail(check: string, detail: string): void;
}

/** The new value for a set, and the read that it is based on. */
export interface Addition {
  readonly value: Uint8Array;
  readonly reading: Reading | undefined;
}

export interface Seen {
  readonly elements: readonly number[];
  readonly reading: Reading;
}

export class Merging {
  readonly #attempted = new Map<string, number>();
  readonly #acknowledged = new Map<string, number>();
  readonly #elements = new Map<string, number[]>();
  /** The last read of each set, by any client. */
  readonly #seen = new Map<string, Seen>();
  /** The operations on the reset counter, with their resulting writes. */
  readonly #counting: { readonly isReset: boolean; readonly amount: number; readonly records: readonly WriteRecord[] }[] = [];
  /** The same for the collected counter. A deletion has no amount. */
  readonly #collecting: { readonly amount: number; readonly records: readonly WriteRecord[] }[] = [];

  /** What an operation does to a number; undefined if nothing. `records` is filled when the node executes the operation. */
  count({ key, kind }: PlannedPart, id: number, records: readonly WriteRecord[]): Partial<KvOperation> | undefined {
    const isReset = key === RESET_COUNTER && kind === "put";
    if (key === COLLECTED_COUNTER) this.#collecting.push({ amount: kind === "delete" ? 0 : 1 + (id % 7), records });
    if (key === RESET_COUNTER) this.#counting.push({ isReset, amount: isReset ? 1_000 * id : 1 + (id % 7), records });
    if (isReset) return { value: Buffer.from(String(1_000 * id)) };
    return kind === "increment" ? this.#attempt(key, id) : undefined;
  }

  /** The amount is derived from the operation's id, which helps to identify a missing increment. */
  #attempt(key: string, id: number): Pick<KvOperation, "increment" | "increments"> {
    const by = 1 + (id % 7);
    this.#attempted.set(key, (this.#attempted.get(key) ?? 0) + by);
    return key === COUNTED_OBJECT ? { increments: new Map([[COUNTED, by]]) } : { increment: by };
  }

  /** Adds an element to the result of a fresh or stale read, so that the write removes nothing. */
  addTo({ key, token }: PlannedPart, id: number, read: () => Seen | undefined): Addition {
    const old = this.#seen.get(key);
    const seen = token === "old" && old !== undefined ? old : read();
    if (seen !== undefined) this.#seen.set(key, seen);
    return { value: Buffer.from(JSON.stringify([...(seen?.elements ?? []), id])), reading: seen?.reading };
  }

  acknowledge({ key, kind }: PlannedPart, id: number): void {
    if (kind === "increment") this.#acknowledged.set(key, (this.#acknowledged.get(key) ?? 0) + 1 + (id % 7));
    if (kind === "add") this.#elements.set(key, [...(this.#elements.get(key) ?? []), id]);
  }

  /** Checks the value that one node shows for its unexpired siblings. */
  checkShown(world: WorldView, node: string, key: string, alive: readonly Sibling[], shown: Uint8Array | undefined): void {
    const text = shown === undefined ? undefined : Buffer.from(shown).toString("utf8");
    const isRight = key.startsWith("count/") ? text === countOf(alive) : (text === undefined) === (alive.length === 0);
    if (!isRight) world.fail("wrong-value-shown", `${node} shows ${text} for ${key}, not ${countOf(alive)}`);
  }

  /** The final checks, after convergence. */
  checkEnd(
    world: WorldView,
    textsOf: (key: string) => readonly (string | undefined)[],
    siblingsOf: (key: string) => readonly Sibling[],
  ): void {
    for (const key of new Set([...MERGING_KEYS, COUNTED_OBJECT])) {
      if (key.endsWith("expiring")) continue;
      const texts = textsOf(key);
      if (texts.some((text) => text !== texts[0])) world.fail("shown-differently", `${key} is ${texts.join(" and ")}`);
      if (key.startsWith("count/")) this.#checkCount(world, key, Number(texts[0] ?? 0));
      else if (key === COUNTED_OBJECT) this.#checkCount(world, key, countedIn(texts[0]));
      else this.#checkSet(world, key, JSON.parse(texts[0] ?? "[]") as number[]);
    }
    if (judges(world, "miscounted", RESET_COUNTER, this.#counting.length))
      for (const text of textsOf(RESET_COUNTER)) this.#checkReset(world, Number(text ?? 0));
    if (judges(world, "miscounted", COLLECTED_COUNTER, this.#collecting.length))
      for (const text of textsOf(COLLECTED_COUNTER)) this.#checkCollected(world, Number(text ?? 0));
    checkLimited(world, siblingsOf(LIMITED_COUNTER));
  }

  #checkCollected(world: WorldView, total: number): void {
    const { ledger, shares } = world;
    const done = this.#collecting.flatMap(({ amount, records }) =>
      records.filter(({ state }) => state === "durable").map((record) => ({ amount, record })),
    );
    const deletions = done.filter(({ amount, record }) => amount === 0 && record.observed.length > 0).map(({ record }) => record);
    const deleted = new Set(deletions.flatMap((record) => [...pastOf(ledger, record)]));
    const kept = done.reduce((sum, { amount, record }) => sum + (deleted.has(record) ? 0 : amount), 0);
    const leftNoZero = ({ dot, isInHistory }: WriteRecord): boolean => {
      const next = ledger.find({ ...dot, counter: dot.counter + 1 })?.sibling;
      return !isInHistory && (next === undefined || !isZero(next));
    };
    const isExact = deletions.length === 0 || shares.judges("count-returned", deletions.some(leftNoZero) ? "no-zero" : undefined);
    if (total < kept || (total > kept && isExact))
      world.fail(total < kept ? "miscounted" : "count-returned", `${COLLECTED_COUNTER} shows ${total}, not ${kept}`);
  }

  #checkReset(world: WorldView, total: number): void {
    const done = this.#counting.flatMap(({ records, ...operation }) =>
      records.filter(({ state }) => state === "durable").map((record) => ({ ...operation, record, past: pastOf(world.ledger, record) })),
    );
    const resets = done.filter(({ isReset }) => isReset);
    const standing = resets.filter(({ record }) => resets.every(({ past }) => !past.has(record)));
    const allowed = (standing.length > 0 ? standing : [{ amount: 0, past: new Set<WriteRecord>() }]).map(({ amount, past }) =>
      done.reduce((sum, one) => (one.isReset || past.has(one.record) ? sum : sum + one.amount), amount),
    );
    if (!allowed.includes(total)) world.fail("miscounted", `${RESET_COUNTER} shows ${total}, not ${allowed.join(" or ")}`);
  }

  #checkCount(world: WorldView, key: string, total: number): void {
    const most = this.#attempted.get(key) ?? 0;
    const least = judges(world, "miscounted", key, most) ? (this.#acknowledged.get(key) ?? 0) : 0;
    if (total < least || total > most) world.fail("miscounted", `${key} shows ${total}; ${least} were acknowledged, ${most} attempted`);
    if (total > 0) world.coverage.count("counters-added-up");
  }

  #checkSet(world: WorldView, key: string, elements: readonly number[]): void {
    const wanted = this.#elements.get(key) ?? [];
    if (!judges(world, "element-lost", key, wanted.length)) return;
    const missing = wanted.filter((id) => !elements.includes(id));
    if (missing.length > 0) world.fail("element-lost", `${key} lacks ${missing.map((id) => `#${id}`).join(" ")}, which no client removed`);
    if (wanted.length > 1) world.coverage.count("sets-complete");
  }
}

/** A key that no client has used is no case. */
function judges({ shares, ledger }: WorldView, check: string, key: string, uses: number): boolean {
  return uses === 0 || shares.judges(check, ledger.hasLost(key) ? "only-copy-lost" : undefined);
}

/** The writes that this one had seen, directly or through others. */
function pastOf(ledger: Ledger, record: WriteRecord): Set<WriteRecord> {
  const past = new Set([record]);
  for (const { observed } of past) for (const dot of observed) past.add(ledger.find(dot) ?? record);
  past.delete(record);
  return past;
}

function checkLimited(world: WorldView, held: readonly Sibling[]): void {
  const writes = world.ledger.records.filter(({ key, state }) => key === LIMITED_COUNTER && state === "durable");
  const ttls = writes.filter(
    ({ sibling }) => sibling !== undefined && (isTerm(sibling) || sibling.touched !== undefined) && sibling.expiresAtMs !== 0,
  );
  // Its TTL is a year. After that, an increment rightly begins a counter without one.
  if (ttls.length === 0 || world.events.trueMs > 365 * 86_400_000 || !judges(world, "ttl-removed", LIMITED_COUNTER, ttls.length)) return;
  const lasting = held.find(({ expiresAtMs }) => expiresAtMs === 0);
  if (lasting !== undefined) world.fail("ttl-removed", `${world.ledger.label(lasting.dot)} of ${LIMITED_COUNTER} never expires`);
}

function countedIn(text = "{}"): number {
  return (JSON.parse(text) as { readonly [COUNTED]?: number })[COUNTED] ?? 0;
}

/** The shares that add up to the value of a reset: its timestamp, a balance, and a record of each writer's last reset. */
const RESET_SHARE = /^0{15}[01]$|:4999999999$/;

/** The newest version of each share and of each cancellation, plus the latest reset. */
function countOf(alive: readonly Sibling[]): string | undefined {
  const latest = new Map<string, readonly [number, bigint]>();
  let resetAt = -1n;
  let reset = 0n;
  for (const { value } of [...alive, ...alive.flatMap(({ zeros = [] }) => zeros)]) {
    const found = [
      ...Buffer.from(value)
        .toString("utf8")
        .matchAll(/"([0-9a-f:]+-?)":\[(\d+),(-?\d+)\]/g),
    ];
    const shares = new Map(found.map(([, name, counter, sum]) => [name!, [Number(counter), BigInt(sum!)] as const]));
    const at = shares.get("0".repeat(16))?.[1] ?? -1n;
    const total = [...shares].reduce((sum, [name, [, part]]) => (RESET_SHARE.test(name) ? sum + part : sum), 0n);
    if (at > resetAt || (at === resetAt && total > reset)) {
      resetAt = at;
      reset = total;
    }
    for (const [name, share] of shares) if (!RESET_SHARE.test(name) && share[0] > (latest.get(name)?.[0] ?? 0)) latest.set(name, share);
  }
  return alive.length === 0 ? undefined : String([...latest.values()].reduce((sum, [, part]) => sum + part, reset));
}
