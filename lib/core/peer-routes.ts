/**
 * A route is an address as one node uses it. Each route belongs to one member, so a member that shares an address gets a suffix, which no
 * real address has:
 *
 *   URL#ID        it polls this node, and advertises the address of another member or of this node. Nobody dials this route
 *   URL?node=ID   it answers at another member's address. The transports ignore the query
 */
import { formatIncarnation } from "./data/dot.ts";

export function polledRoute(address: string, id: string): string {
  return `${address}#${formatIncarnation(id).slice(0, 8)}`;
}

export function borrowedRoute(address: string, id: string): string {
  return `${dialledAt(address)}?node=${formatIncarnation(id)}`;
}

export function isPolledRoute(route: string): boolean {
  return route.includes("#");
}

export function isBorrowed(route: string): boolean {
  return dialledAt(route) !== route;
}

/** The route without a borrower's suffix. */
export function dialledAt(route: string): string {
  return route.replace(/\?node=\w+$/, "");
}

/** The route without any suffix. Only such a route means anything to other nodes. */
export function addressOf(route: string): string {
  return dialledAt(route).split("#", 1)[0]!;
}
