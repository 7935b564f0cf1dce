/** The `KeyRouter` of a cluster with a primary: all keys are local while this node serves as the primary, and are forwarded otherwise. */
import type { LocalKv } from "../../core/interface/operation.ts";
import type { Primary } from "../../core/interface/primary.ts";
import type { Gate, KeyRouter, Source } from "../../core/interface/remote.ts";
import type { Scope } from "../forwarding/calls.ts";
import type { Servers } from "../forwarding/servers.ts";
import { sourceOf } from "../forwarding/sources.ts";
import { primaryGate } from "./gate.ts";

/** To the forwarding, the cluster is a ring with one partition. */
export const ALL_KEYS: Scope = { partitions: [0], total: 1 };

export class PrimaryRouter implements KeyRouter {
  readonly takesPipelines = true;
  /** Whichever node is the primary at the time of a call. */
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

  gate(kv: LocalKv): Gate {
    return primaryGate(kv, this.#primary, this);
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
