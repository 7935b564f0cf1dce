/**
 * The cluster level is the release whose stored forms all members can read. It rises once every member runs this release, and never falls.
 * A node writes the new forms only at that level, and older nodes are then refused (lib/server/links/release-gate.ts).
 *
 * A node that knows of no other rises by itself. It waits a little first, because it may be an emptied hub whose spokes still run the last
 * release, and are about to call.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { LEVEL, type Extras } from "../../core/wire/extras.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Holder } from "./contacts.ts";

export interface ClusterLevelDeps {
  readonly self: { readonly instance: string };
  /** The other members, each with its latest process. */
  readonly members: () => readonly (Holder & { readonly instance: string })[];
  /** Whether a configured address has never answered, a broker has not named its nodes, or sites may call a new hub. */
  readonly expectsOthers: () => boolean;
  /** From this monotonic time on, a node that nobody has called counts as alone. */
  readonly aloneFromMs: number;
}

export class ClusterLevel {
  readonly #deps: ClusterLevelDeps;
  #isCurrent: boolean;
  #isUnsaved = false;
  /** The processes that are known to run this release. A member that goes back has a new one. */
  #upgraded = new Set<string>();

  constructor(deps: ClusterLevelDeps, isCurrent: boolean) {
    this.#deps = deps;
    this.#isCurrent = isCurrent;
  }

  /** Whether the level is that of this release. */
  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  get value(): number {
    return this.#isCurrent ? LEVEL : LEVEL - 1;
  }

  /** The members that keep the level from rising. */
  get behind(): Holder[] {
    return this.#isCurrent ? [] : this.#deps.members().filter(({ instance }) => !this.#upgraded.has(instance));
  }

  /** Whether the level is current although the node has no members. */
  get hasRisenAlone(): boolean {
    return this.#isCurrent && this.#deps.members().length === 0;
  }

  /** True once after the rise. The caller must record it in the folder before it writes the batch. */
  takeUnsaved(): boolean {
    const isUnsaved = this.#isUnsaved;
    this.#isUnsaved = false;
    return isUnsaved;
  }

  /** Call this before the message's entries are merged, and only if its sender belongs to this cluster. */
  onMessage({ extras }: Message): void {
    if (this.#isCurrent) return;
    if (clusterLevelIn(extras) >= LEVEL) this.#rise();
    // The list of an older node names the processes that run its own release.
    else if (extras?.level === LEVEL) for (const instance of extras.upgraded ?? []) this.#upgraded.add(instance);
  }

  onTick({ monotonicMs }: Now): void {
    if (this.#isCurrent) return;
    const instances = this.#deps.members().map(({ instance }) => instance);
    this.#upgraded = new Set(instances.filter((instance) => this.#upgraded.has(instance)));
    const isReady = instances.length > 0 ? this.behind.length === 0 : monotonicMs >= this.#deps.aloneFromMs && !this.#deps.expectsOthers();
    if (isReady) this.#rise();
  }

  /** Requests and pongs name the sender's release already. Other replies need it only if the sender of `request` has yet to rise. */
  withLevel(outputs: Output[], request: Message | undefined): Output[] {
    if (this.#isCurrent && request?.extras?.upgraded === undefined) return outputs;
    return outputs.map((output) => {
      if (output.type !== "send" && output.type !== "reply") return output;
      const { message } = output;
      const isPing = message.kind === "ping" || message.kind === "pong";
      if (!this.#isCurrent && output.type === "reply" && !isPing) return output;
      const upgraded = isPing ? [this.#deps.self.instance, ...this.#upgraded] : [];
      return { ...output, message: { ...message, extras: { ...message.extras, ...(this.#isCurrent ? { level: LEVEL } : { upgraded }) } } };
    });
  }

  #rise(): void {
    this.#isCurrent = this.#isUnsaved = true;
  }
}

function clusterLevelIn({ level = 0, upgraded }: Extras = {}): number {
  return upgraded === undefined ? level : level - 1;
}
