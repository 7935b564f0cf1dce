/** The parts of a running node. Each says what it adds to routing, monitoring and shutdown, so nobody has to ask which modes are on. */
import type { PartStatus } from "../core/interface/node-report.ts";
import type { CommandRunner } from "../api/commands/runner.ts";
import type { ReplicaEvent } from "../core/interface/output.ts";
import type { KeyRouter } from "../core/interface/remote.ts";
import type { Keyspace } from "../core/routing/keyspace.ts";
import type { Family } from "../runtime/metrics.ts";
import type { Attention } from "../core/interface/problems.ts";

/** What is built over the parts' routers, and so exists only after them. */
export interface Assembled {
  readonly keyspace: Keyspace;
  readonly runner: CommandRunner;
  /** Resolves when the node begins to serve clients. */
  readonly opened: Promise<void>;
}

export interface NodePart {
  /** Claims the keys that are stored elsewhere. A part that was added earlier has precedence. */
  readonly router?: KeyRouter | undefined;
  /** Whether clients cannot see this key in the node's own store. */
  hides?(key: string): boolean;

  /** Fields for GET /status. A ring also replaces the totals of the own store by those of the cluster. */
  about?(): PartStatus;
  readonly families?: readonly Family[];
  /** Problems that need an operator. */
  attention?(): readonly Attention[];
  /** Why `/readyz` must fail; undefined if it need not. */
  notReady?(): string | undefined;
  /** Why the cluster cannot do without this node now, each a clause (maintenance/may-stop.ts). */
  whyNeeded?(): readonly string[];
  /** True while clients should still wait after a start (first-round.ts). */
  readonly isStarting?: boolean;
  /** True while it may still reveal more nodes after a start. Clients wait for that too. */
  readonly isDiscovering?: boolean;

  /** Called before the node answers any request. */
  start?(node: Assembled): void | Promise<void>;
  onEvent?(event: ReplicaEvent): void;
  /** Called about once a second. */
  onTick?(): void;

  /** Before shutdown, while the node still serves: hand its duties to other nodes. Never rejects. */
  retire?(): Promise<void> | undefined;
  /** Shutdown begins: accept no new work. */
  drain?(): void;
  /** The pending writes are done: stop all timers. */
  stop?(): void;
  /** The last response is sent: release connections and processes. */
  close?(): Promise<void>;
}

/** Calls the parts in the order in which they were added. */
export class NodeParts {
  readonly #parts: NodePart[] = [];

  /** Skips those that are undefined, because their mode is off. */
  add(...parts: readonly (NodePart | undefined)[]): void {
    this.#parts.push(...parts.filter((part) => part !== undefined));
  }

  get routers(): KeyRouter[] {
    return this.#parts.flatMap(({ router }) => router ?? []);
  }

  hides(key: string): boolean {
    return this.#parts.some((part) => part.hides?.(key));
  }

  about(): PartStatus {
    return Object.fromEntries(this.#parts.flatMap((part) => Object.entries(part.about?.() ?? {})));
  }

  get families(): Family[] {
    return this.#parts.flatMap(({ families }) => families ?? []);
  }

  attention(): Attention[] {
    return this.#parts.flatMap((part) => part.attention?.() ?? []);
  }

  notReady(): string | undefined {
    return this.#parts.flatMap((part) => part.notReady?.() ?? [])[0];
  }

  whyNeeded(): string[] {
    return this.#parts.flatMap((part) => part.whyNeeded?.() ?? []);
  }

  get isStarting(): boolean {
    return this.isDiscovering || this.#parts.some(({ isStarting }) => isStarting);
  }

  get isDiscovering(): boolean {
    return this.#parts.some(({ isDiscovering }) => isDiscovering);
  }

  async start(node: Assembled): Promise<void> {
    await Promise.all(this.#parts.map(async (part) => part.start?.(node)));
  }

  onEvent(event: ReplicaEvent): void {
    for (const part of this.#parts) part.onEvent?.(event);
  }

  /** Undefined if there is nothing to wait for. */
  retire(): Promise<unknown> | undefined {
    const retiring = this.#parts.flatMap((part) => part.retire?.() ?? []);
    return retiring.length === 0 ? undefined : Promise.all(retiring);
  }

  notify(hook: "onTick" | "drain" | "stop"): void {
    for (const part of this.#parts) part[hook]?.();
  }

  async close(): Promise<void> {
    await Promise.all(this.#parts.map(async (part) => part.close?.()));
  }
}
