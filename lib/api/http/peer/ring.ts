/** The routes through which the nodes of a partitioned cluster serve each other's clients and operator commands. */
import type { RingReport, RingRoutes } from "../../../core/interface/ring-status.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Requester } from "../../../core/interface/requester.ts";
import { keyOf, namedHandlers, type HttpContext, type Middleware } from "../io/context.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { endWithInput, json, respond } from "../io/response.ts";
import type { Bodies } from "../io/body.ts";

/** Inspects and changes a partitioned cluster. Methods throw or reject with ConcordError. */
export interface RingAdmin {
  report(): Promise<RingReport>;
  setCopies(copies: number): Promise<void>;
  /** Makes the holders serve these partitions with what they have. */
  declareLost(partitions: readonly number[]): Promise<void>;
  /** What this node does for another node's command. */
  readonly forPeers: {
    copies(): object;
    space(): Promise<object>;
    readPart(request: { readonly session: string; readonly partition: number; readonly part: number }): Promise<Uint8Array>;
    declareLost(partitions: readonly number[]): Promise<void>;
  };
}

/** Answers the requests that other nodes forward, and tells clients how to avoid forwarding (lib/server/forwarding). */
export interface RingForwarding {
  nodeId(): string;
  /** Whether another node answers for the key. */
  forwards(key: string): boolean;
  /** Whether all keys are on one other node, as they are for a follower. */
  forwardsAll(): boolean;
  /** `localAddress` is the address of this machine to which the client has connected. */
  routes(localAddress: string | undefined): Promise<RingRoutes>;
  readonly bytesMax: number;
  /** `hangUp` aborts if the sender's connection closes. Rejects with `malformed`. */
  answer(body: Uint8Array, sender: Requester): Promise<Uint8Array>;
}

/** What the routes about partitions call. Every node has these routes, so that an unpartitioned one can explain its refusal. */
export interface RingApi {
  readonly forClients: RingServices;
  readonly forPeers: RingServices;
  /** Middleware that adds headers to the responses of a route. */
  headersOf(path: string): Middleware | undefined;
  /** On a ring and with a primary, other nodes answer for this one. */
  readonly forwardsKeys: boolean;
}

/** Each throws if the node lacks it. A cluster with a primary has only the forwarding. */
interface RingServices {
  admin(): RingAdmin;
  forwarding(): RingForwarding;
}

export const NOT_PARTITIONED = "this node is not partitioned: it holds all keys. To partition a cluster, restart its nodes with --copies=3";

export function ringApiOf(admin: RingAdmin | undefined, forwarding: RingForwarding | undefined): RingApi {
  const servicesOr = (refusal: () => Error): RingServices => {
    const refuse = (): never => {
      throw refusal();
    };
    return { admin: () => admin ?? refuse(), forwarding: () => forwarding ?? refuse() };
  };
  return {
    forClients: servicesOr(() => new ConcordError("invalid", NOT_PARTITIONED)),
    forPeers: servicesOr(() => new HttpError(404, NOT_PARTITIONED)),
    headersOf: (path) => forwarding && ringHeaders(forwarding, path),
    forwardsKeys: forwarding !== undefined,
  };
}

const BINARY = "application/octet-stream";

export function createRingPeerRoutes(ring: RingApi, bodies: Bodies) {
  const peers = (): RingAdmin["forPeers"] => ring.forPeers.admin().forPeers;
  return namedHandlers({
    async forward(c) {
      const { incoming, outgoing } = c.env;
      const forwarding = ring.forPeers.forwarding();
      // A web page cannot send this type to another origin without a preflight.
      if (incoming.headers["content-type"] !== BINARY) throw new HttpError(415, `forwarded requests are sent as ${BINARY}`);
      endWithInput(incoming, outgoing);
      // The sender decides how long it waits, and closes the connection then. An earlier end would leave a slow write's outcome unknown.
      outgoing.mayPause = true;
      const hangUp = new AbortController();
      outgoing.once("close", () => {
        if (!outgoing.writableEnded) hangUp.abort();
      });
      const answer = await forwarding.answer(await bodies.bytes(c, forwarding.bytesMax), { ...c.env.client, signal: hangUp.signal });
      return respond(c, answer, 200, { "content-type": BINARY });
    },
    copies: (c) => json(c, peers().copies()),
    space: async (c) => json(c, await peers().space()),
    async backup(c) {
      const query = c.get("query");
      const partition = numberIn(query.get("partition"));
      const part = numberIn(query.get("part"));
      const bytes = await peers().readPart({ session: query.get("session") ?? "", partition, part });
      return respond(c, bytes, 200, { "content-type": BINARY });
    },
    async lost(c) {
      await peers().declareLost((c.get("query").get("partitions") ?? "").split(",").map(numberIn));
      return json(c, "{}");
    },
  });
}

function numberIn(text = ""): number {
  if (!/^\d{1,9}$/.test(text)) throw new HttpError(400, `${JSON.stringify(text)} is not the number of a partition or a part`);
  return Number(text);
}

const ON_MANY_KEYS = new Set(["/v1/kv", "/v1/read", "/v1/batch", "/v1/count"]);

/** Adds the headers with which the client library finds holders (lib/client/sdk/holders.ts). */
function ringHeaders(ring: RingForwarding, path: string): Middleware | undefined {
  if (path === "/livez") return addHeader("concord-node", () => ring.nodeId());
  if (ON_MANY_KEYS.has(path)) return addHeader("concord-forwarded", () => (ring.forwardsAll() ? "1" : undefined));
  if (!path.startsWith("/v1/kv/")) return undefined;
  return addHeader("concord-forwarded", (c) => (ring.forwards(keyOf(c)) ? "1" : undefined));
}

function addHeader(name: string, valueOf: (c: HttpContext) => string | undefined): Middleware {
  return async (c, next) => {
    await next();
    const value = c.error === undefined ? valueOf(c) : undefined;
    if (value !== undefined) c.res.headers.set(name, value);
  };
}
