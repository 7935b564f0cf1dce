/**
 * This node's identity: a persistent id, stored in the data folder, and a random instance id that changes with each start.
 *
 * If a data folder is copied and both copies are started, two nodes share an id. When they meet, the node with the lower instance id
 * generates a new id. Both compare the same two values, so no coordination is needed. Twins that cannot meet notice each other in
 * the member list (../membership/member-list.ts).
 */
import { newIncarnation } from "../../core/data/dot.ts";
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { Ping } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now, Random } from "../../core/ports.ts";
import { RotationGuard } from "../../core/store/guards.ts";
import type { Store } from "../../core/store/store.ts";
import type { Self } from "../membership/ping-sender.ts";

export interface IdentityOptions {
  readonly name: string;
  readonly address: string;
  /** Eight characters, read from the data folder. Generated randomly if absent. */
  readonly id?: string | undefined;
}

/**
 * Whether a folder is taken for a copy at its start: it joins a cluster under another `--id` than it last had. Shops that are made from one
 * image may never be online together, and would then pass for one member.
 */
export function isRenamedCopy(saved: Remembered | undefined, name: string | undefined, joins: boolean): boolean {
  return joins && name !== undefined && saved?.name !== undefined && saved.name !== name;
}

export class Identity implements Self {
  readonly name: string;
  readonly address: string;
  readonly instance: string;
  readonly #store: Pick<Store, "rotateIncarnation">;
  readonly #random: Random;
  /** Rate-limits id changes, because any process that can reach this node could claim its id. */
  readonly #guard = new RotationGuard();
  #id: string;

  constructor(store: Pick<Store, "rotateIncarnation">, { name, address, id }: IdentityOptions, random: Random) {
    this.name = name;
    this.address = address;
    this.#store = store;
    this.#random = random;
    this.instance = newIncarnation(random);
    this.#id = id ?? newIncarnation(random);
  }

  get id(): string {
    return this.#id;
  }

  /** Generates a new id if the peer reports this node's id with a higher instance id. */
  onPeerIds({ instance, extras, address }: Pick<Ping, "instance" | "extras" | "address">, now: Now): Output[] {
    return extras?.id === this.#id && instance > this.instance ? this.renew(address, now) : [];
  }

  /** `twin`: the other node with this id. */
  renew(twin: string, now: Now): Output[] {
    this.#guard.setTime(now.monotonicMs);
    if (!this.#guard.allows()) return [];
    this.#id = newIncarnation(this.#random);
    this.#store.rotateIncarnation();
    return [{ type: "event", event: { kind: "id-renewed", peer: twin, id: this.#id } }];
  }
}
