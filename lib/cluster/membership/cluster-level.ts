/**
 * The cluster level is the release whose stored forms all members can read. It rises once every member runs this release, and never falls.
 * A node writes the new forms only at that level, and older nodes are then refused (lib/server/links/release-gate.ts).
 *
 * A node that has no other member stays below. It needs no new form, and may be an emptied hub whose spokes still run the last release.
 */
import type { Output } from "../../core/interface/output.ts";
import { LEVEL, type Extras } from "../../core/wire/extras.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Holder } from "./contacts.ts";

export interface ClusterLevelDeps {
  readonly self: { readonly instance: string };
  /** The other members, each with its latest process. */
  readonly members: () => readonly (Holder & { readonly instance: string })[];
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

  /** Whether a member may run the last release. A lone node is below the level, but nobody holds it back. */
  get isHeldBack(): boolean {
    return !this.#isCurrent && this.behind.length > 0;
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
    else for (const instance of extras?.upgraded ?? []) this.#upgraded.add(instance);
  }

  onTick(): void {
    if (this.#isCurrent) return;
    const instances = this.#deps.members().map(({ instance }) => instance);
    this.#upgraded = new Set(instances.filter((instance) => this.#upgraded.has(instance)));
    if (instances.length > 0 && this.behind.length === 0) this.#rise();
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
