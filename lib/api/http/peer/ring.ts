/** The routes through which the nodes of a partitioned cluster serve each other's clients and operator commands. */
import type { RingReport, RingRoutes } from "../../../core/interface/ring-status.ts";
import { andThen } from "../../../core/routing/keyspace.ts";
import type { Bodies } from "../exchange/body.ts";
import type { Call, Handler } from "../exchange/call.ts";
import { HttpError, httpResponse, json, type HttpResponse } from "../exchange/http-response.ts";

/** Inspects and changes a partitioned cluster. Methods throw or reject with ConcordError. */
export interface RingAdmin {
  report(): Promise<RingReport>;
  /** The hash of all data in the cluster. */
  hash(): Promise<string>;
  setCopies(copies: number): Promise<void>;
  /** Makes the holders serve these partitions with what they have. */
  declareLost(partitions: readonly number[]): Promise<void>;
  /** What this node does for another node's command. */
  readonly forPeers: {
    copies(): object;
    readPart(request: { readonly session: string; readonly partition: number; readonly part: number }): Promise<Uint8Array>;
    declareLost(partitions: readonly number[]): Promise<void>;
  };
}

/** Answers the requests that other nodes forward, and tells clients how to avoid forwarding (lib/server/forwarding). */
export interface RingForwarding {
  nodeId(): string;
  /** Whether the key's partition is on other nodes. */
  forwards(key: string): boolean;
  /** `localAddress` is the address of this machine to which the client has connected. */
  routes(localAddress: string | undefined): Promise<RingRoutes>;
  readonly bytesMax: number;
  /** `hangUp` aborts if the sender's connection closes. Rejects with `malformed`. */
  answer(body: Uint8Array, hangUp: AbortSignal): Promise<Uint8Array>;
}

const BINARY = "application/octet-stream";

export interface RingPeerRoutes {
  readonly forward: Handler;
  readonly copies: Handler;
  readonly backup: Handler;
  readonly lost: Handler;
}

export const NOT_PARTITIONED = "this node is not partitioned: it holds all keys. To partition a cluster, restart its nodes with --copies=3";

export function createRingPeerRoutes(ring: RingAdmin | undefined, forwarded: RingForwarding | undefined, bodies: Bodies): RingPeerRoutes {
  const peers = (): RingAdmin["forPeers"] => {
    if (ring === undefined) throw new HttpError(404, NOT_PARTITIONED);
    return ring.forPeers;
  };
  return {
    async forward({ incoming, outgoing }) {
      if (forwarded === undefined) throw new HttpError(404, NOT_PARTITIONED);
      // A web page cannot send this type to another origin without a preflight.
      if (incoming.headers["content-type"] !== BINARY) throw new HttpError(415, `forwarded requests are sent as ${BINARY}`);
      const hangUp = new AbortController();
      outgoing.once("close", () => void (outgoing.writableEnded || hangUp.abort()));
      return httpResponse(await forwarded.answer(await bodies.bytes(incoming, forwarded.bytesMax), hangUp.signal), {
        "content-type": BINARY,
      });
    },
    copies: () => json(JSON.stringify(peers().copies())),
    async backup({ query }) {
      const [partition, part] = [numberIn(query.get("partition")), numberIn(query.get("part"))];
      const bytes = await peers().readPart({ session: query.get("session") ?? "", partition, part });
      return httpResponse(bytes, { "content-type": BINARY });
    },
    async lost({ query }) {
      await peers().declareLost((query.get("partitions") ?? "").split(",").map(numberIn));
      return json("{}");
    },
  };
}

function numberIn(text = ""): number {
  if (!/^\d{1,9}$/.test(text)) throw new HttpError(400, `${JSON.stringify(text)} is not the number of a partition or a part`);
  return Number(text);
}

/** Adds the headers with which the client library finds holders (lib/client/sdk/holders.ts). */
export function withRingHeaders(ring: RingForwarding, path: string, handle: Handler): Handler {
  const adding = (headersOf: (call: Call) => HttpResponse["headers"] | undefined): Handler => {
    return (call) => {
      const headers = headersOf(call);
      return headers === undefined
        ? handle(call)
        : andThen(handle(call), (result) => ({ ...result, headers: { ...result.headers, ...headers } }));
    };
  };
  if (path === "/livez") return adding(() => ({ "concord-node": ring.nodeId() }));
  return path.startsWith("/v1/kv/") ? adding(({ key }) => (ring.forwards(key) ? { "concord-forwarded": "1" } : undefined)) : handle;
}
