/**
 * Clients of a ring, and what their keys must hold.
 *
 * Between two situations the ring converges, and during one each key is written at most once. So every answer is either right or wrong,
 * without any promise about read and write quorums, which need not overlap while a partition moves. Writes wait for two copies, because a
 * situation may destroy one disk.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import { readKey, tryRequest } from "../clients.ts";

const CLIENTS = 4;
/** These keys never change, so a count of them is always known. */
export const FIXED = "fixed/";

export class RingLoad {
  readonly broken: string[] = [];
  readonly counts = { acknowledged: 0, unknown: 0, reads: 0, unavailable: 0 };
  /** The values that each key may have in the end; undefined for none. After a write without an answer there are two, for good. */
  readonly #expected = new Map<string, readonly (string | undefined)[]>();
  /** The keys that have converged and have not been written since. They include deleted ones. */
  #converged: string[] = [];
  #fixedCount = 0;
  #next = 0;

  /** Returns the first keys, for a bulk write. */
  seed(keys: number): { readonly key: string; readonly value: string }[] {
    this.#fixedCount = Math.floor(keys / 4);
    return Array.from({ length: keys }, (_, i) => {
      const pair = { key: `${i < this.#fixedCount ? FIXED : "key/"}${i}`, value: this.#nextValue() };
      this.#expected.set(pair.key, [pair.value]);
      return pair;
    });
  }

  /** The ring must have converged. Returns a function that stops the clients. */
  start(urls: () => readonly string[], seed: string, thinkMs: number): () => Promise<void> {
    this.#converged = [...this.#expected].flatMap(([key, values]) => (values.length === 1 ? key : []));
    let isStopped = false;
    const clients = Array.from({ length: CLIENTS }, async (_, i) => {
      const prng = new Prng(`${seed}/client ${i}`);
      for (; !isStopped; await sleep(prng.below(2 * thinkMs))) await this.#step(prng, urls()[prng.below(urls().length)]!);
    });
    return async () => {
      isStopped = true;
      await Promise.all(clients);
    };
  }

  /** Returns the violations in the contents of the converged ring. */
  check(contents: ReadonlyMap<string, string>): string[] {
    const unwritten = [...contents.keys()].filter((key) => !this.#expected.has(key)).map((key) => `${key} was never written`);
    const wrong = [...this.#expected].filter(([key, values]) => !values.includes(contents.get(key)));
    return [...unwritten, ...wrong.map(([key, values]) => `${key} is ${contents.get(key) ?? "lost"}, not ${describe(values)}`)];
  }

  #step(prng: Prng, url: string): Promise<void> {
    const at = prng.below(this.#converged.length);
    const [key, kind] = [this.#converged[at]!, prng.below(100)];
    if (kind < 2) return this.#count(url);
    if (kind < 60 || key.startsWith(FIXED)) return this.#read(url, key);
    if (kind < 75) return this.#write(url, `key/new${this.#next}`, this.#nextValue());
    this.#converged[at] = this.#converged.at(-1)!;
    this.#converged.pop();
    const isDeleted = kind < 88 && this.#expected.get(key)![0] !== undefined;
    return this.#write(url, key, isDeleted ? undefined : this.#nextValue());
  }

  async #read(url: string, key: string): Promise<void> {
    const expected = this.#expected.get(key)!;
    const shown = await readKey(url, key);
    if (shown === undefined) return void this.counts.unavailable++;
    // Another client has written the key meanwhile.
    if (expected !== this.#expected.get(key)) return;
    this.counts.reads++;
    if (shown.values.length > 1 || shown.values[0] !== expected[0])
      this.broken.push(`${url} shows ${key} as ${shown.values.join(" and ") || "not found"}, not ${describe(expected)}`);
  }

  async #count(url: string): Promise<void> {
    const response = await tryRequest(`${url}/v1/count?prefix=${FIXED}`, "GET", {});
    if (response?.status !== 200) return void this.counts.unavailable++;
    const { count } = JSON.parse(response.text) as { readonly count: number };
    this.counts.reads++;
    if (count !== this.#fixedCount) this.broken.push(`${url} counts ${count} of the ${this.#fixedCount} keys under ${FIXED}`);
  }

  async #write(url: string, key: string, value: string | undefined): Promise<void> {
    this.#expected.set(key, [this.#expected.get(key)?.[0], value]);
    const path = `${url}/v1/kv/${encodeURIComponent(key)}?w=2`;
    const response = await (value === undefined ? tryRequest(path, "DELETE", {}) : tryRequest(path, "PUT", {}, JSON.stringify(value)));
    if (response === undefined || response.status >= 500) return void this.counts.unknown++;
    if (response.status !== 200) return void this.broken.push(`${url} answers a write of ${key} with ${response.status}: ${response.text}`);
    this.counts.acknowledged++;
    this.#expected.set(key, [value]);
  }

  #nextValue(): string {
    return `value${this.#next++}`;
  }
}

function describe(values: readonly (string | undefined)[]): string {
  return values.map((value) => value ?? "absent").join(" or ");
}
