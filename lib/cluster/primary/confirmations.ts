/** Numbers this node's changes, and tells up to which one the peers hold them. It is built on the barriers of the pusher. */
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import type { Membership } from "../membership/membership.ts";
import type { Pusher } from "../repair/pusher.ts";

export class Confirmations {
  position = 0;
  readonly #pusher: Pusher;
  readonly #membership: Membership;
  #barriers: { readonly position: number; readonly count: () => number }[] = [];
  #confirmed = 0;
  #sinceMs: number | undefined;

  constructor(store: Store, pusher: Pusher, membership: Membership) {
    this.#pusher = pusher;
    this.#membership = membership;
    store.listen(() => this.position++);
  }

  confirmedBy(address: string): number {
    const up = this.#membership.members().filter(({ isUp }) => isUp).length;
    while (this.#barriers.length > 0 && this.#barriers[0]!.count() >= Math.max(1, up)) this.#confirmed = this.#barriers.shift()!.position;
    return this.#membership.find(address)?.isUp === true ? this.#confirmed : -1;
  }

  hurry(_peers: number, now: Now): void {
    if ((this.#barriers.at(-1)?.position ?? this.#confirmed) === this.position) return;
    const count = this.#pusher.barrier((this.#sinceMs ??= now.monotonicMs), now) ?? (() => Infinity);
    this.#barriers.push({ position: this.position, count });
  }

  requireRepair(): void {
    this.#barriers = [];
    this.#confirmed = this.position;
    this.#sinceMs = undefined;
  }
}
