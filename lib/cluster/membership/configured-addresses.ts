/**
 * What has become of the addresses in `--peers` and `--join`. Flags usually stay unchanged when a member moves or goes, so without this
 * record a restart would bring its old address back as a dead member.
 */
import { ADDRESSES_MAX, type AddressRecord, type SavedMember } from "../../core/wire/member-gossip.ts";
import type { Peer } from "./peer.ts";
import type { Membership } from "./membership.ts";

export class ConfiguredAddresses {
  readonly #addresses: readonly string[];
  readonly #membership: Membership;
  readonly #records = new Map<string, AddressRecord>();

  constructor(addresses: readonly string[], membership: Membership, saved: readonly AddressRecord[]) {
    this.#addresses = addresses;
    this.#membership = membership;
    for (const record of saved) if (addresses.includes(record.address)) this.#records.set(record.address, record);
  }

  /** The addresses at which no other member is expected. */
  get saved(): readonly AddressRecord[] {
    return [...this.#records.values()];
  }

  /** Call before removing a member that was forgotten. */
  onGone({ routes }: Peer): void {
    for (const address of routes) if (this.#addresses.includes(address)) this.#records.set(address, { address, fate: "gone" });
  }

  /** A member may advertise another address than the configured one, where the next run must know whom to expect. */
  withAddress(row: SavedMember): SavedMember {
    const peer = this.#membership.findNode({ id: row.id, instance: "" });
    if (peer?.listed !== true || peer.currentAddress !== peer.address || row.addresses.includes(peer.address)) return row;
    return { ...row, addresses: [...row.addresses.slice(0, ADDRESSES_MAX - 1), peer.address] };
  }

  update(): void {
    for (const address of this.#addresses) {
      const peer = this.#membership.find(address);
      // The membership drops a configured address by itself only if it leads to this node.
      if (peer === undefined && !this.#records.has(address)) this.#records.set(address, { address, fate: "own" });
      if (peer === undefined || peer.id === "") continue;
      if (peer.currentAddress === address) this.#records.delete(address);
      else this.#records.set(address, { address, fate: "moved", id: peer.id, to: peer.currentAddress });
    }
  }

  /**
   * The members that stand for an earlier address of this node. Each has been tried first, because this folder may be a copy of the node
   * that still runs there. Should that node only be down, the member that is up will report its return.
   */
  formerSelves(): Peer[] {
    const peers = this.#membership.peers();
    const silent = peers.filter(({ id, status, address }) => id === "" && status === "dead" && this.#records.get(address)?.fate === "own");
    return silent.length > 0 && peers.some(({ isUp }) => isUp) ? silent : [];
  }
}
