/**
 * Sends a request about one key straight to a node that holds it, if the cluster is partitioned. That only saves a hop: any node answers.
 * A cluster with a primary describes itself as one partition, so its batches and lists go straight there too.
 *
 * A node marks the responses that it had to forward, and only then does the client ask for the routes. An address is used after a request
 * without the token has shown that it leads to the expected node. From here it may lead nowhere, or to another program.
 */
import { originalBytes } from "../../core/data/binary-keys.ts";
import { partitionOfSlot, slotOf } from "../../core/partitions/hash-slot.ts";
import type { RingRoutes } from "../../core/interface/ring-status.ts";
import { ClientError } from "./error.ts";
import { exchange, parseJsonReply, type NodeRequest, type Transport } from "./node-request.ts";
import { NODE_SPECIFIC, type Nodes } from "./nodes.ts";

/** The shortest time between two requests for the routes. */
const REFRESH_AFTER_MS = 5_000;

const PROBE_TIMEOUT_MS = 1_000;

/** After these errors, a node is not used until the next refresh. */
const GONE: ReadonlySet<string> = new Set(["unreachable", "timeout", "not-a-node", "stopping", "storage-failed", "no-token", "refused"]);

/** The paths that read or write keys. Others, such as /status, are about the node that is asked. */
const ON_KEYS = /^\/v1\/(?:kv|read|batch|count)\b/;

export function goingToHolders(nodes: Nodes, transport: Transport, refreshAfterMs = REFRESH_AFTER_MS): Nodes {
  /** For each partition: the ids of the nodes that serve it, best first. */
  let partitions: readonly (readonly string[])[] = [];
  /** The nodes in reach, by id. */
  let reached = new Map<string, Nodes>();
  /** The listed node that answered last. Batches and lists go there, so its own keys must too, or reads could miss writes. */
  let nearest: string | undefined;
  let refreshedMs = -Infinity;
  const probing: Transport = { ...transport, token: undefined, timeoutMs: PROBE_TIMEOUT_MS };

  const idAt = (address: string): Promise<string | null> =>
    exchange(probing, address, { method: "GET", path: "/livez", accepted: [200] }).then(
      ({ headers }) => headers.get("concord-node"),
      () => null,
    );

  const refresh = async (from: string): Promise<void> => {
    const request = { method: "GET", path: "/v1/ring/routes", accepted: [200] } as const;
    const routes = parseJsonReply(await nodes.at(from).request({ kind: "read", request })) as RingRoutes;
    const advertised = routes.nodes.map(({ url }) => url).filter((url) => url.startsWith("https:") || !from.startsWith("https:"));
    const addresses = [...new Set([...nodes.addresses, ...advertised])];
    const ids = await Promise.all(addresses.map(idAt));
    const found = routes.nodes.flatMap(({ id }) => (ids.includes(id) ? [[id, nodes.at(addresses[ids.indexOf(id)]!)] as const] : []));
    reached = new Map(found);
    partitions = routes.partitions.map((positions) => positions.map((at) => routes.nodes[at]!.id));
  };

  /** Undefined if the request should take the usual way. */
  const holderOf = (request: NodeRequest): string | undefined => {
    const ids = serversOf(request, partitions);
    const isNearest = ids.some((id) => reached.get(id)?.addresses[0] === nearest);
    return isNearest || !reached.has(ids[0] ?? "") ? undefined : ids[0];
  };

  return {
    ...nodes,
    async request(attempt) {
      const id = holderOf(attempt.request);
      const orUsualWay = (error: unknown): undefined => {
        if (!(error instanceof ClientError)) throw error;
        if (GONE.has(error.code)) reached.delete(id!);
        if (!NODE_SPECIFIC.has(error.code) || (attempt.kind === "write" && error.mayBeStored)) throw error;
        return undefined;
      };
      const direct = id === undefined ? undefined : await reached.get(id)!.request(attempt).catch(orUsualWay);
      const reply = direct ?? (await nodes.request(attempt));
      if (direct === undefined) nearest = reply.node;
      if (reply.headers.get("concord-forwarded") !== null && performance.now() - refreshedMs > refreshAfterMs) {
        refreshedMs = performance.now();
        // Without routes, requests are forwarded.
        refresh(reply.node).catch(() => undefined);
      }
      return reply;
    },
  };
}

/** The ids of the nodes that serve all keys of a request, if they are known. */
function serversOf(request: NodeRequest, partitions: readonly (readonly string[])[]): readonly string[] {
  if (partitions.length === 1) return ON_KEYS.test(request.path) ? partitions[0]! : [];
  const key = partitions.length === 0 ? undefined : keyOf(request);
  return key === undefined ? [] : partitions[partitionOfSlot(slotOf(originalBytes(key)), partitions.length)]!;
}

/** The key that a request is about, as a byte string. */
function keyOf({ method, path }: NodeRequest): string | undefined {
  const encoded = /^\/v1\/kv\/([^?]+)/.exec(path)?.[1];
  // The path of a POST ends with the action, such as /increment.
  const key = method === "POST" ? encoded?.slice(0, encoded.lastIndexOf("/")) : encoded;
  return key?.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}
