/**
 * Makes peers of the nodes that have pinged this node, or that others have named.
 *
 * Such a node may be listed under another address: it advertises localhost, while the list has 127.0.0.1. So the listed peers that are not
 * up are pinged first. The node becomes a new peer only if it is none of them.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Ping, Summary } from "../../core/wire/message.ts";
import type { Peer } from "./peer.ts";
import { idsOf, type Membership, type NodeIds } from "./membership.ts";
import { LOST_AFTER_MS, type PingSender, type Self } from "./ping-sender.ts";

/** A discovered node and its address. */
export interface DiscoveredNode extends NodeIds {
  readonly address: string;
  readonly name: string;
  /** True if another member reported the node. */
  readonly isNotified?: boolean | undefined;
}

/** How long the configured peers have to identify themselves. Longer than the connect timeout (lib/net/transport/connector.ts). */
const IDENTIFY_WAIT_MS = 1_500;

/** Matches the capacity of the peer list. */
const UNKNOWN_NODES_MAX = 256;

interface UnknownNode extends DiscoveredNode {
  readonly sinceMs: number;
}

export class Discovery {
  readonly #self: Self;
  readonly #membership: Membership;
  readonly #pings: PingSender;
  /** Keyed by instance. */
  readonly #waiting = new Map<string, UnknownNode>();

  constructor(self: Self, membership: Membership, pings: PingSender) {
    this.#self = self;
    this.#membership = membership;
    this.#pings = pings;
  }

  /** Handles a discovered address. A known peer gets it as an additional route. An unknown node is treated like one that has pinged. */
  onDiscovered(discovered: DiscoveredNode, summary: () => Summary, now: Now): Output[] {
    if (discovered.instance === this.#self.instance) return [];
    const atAddress = this.#membership.find(discovered.address);
    const known = atAddress ?? this.#membership.findNode(discovered);
    if (known === undefined) {
      this.#add(discovered, now.monotonicMs);
      return this.learn(summary, now);
    }
    if (atAddress === undefined) this.#membership.addRoute(known, discovered.address);
    return known.isUp ? [] : this.#pings.sendUnlessPending(known, discovered.address, summary(), now);
  }

  /**
   * An incoming ping does not prove that this node can reach the sender. Only a pong does, so ping every address that the sender may have.
   */
  pingBack(ping: Ping, known: Peer | undefined, mine: Summary, now: Now): Output[] {
    const atAddress = this.#membership.find(ping.address);
    if (atAddress !== undefined) atAddress.lastSeenMs = now.monotonicMs;
    // A new node may have taken a member's fallback address. If its rounds coincide with ours, a ping is outstanding every time.
    if (known === undefined && atAddress?.isUp === true && atAddress.ping?.to !== ping.address) atAddress.ping = undefined;
    const outputs: Output[] = [];
    for (const peer of this.#membership.peers()) {
      if (peer === atAddress) outputs.push(...this.#pings.sendUnlessPending(peer, ping.address, mine, now));
      else if (peer === known || (peer.advertisedAddress === ping.address && !this.#hasJustAnswered(peer, now)))
        outputs.push(...this.#pings.sendUnlessPending(peer, peer.route, mine, now));
      else if (atAddress === undefined && known === undefined && !peer.isUp)
        outputs.push(...this.#pings.sendUnlessPending(peer, peer.route, mine, now));
    }
    if (atAddress !== undefined || known?.instance === ping.instance) return outputs;
    this.#add({ ...idsOf(ping), address: ping.address, name: ping.name }, now.monotonicMs);
    return [...outputs, ...this.learn(() => mine, now)];
  }

  /**
   * Many nodes advertise localhost, so a ping from that address may come from any member that advertises it. Skip the members that have
   * just identified themselves. Otherwise a ring of such nodes would trigger each other's pings forever.
   */
  #hasJustAnswered({ isUp, ping, lastPingMs }: Peer, { monotonicMs }: Now): boolean {
    return isUp && ping === undefined && monotonicMs - lastPingMs < LOST_AFTER_MS;
  }

  /** Adds the waiting nodes as peers, unless a peer that could be the same node has yet to reply. */
  learn(summary: () => Summary, now: Now): Output[] {
    const pinged = this.#membership.peers().filter(({ ping }) => ping !== undefined);
    const isAwaited = ({ address, id }: UnknownNode): boolean =>
      pinged.some((peer) => !peer.isUp || peer.advertisedAddress === address || (id !== "" && peer.id === id));
    const ready = [...this.#waiting.values()].filter((node) => now.monotonicMs - node.sinceMs >= IDENTIFY_WAIT_MS || !isAwaited(node));
    const outputs: Output[] = [];
    for (const candidate of ready) {
      this.#waiting.delete(candidate.instance);
      const known = this.#membership.findNode(candidate);
      // A node with a member's id is either that member at a new address (if the old address is silent) or a node on a copy of its folder.
      // Add it in both cases.
      const shouldAdd = known === undefined || (known.instance !== candidate.instance && (known.ping === undefined || !known.isUp));
      if (!shouldAdd) continue;
      const peer = this.#membership.learn(candidate.address, now.wallMs);
      if (peer === undefined) continue;
      peer.lastSeenMs = now.monotonicMs;
      outputs.push({
        type: "event",
        event: {
          kind: "peer-learned",
          peer: peer.address,
          name: candidate.name,
          ...(candidate.isNotified === true && { isNotified: true }),
        },
      });
      outputs.push(this.#pings.send(peer, summary(), now));
    }
    return outputs;
  }

  #add({ instance, address, name, id, isNotified }: DiscoveredNode, monotonicMs: number): void {
    const known = this.#waiting.get(instance);
    if (known === undefined && this.#waiting.size >= UNKNOWN_NODES_MAX) return;
    // The address may have changed to a reverse-poll address (lib/cluster/node/reverse-poll.ts).
    this.#waiting.set(instance, { address, name, id, instance, isNotified, sinceMs: known?.sinceMs ?? monotonicMs });
  }
}
