/** Handles a pong from another node than the expected one, if that has not replaced the member (replacement.ts). */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Ping, Summary } from "../../core/wire/message.ts";
import { borrowedRoute, dialledAt, isPolledRoute } from "../../core/peer-routes.ts";
import { idsOf, type Membership } from "./membership.ts";
import type { PingSender, Self } from "./ping-sender.ts";
import type { StatusReports } from "./status-reports.ts";
import { unreachable, type PeerProblem } from "../../core/interface/problems.ts";

export class WrongAddresses {
  readonly #self: Self;
  readonly #membership: Membership;
  readonly #pings: PingSender;
  readonly #statuses: StatusReports;

  constructor(self: Self, membership: Membership, pings: PingSender, statuses: StatusReports) {
    this.#self = self;
    this.#membership = membership;
    this.#pings = pings;
    this.#statuses = statuses;
  }

  /** The member keeps the address, and is down unless it has another. */
  onWrongNode(from: string, pong: Ping, mine: Summary, now: Now): Output[] {
    const pinged = this.#membership.find(from);
    if (pinged?.ping?.exchange !== pong.exchange) return [];
    const outputs = this.#borrow(from, pong, mine, now);
    const wasInUse = pinged.route === from;
    if (pinged.advertisedAddress !== pong.address) this.#membership.addRoute(pinged, pinged.advertisedAddress);
    const hasAnother = wasInUse ? pinged.onRouteFailed() : pinged.isUp;
    this.#membership.returnRoutes(pinged, from);
    if (hasAnother) return [...outputs, this.#pings.send(pinged, mine, now)];
    // The ping stays outstanding, which limits the pings in return. Nodes on each other's addresses would trigger them in a circle.
    const problem = this.problemAt(from, pong);
    const isNews = !pinged.isUp && pinged.problem?.why !== problem.why;
    pinged.detector.onRefused();
    pinged.problem = problem;
    const down = this.#statuses.update(pinged, problem, now);
    if (isNews && down.length === 0) down.push({ type: "event", event: { kind: "peer-down", peer: pinged.address, ...problem } });
    return [...outputs, ...down];
  }

  problemAt(from: string, { instance, name }: Ping): PeerProblem {
    return unreachable(`${instance === this.#self.instance ? "this node itself" : `another node, ${name},`} answers at ${dialledAt(from)}`);
  }

  /** A member that is down is used where it answers, because it may stay there. */
  #borrow(from: string, pong: Ping, mine: Summary, now: Now): Output[] {
    const peer = this.#membership.findNode(idsOf(pong));
    if (peer === undefined || peer.isUp || isPolledRoute(from)) return [];
    const route = borrowedRoute(from, peer.id);
    if (peer.routes.includes(route) || peer.routes.includes(dialledAt(from))) return [];
    this.#membership.addRoute(peer, route);
    if (!peer.routes.includes(route)) return [];
    peer.dropRoute(route);
    peer.routes.unshift(route);
    return [this.#pings.send(peer, mine, now)];
  }

  /** An address that had led to this node now leads to another. One that is up needs no further address. */
  reclaim(from: string, pong: Ping, mine: Summary, now: Now): Output[] {
    if (pong.instance === this.#self.instance || this.#membership.findNode(idsOf(pong))?.isUp === true) return [];
    const peer = this.#membership.reclaim(from, now.wallMs);
    return peer === undefined ? [] : [this.#pings.send(peer, mine, now)];
  }

  /** A node of another cluster answers at this address. Configured peers and known members are pinged again, so that a split stays visible. */
  onForeign(from: string, pong: Ping, problem: PeerProblem, isMemberId: (id: string) => boolean, now: Now): Output[] {
    const pinged = this.#membership.find(from);
    if (pinged?.ping?.exchange !== pong.exchange) return [];
    // A member keeps its id. Its address may be wrong only for now.
    const isMember = pinged.id !== pong.extras?.id && isMemberId(pinged.id);
    if (pinged.listed && !isMember) Object.assign(pinged, idsOf(pong));
    else if (pinged.id === "") this.#membership.remove(pinged);
    pinged.useNextRoute();
    return this.#statuses.markRefused(pinged, problem, now);
  }
}
