/**
 * What has become of the addresses in `--peers` and `--join`. Flags usually stay unchanged when a member moves or goes, so without this
 * record a restart would bring its old address back as a dead member.
 */
import { ADDRESSES_MAX, type AddressRecord, type SavedMember } from "../../core/wire/member-gossip.ts";
import type { ClusterMember } from "./member.ts";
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
  onGone({ routes }: ClusterMember): void {
    for (const address of routes) if (this.#addresses.includes(address)) this.#records.set(address, { address, fate: "gone" });
  }

  /** A member may advertise another address than the configured one, where the next run must know whom to expect. */
  withAddress(row: SavedMember): SavedMember {
    const member = this.#membership.findNode({ id: row.id, instance: "" });
    if (member?.listed !== true || member.currentAddress !== member.address || row.addresses.includes(member.address)) return row;
    return { ...row, addresses: [...row.addresses.slice(0, ADDRESSES_MAX - 1), member.address] };
  }

  update(): void {
    for (const address of this.#addresses) {
      const member = this.#membership.find(address);
      // The membership drops a configured address by itself only if it leads to this node.
      if (member === undefined && !this.#records.has(address)) this.#records.set(address, { address, fate: "own" });
      if (member === undefined || member.id === "") continue;
      if (member.currentAddress === address) this.#records.delete(address);
      else this.#records.set(address, { address, fate: "moved", id: member.id, to: member.currentAddress });
    }
  }

  /**
   * The members that stand for an earlier address of this node. Each has been tried first, because this folder may be a copy of the node
   * that still runs there. Should that node only be down, the member that is up will report its return.
   */
  formerSelves(): ClusterMember[] {
    const members = this.#membership.members();
    const silent = members.filter(
      ({ id, status, address }) => id === "" && status === "dead" && this.#records.get(address)?.fate === "own",
    );
    return silent.length > 0 && members.some(({ isUp }) => isUp) ? silent : [];
  }
}
