/**
 * Stores that push changes of one key to each other on request. Used for properties that must hold regardless of which node accepts a write
 * and when it replicates.
 */
import type { LocalWrite } from "../../lib/core/store/change.ts";
import { includesDot, type Dot } from "../../lib/core/data/dot.ts";
import { Policies, type PolicyName } from "../../lib/core/policy/names.ts";
import { show } from "../../lib/core/policy/policy.ts";
import { dotsSeenIn } from "../../lib/core/policy/stored.ts";
import type { Store } from "../../lib/core/store/store.ts";
import { applyOperation } from "../../lib/cluster/replica/operations.ts";
import { atOnce } from "../../lib/core/steps.ts";
import type { Operation } from "../../lib/cluster/replica/input.ts";
import { openTestStore, type TestStore } from "./stores.ts";
import { sweepAlone } from "./sweep.ts";

export const KEY = "k";

export class Placement {
  readonly stores: readonly Store[];
  readonly #sides: TestStore[];
  readonly #policy: PolicyName;
  /** The removed dots of the pending push, by sender and receiver. Undefined if no push is pending. */
  readonly #unsent: (Dot[] | undefined)[][];
  nowMs = 1_000_000;

  private constructor(sides: TestStore[], policy: PolicyName) {
    this.#sides = sides;
    this.#policy = policy;
    this.stores = sides.map(({ store }) => store);
    this.#unsent = sides.map(() => sides.map(() => undefined));
  }

  static async create(count: number, policy: PolicyName): Promise<Placement> {
    const policies = new Policies([{ prefix: "", policy }]);
    const names = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    return new Placement(await Promise.all(names.map((name) => openTestStore(name, { policies }))), policy);
  }

  /** Applies a client operation at one node. Returns the dots that the client has seen afterwards. */
  apply(at: number, operation: Omit<Operation, "key">): readonly Dot[] {
    const applied = atOnce(applyOperation(this.stores[at]!, { ...operation, key: KEY }, this.nowMs, undefined));
    if (applied instanceof Error) throw applied;
    if (applied === undefined) return [];
    this.#note(at, applied.gone);
    return [applied.dots ?? []].flat();
  }

  put(at: number, value: unknown, more: Partial<LocalWrite> = {}): readonly Dot[] {
    return this.apply(at, { write: { contentType: "", value: Buffer.from(JSON.stringify(value)), expiresAtMs: 0, ...more } });
  }

  /** Needs the proof that the product's sweep asks for: no other node holds a write that is new here. */
  sweep(at: number): void {
    if (this.stores.some((other) => other.read(KEY).some(({ dot }) => !this.stores[at]!.context.has(dot)))) return;
    for (const { entry } of sweepAlone(this.stores[at]!, this.nowMs)) this.#note(at, entry.gone);
  }

  push(from: number, to: number): void {
    const gone = this.#unsent[from]![to];
    if (gone === undefined) return;
    this.#unsent[from]![to] = undefined;
    const [sender, receiver] = [this.stores[from]!, this.stores[to]!];
    receiver.merge(sender.wireEntry(KEY, gone), sender.context.clone(), this.nowMs);
    for (const entry of receiver.unsent.splice(0)) this.#note(to, entry.gone);
  }

  /** Pushes until nothing is pending. */
  converge(): void {
    for (let round = 0; this.#unsent.flat().some((gone) => gone !== undefined); round++) {
      if (round > 20) throw new Error("the nodes keep sending changes to each other");
      for (let from = 0; from < this.stores.length; from++) for (let to = 0; to < this.stores.length; to++) this.push(from, to);
    }
  }

  async reopen(at: number): Promise<void> {
    await this.#sides[at]!.persist();
    this.#sides[at] = await this.#sides[at]!.reopen();
    (this.stores as Store[])[at] = this.#sides[at].store;
  }

  /** The dots that a read observes, for use in a later write. */
  observedDots(at: number): readonly Dot[] {
    return dotsSeenIn(this.stores[at]!.read(KEY));
  }

  shown(at: number): { readonly value: unknown; readonly expiresAtMs: number } | undefined {
    const found = show(this.#policy, this.stores[at]!.read(KEY), this.nowMs);
    return found && { value: JSON.parse(Buffer.from(found.value).toString()) as unknown, expiresAtMs: found.latest.expiresAtMs };
  }

  #note(at: number, gone: readonly Dot[]): void {
    this.#unsent[at] = this.#unsent[at]!.map((known, to) => {
      if (to === at) return undefined;
      return [...(known ?? []), ...gone.filter((dot) => !includesDot(known ?? [], dot))];
    });
  }
}
