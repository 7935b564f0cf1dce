/** Tells clients which node to ask for each partition, and at which address that node serves them. */
import { setTimeout as pause } from "node:timers/promises";
import type { Replica } from "../../cluster/replica/replica.ts";
import type { RingRoutes } from "../../core/interface/ring-status.ts";
import { allPartitions } from "../../core/partitions/slots.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import type { ServeOptions } from "../options.ts";
import type { ClientAddress } from "./calls.ts";
import { ForwardingPeer } from "./peer.ts";
import type { Servers } from "./servers.ts";

export interface DirectoryDeps {
  readonly replica: Pick<Replica, "membership" | "self">;
  readonly servers: Servers;
  readonly clientAddress: ClientAddress;
}

/** Redis Cluster clients wait about a second for their slots. */
const ADDRESS_MS = 500;

const WILDCARDS = new Set(["0.0.0.0", "::"]);

/** `port` is the one on which this node listens for clients. */
export function clientAddressOf({ peerPort, peerHostname, hostname = "localhost" }: Partial<ServeOptions>, port: number): ClientAddress {
  const isOwnHost = peerHostname !== undefined && peerHostname !== hostname && !WILDCARDS.has(hostname);
  return { hostname: isOwnHost ? hostname : undefined, port: peerPort === undefined ? undefined : port };
}

/** `localAddress` is the address of this machine to which the client has connected. */
export async function routesOf(deps: DirectoryDeps, total: number, localAddress: string | undefined): Promise<RingRoutes> {
  const { replica, servers, clientAddress } = deps;
  const peers = replica.membership.peers().flatMap((member) => (member.isUp ? servers.peerOf(member) : []));
  const isOnePort = clientAddress.hostname === undefined && clientAddress.port === undefined;
  const late = pause(ADDRESS_MS, undefined, { ref: false });
  // A peer that does not answer is assumed to be set up like this node, if that says enough.
  const addresses = await Promise.all(
    peers.map(async (peer) => (await Promise.race([peer.clientAddress(), late])) ?? (isOnePort ? {} : undefined)),
  );
  const { id, name, address } = replica.self;
  const nodes = [{ id: printableId(id), name, url: urlOf(address, localAddress, clientAddress) }];
  const positions = new Map<ForwardingPeer, number>();
  for (const [at, peer] of peers.entries()) {
    const { member } = peer;
    const known = addresses[at];
    if (known === undefined || !URL.canParse(member.route)) continue;
    const advertised = URL.canParse(member.advertisedAddress) ? member.advertisedAddress : member.route;
    positions.set(peer, nodes.length);
    nodes.push({ id: printableId(member.id), name: member.name, url: urlOf(advertised, hostOf(member.route), known) });
  }
  const partitions = allPartitions(total).map((partition) =>
    servers.allOf(partition).flatMap((server) => (server instanceof ForwardingPeer ? (positions.get(server) ?? []) : 0)),
  );
  return { nodes, partitions };
}

/** A node's id is a byte string. */
export function printableId(id: string): string {
  return Buffer.from(id, "latin1").toString("hex");
}

/** A node without `--address` calls itself localhost. If it is reached at another host, that one is of more use. */
function urlOf(advertised: string, reachedAt: string | undefined, { hostname, port }: ClientAddress): string {
  const url = new URL(advertised);
  const host = hostname ?? (reachedAt !== undefined && isLoopback(hostOf(advertised)) && !isLoopback(reachedAt) ? reachedAt : undefined);
  if (host !== undefined) url.hostname = host.includes(":") ? `[${host}]` : host;
  if (port !== undefined) url.port = String(port);
  return url.href.replace(/\/$/, "");
}

function hostOf(address: string): string {
  return new URL(address).hostname.replace(/^\[|\]$/g, "");
}
