/** The `KeyRouter` of a cluster with a primary: all keys are local while this node serves as the primary, and are forwarded otherwise. */
import type { KvValue } from "../../core/interface/kv.ts";
import type { Primary } from "../../core/interface/primary.ts";
import type { KeyRouter, Primacy, Source } from "../../core/interface/remote.ts";
import type { Scope } from "../forwarding/calls.ts";
import type { Servers } from "../forwarding/servers.ts";
import { sourceOf } from "../forwarding/sources.ts";
import { receivedValue, sentValue } from "../forwarding/values.ts";

/** To the forwarding, the cluster is a ring with one partition. */
export const ALL_KEYS: Scope = { partitions: [0], total: 1 };

/** A larger collection is read in pages, which may include later changes in any mode. */
const KEPT_BYTES_MAX = 64 * 1024;

export class PrimaryRouter implements KeyRouter, Primacy {
  readonly primacy: Primacy = this;
  readonly takesPipelines = true;
  readonly source: Source;
  readonly #primary: Primary;
  #isServing: boolean | undefined;

  constructor(primary: Primary, servers: Servers) {
    this.#primary = primary;
    this.source = sourceOf(servers, ALL_KEYS, "primary");
  }

  /** The route depends on the clock. It is read once for a synchronous step, so that all keys of the step get the same answer. */
  get isServing(): boolean {
    if (this.#isServing === undefined) void Promise.resolve().then(this.onChange);
    return (this.#isServing ??= this.#primary.route === "here");
  }

  get ownTerm(): number | undefined {
    const { current } = this.#primary;
    return current?.isSelf === true ? current.term : undefined;
  }

  get claim(): string {
    const { current } = this.#primary;
    return current === undefined ? "" : `${current.term}:${current.id}`;
  }

  confirmed(term: number): Promise<void> | undefined {
    return this.#primary.confirmed(term);
  }

  keep(value: KvValue): KvValue {
    return value.collection === undefined || (value.approximateBytes ?? 0) > KEPT_BYTES_MAX ? value : receivedValue(sentValue(value));
  }

  route(): Source | undefined {
    return this.isServing ? undefined : this.source;
  }

  sources(): readonly Source[] {
    return this.isServing ? [] : [this.source];
  }

  covers(): boolean {
    return !this.isServing;
  }

  /** Every node has a copy of all keys, and reports their changes itself. */
  watch(): () => void {
    return () => undefined;
  }

  readonly onChange = (): void => {
    this.#isServing = undefined;
  };
}
