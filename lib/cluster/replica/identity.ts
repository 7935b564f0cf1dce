/**
 * Who this node is to the others: a lasting id, kept in its data folder, and a number that it draws at each start.
 *
 * If somebody copies a data folder and starts both copies, two nodes have the same id, and each would pass for the other. When they meet,
 * the one with the lower number takes a new id. Both compare the same two numbers, so they need not talk about it.
 */
import { newIncarnation } from "../../core/data/dot.ts";
import type { Ping } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now, Random } from "../../core/ports.ts";
import { RenounceGuard } from "../../core/store/guards.ts";
import type { Store } from "../../core/store/store.ts";
import type { Self } from "../membership/pinger.ts";

export interface IdentityOptions {
  readonly name: string;
  readonly address: string;
  /** Eight characters from the data folder. Without it one is drawn at the start. */
  readonly id?: string | undefined;
}

export class Identity implements Self {
  readonly name: string;
  readonly address: string;
  readonly instance: string;
  readonly #store: Pick<Store, "renounceIncarnation">;
  readonly #random: Random;
  /** Limits how often this can happen, since anybody who reaches this node could claim to have its id. */
  readonly #guard = new RenounceGuard();
  #id: string;

  constructor(store: Pick<Store, "renounceIncarnation">, { name, address, id }: IdentityOptions, random: Random) {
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

  /** Another node has told its id. If it is this node's own, and the other one has the higher number, this node takes a new one. */
  onPeerIds({ instance, extras, address }: Pick<Ping, "instance" | "extras" | "address">, now: Now): Output[] {
    if (extras?.id !== this.#id || instance <= this.instance) return [];
    this.#guard.setTime(now.monotonicMs);
    if (!this.#guard.allows()) return [];
    this.#id = newIncarnation(this.#random);
    this.#store.renounceIncarnation();
    return [{ type: "event", event: { kind: "id-renewed", peer: address, id: this.#id } }];
  }
}
