/** Builds both sides of forwarding: the router for its clients, and the inbox for other nodes. */
import type { RingForwarding } from "../../api/http/peer/ring.ts";
import type { Node } from "../../cluster/node/node.ts";
import type { KeyRouter } from "../../core/interface/remote.ts";
import { Keyspace } from "../../core/routing/keyspace.ts";
import { OnceClient } from "../../net/transport/once.ts";
import type { NodeAccess } from "../access.ts";
import type { ServeOptions } from "../options.ts";
import type { NodePart } from "../parts.ts";
import { MESSAGE_BYTES_MAX, type ForwardedWriteOptions } from "./calls.ts";
import { clientAddressOf, printableId, routesOf } from "./directory.ts";
import { Holder, type HolderDeps } from "./holder.ts";
import { Inbox, type InboxDeps } from "./inbox.ts";
import type { Servers } from "./servers.ts";

export interface ForwardingDeps extends Pick<HolderDeps, "kv">, Pick<InboxDeps, "gate" | "log"> {
  readonly address: string;
  readonly access: Pick<NodeAccess, "outgoing">;
  readonly node: Node;
  readonly server: { readonly port: number };
}

export interface Forwarding extends RingForwarding, NodePart {
  /** The ordinary keys of the cluster, including those that an agreed prefix hides. */
  readonly stored: Pick<Keyspace, "list" | "write">;
}

/** Builds what a ring and a cluster with a primary share. They differ in how a key finds its server. */
export function createForwarding<Routing extends { readonly servers: Servers; readonly router: KeyRouter }>(
  deps: ForwardingDeps,
  options: Partial<ServeOptions>,
  stores: HolderDeps["stores"],
  createRouting: (holder: Holder, client: OnceClient) => Routing,
) {
  const { node, kv, address, access, gate, log } = deps;
  const holder = new Holder({ kv, stores, primary: node.primary });
  const id = (): string => node.replica.self.id;
  const clientAddress = clientAddressOf(options, deps.server.port);
  const inbox = new Inbox({ holder, gate, log, id, clientAddress, hasFailed: () => node.stopped !== undefined });
  const client = new OnceClient({ address, ...access.outgoing, bytesMax: MESSAGE_BYTES_MAX, onPost: () => node.noteRequest() });
  const routing = createRouting(holder, client);
  const { servers, router } = routing;
  const unguarded = new Keyspace(kv, [router]);
  const asLeftovers: ForwardedWriteOptions = { isLeftover: true };
  const forwarding: Forwarding = {
    router,
    stored: {
      list: (range) => unguarded.list(range),
      write: (operations, given) => unguarded.write(operations, { ...asLeftovers, ...given }),
    },
    nodeId: () => printableId(id()),
    forwards: (key) => router.route(key) !== undefined,
    forwardsAll: () => node.primary?.route === "forward",
    routes: (localAddress) =>
      routesOf({ replica: node.replica, servers, clientAddress }, stores.partitions, localAddress?.replace(/^::ffff:/, "")),
    bytesMax: MESSAGE_BYTES_MAX,
    answer: (body, hangUp) => inbox.answer(body, hangUp),
    start: (assembled) => holder.start(assembled),
    close: () => client.close(),
  };
  return { ...routing, forwarding, holder, inbox };
}
