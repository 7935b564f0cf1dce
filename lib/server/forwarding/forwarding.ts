/** Builds both sides of forwarding for a node of a ring: the router for its clients, and the inbox for other nodes. */
import type { RingForwarding } from "../../api/http/peer/ring.ts";
import type { Node } from "../../cluster/node/node.ts";
import { ringOf } from "../../cluster/ring/ring.ts";
import { Keyspace } from "../../core/routing/keyspace.ts";
import { OnceClient } from "../../net/transport/once.ts";
import type { NodeAccess } from "../access.ts";
import type { ServeOptions } from "../options.ts";
import type { NodePart } from "../parts.ts";
import { MESSAGE_BYTES_MAX, type ForwardedWriteOptions } from "./calls.ts";
import { clientAddressOf, printableId, routesOf } from "./directory.ts";
import { Holder, type HolderDeps } from "./holder.ts";
import { Inbox, type InboxDeps } from "./inbox.ts";
import { RingRouter } from "./router.ts";
import { Servers } from "./servers.ts";

export interface ForwardingDeps extends Omit<HolderDeps, "stores">, Pick<InboxDeps, "gate" | "log"> {
  readonly address: string;
  readonly access: Pick<NodeAccess, "outgoing">;
  readonly node: Node;
  readonly server: { readonly port: number };
}

export interface Forwarding extends RingForwarding, NodePart {
  /** The keys in the partitions of all nodes, including those that an agreed prefix hides. */
  readonly stored: Pick<Keyspace, "list" | "write">;
}

/** Undefined if the node is not partitioned. */
export function forwardingOf(deps: ForwardingDeps, options: Partial<ServeOptions>): Forwarding | undefined {
  const { node, address, access, gate, log } = deps;
  const ring = ringOf(node.replica);
  if (ring === undefined) return undefined;
  const holder = new Holder({ ...deps, stores: ring.stores });
  const id = (): string => node.replica.self.id;
  const clientAddress = clientAddressOf(options, deps.server.port);
  const inbox = new Inbox({ holder, gate, log, id, clientAddress, hasFailed: () => node.stopped !== undefined });
  const client = new OnceClient({ address, ...access.outgoing, bytesMax: MESSAGE_BYTES_MAX });
  const servers = new Servers(ring, holder, client, id);
  const router = new RingRouter(ring.stores, servers);
  const unguarded = new Keyspace(deps.kv, [router]);
  const asLeftovers: ForwardedWriteOptions = { isLeftover: true };
  return {
    router,
    stored: {
      list: (range) => unguarded.list(range),
      write: (operations, given) => unguarded.write(operations, { ...given, ...asLeftovers }),
    },
    nodeId: () => printableId(id()),
    forwards: (key) => router.route(key) !== undefined,
    routes: (localAddress) =>
      routesOf({ replica: node.replica, servers, clientAddress }, ring.stores.partitions, localAddress?.replace(/^::ffff:/, "")),
    bytesMax: MESSAGE_BYTES_MAX,
    answer: (body, hangUp) => inbox.answer(body, hangUp),
    start: (assembled) => holder.start(assembled),
    onEvent(event) {
      if (event.kind === "ring-routes") for (const part of [holder, servers, router]) part.onRoutes();
    },
    // Other nodes turn to other holders, and this node's own requests can still finish.
    drain() {
      inbox.stop();
      router.stopWatching();
    },
    close() {
      servers.close();
      return client.close();
    },
  };
}
