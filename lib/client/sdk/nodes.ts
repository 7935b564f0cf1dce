/**
 * Failover between nodes. A request goes to the node that last responded, and to the next node if that fails. The client later probes the
 * nearer nodes and returns to one that is healthy. Otherwise a rolling restart would leave all clients on one node.
 *
 * A read is retried on every node. A write is retried only if it certainly was not applied: no connection was established, or the node
 * rejected it up front. Otherwise it could be applied twice and overwrite another client's write in between. The exception is a delete with
 * a token, which is idempotent. A write that a node has answered with `unknown-outcome` is never retried.
 */
import { ClientError, type ClientErrorDetails } from "./error.ts";
import { exchange, parseJsonReply, openStream, type NodeRequest, type Reply, type Stream, type Transport } from "./node-request.ts";
import { mayResend } from "./runtime.ts";
import type { NodeState } from "./types.ts";
import { AS_JAVASCRIPT, type ValueCodec } from "./value.ts";

export interface Attempt {
  readonly request: NodeRequest;
  /** A repeatable write is idempotent. */
  readonly kind: "read" | "write" | "repeatable write";
  /** A write that waits for copies may be stored even if the node reports `overloaded` or `stopping`. */
  readonly waitsForCopies?: boolean;
  /** A request to send to the same node first. */
  readonly before?: NodeRequest | undefined;
  /** Returns an error if the response should count as a failure. */
  readonly check?: (reply: Reply) => ClientError | undefined;
}

export interface Nodes {
  readonly addresses: readonly string[];
  /** How the application represents values. */
  readonly codec: ValueCodec;
  readonly closeSignal?: AbortSignal | undefined;
  request(attempt: Attempt): Promise<Reply>;
  open(request: NodeRequest, idleTimeoutMs: number): Promise<Stream>;
  /** Returns a client for this node only, optionally with a shorter timeout. */
  at(address: string, timeoutMsMax?: number): Nodes;
  /** Makes the next request start with this node. */
  prefer(address: string): void;
}

/** Minimum interval between probes of the nearer nodes. Only requests trigger probes. */
const RETURN_AFTER_MS = 10_000;

/** A primary that loses its role closes its connections, and then those in its backlog, where the first retry may be. */
const RECONNECTS_MAX = 2;

/** Failures that may not occur on another node. */
export const NODE_SPECIFIC: ReadonlySet<string> = new Set([
  ...["unreachable", "timeout", "not-a-node", "internal", "damaged", "peer-failed"],
  ...["overloaded", "stopping", "storage-failed", "too-few-copies", "behind", "disk-full", "refused", "unavailable", "cannot-resume"],
  // New access tokens are rolled out one node at a time.
  "no-token",
]);

/** Errors that a node sends before it writes anything. */
const REJECTED_UP_FRONT: ReadonlySet<string> = new Set(["overloaded", "stopping", "no-token"]);

export function createNodes(
  addresses: readonly string[],
  transport: Transport,
  codec = AS_JAVASCRIPT,
  returnAfterMs = RETURN_AFTER_MS,
): Nodes {
  let preferred = 0;
  let movedMs = 0;
  const prefer = (at: number): void => {
    if (at !== preferred) movedMs = performance.now();
    preferred = at;
  };

  const returnToNearest = async (): Promise<void> => {
    const from = preferred;
    movedMs = performance.now();
    for (let at = 0; at < from; at++) {
      if ((await reachableShare(nodes, addresses[at]!)) <= 1 / 2) continue;
      // Another request may have changed the preferred node meanwhile.
      if (preferred === from) prefer(at);
      return;
    }
  };

  /** Tries each node, starting with the preferred one, until one succeeds or an error cannot be retried. */
  const tryEachNode = async <T>(work: (node: string) => Promise<T>, mayRetry: (error: ClientError) => boolean): Promise<T> => {
    if (preferred > 0 && performance.now() - movedMs > returnAfterMs) void returnToNearest();
    const first = preferred;
    const failures: ClientError[] = [];
    for (let i = 0; i < addresses.length; i++) {
      const at = (first + i) % addresses.length;
      try {
        const result = await work(addresses[at]!);
        // Success on the first node must not undo a failover that another request made meanwhile.
        if (i > 0) prefer(at);
        return result;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        // Even if this request is not retried, the next one should start on another node.
        if (NODE_SPECIFIC.has(error.code) && preferred === at) prefer((at + 1) % addresses.length);
        if (!mayRetry(error)) throw error;
        failures.push(error);
      }
    }
    throw failures.length === 1 ? failures[0]! : combineFailures(failures);
  };

  const nodes: Nodes = {
    addresses,
    codec,
    request(attempt) {
      const { request, before, check } = attempt;
      // A repeatable write may be stored by one try, and then be refused up front by the next.
      let mayBeStored = false;
      const noteOutcome = (error: ClientError): ClientError => {
        mayBeStored ||= attempt.kind !== "read" && mayBeApplied(error, attempt);
        return error;
      };
      const once = async (node: string): Promise<Reply> => {
        // If the preliminary request fails, nothing has been stored.
        if (before !== undefined) await exchange(transport, node, before).catch(rethrowAs(asNotApplied));
        const reply = await exchange(transport, node, request).catch(rethrowAs(noteOutcome));
        const failure = check?.(reply);
        if (failure !== undefined) throw failure;
        return reply;
      };
      const withReconnect = async (node: string, left = RECONNECTS_MAX): Promise<Reply> => {
        try {
          return await once(node);
        } catch (error) {
          // The node may have closed a keep-alive connection. With no other node to try, retry the same one.
          const wasDisconnected = error instanceof ClientError && error.code === "unreachable" && error.mayBeStored;
          if (!wasDisconnected || attempt.kind === "write" || addresses.length > 1 || left === 0) throw error;
          return withReconnect(node, left - 1);
        }
      };
      const mayRetry = (error: ClientError): boolean =>
        NODE_SPECIFIC.has(error.code) && (attempt.kind !== "write" || wasNotApplied(error, attempt));
      return tryEachNode(withReconnect, mayRetry).catch(rethrowAs((error) => withOutcome(error, mayBeStored)));
    },
    open: (request, idleTimeoutMs) =>
      tryEachNode(
        (node) => openStream(transport, node, request, idleTimeoutMs),
        (error) => NODE_SPECIFIC.has(error.code),
      ),
    at: (address, timeoutMsMax = Infinity) =>
      createNodes([address], { ...transport, timeoutMs: Math.min(transport.timeoutMs, timeoutMsMax) }, codec),
    prefer(address) {
      prefer(Math.max(0, addresses.indexOf(address)));
    },
  };
  return nodes;
}

class NotAppliedError extends ClientError {}

/** Any error other than a ClientError is the caller's abort reason or comes from its `fetch`, and passes through unchanged. */
function rethrowAs(change: (error: ClientError) => ClientError): (error: unknown) => never {
  return (error) => {
    throw error instanceof ClientError ? change(error) : error;
  };
}

function asNotApplied(error: ClientError): ClientError {
  return new NotAppliedError(error.code, error.message, { ...detailsOf(error), mayBeStored: false });
}

/** If the runtime has resent the request, even a refusal may answer the second copy of a stored write. */
function mayBeApplied(error: ClientError, attempt: Attempt): boolean {
  const isUncertain = NODE_SPECIFIC.has(error.code) || error.code === "unknown-outcome";
  return mayResend(attempt.request.body !== undefined) || error.mayBeStored || (isUncertain && !wasNotApplied(error, attempt));
}

/** Sets `mayBeStored` on the final error. */
export function withOutcome(error: ClientError, mayBeStored: boolean): ClientError {
  return new ClientError(error.code, error.message, { ...detailsOf(error), mayBeStored });
}

export function detailsOf({ status, detail, hint, field, node, token, cause }: ClientError): ClientErrorDetails {
  return { status, detail, hint, field, node, token, cause };
}

function wasNotApplied(error: ClientError, { waitsForCopies = false }: Attempt): boolean {
  if (error.mayBeStored) return false;
  if (error instanceof NotAppliedError || error.code === "unavailable" || error.code === "unreachable") return true;
  return REJECTED_UP_FRONT.has(error.code) && !waitsForCopies;
}

/** Returns the last failure, with all failures as its cause. */
function combineFailures(failures: readonly ClientError[]): ClientError {
  const last = failures[failures.length - 1]!;
  const message = `the request failed on all ${failures.length} nodes; last error: ${last.message}`;
  return new ClientError(last.code, message, { ...detailsOf(last), cause: new AggregateError(failures) });
}

/** Fetches GET /status: the node's state, its peers and its merge policies. */
export async function statusOf(nodes: Pick<Nodes, "request">, signal?: AbortSignal): Promise<NodeState> {
  const reply = await nodes.request({ kind: "read", request: { method: "GET", path: "/status", signal, accepted: [200] } });
  const { name, version, ready, keys, hash, peers = [], attention = [], merge, firstCopy } = parseJsonReply(reply) as NodeState;
  const known = peers.map((peer) => ({ name: peer.name, address: peer.address, status: peer.status, inSync: peer.inSync }));
  return { node: reply.node, name, version, ready, keys, hash, peers: known, attention, merge, ...(firstCopy && { firstCopy }) };
}

/** A healthy node serves its status in about a millisecond. */
const STATUS_TIMEOUT_MS = 3_000;

/**
 * Returns the fraction of its known cluster that a node can reach, counting itself, or 0 if it is unreachable or not ready. Returns
 * `shareIfUnknown` if the node responds without a status, because the token lacks permission.
 */
export async function reachableShare(nodes: Nodes, address: string, signal?: AbortSignal, shareIfUnknown = 1): Promise<number> {
  try {
    const { peers, ready } = await statusOf(nodes.at(address, STATUS_TIMEOUT_MS), signal);
    if (!ready) return 0;
    const contacted = peers.filter(({ status }) => status !== "unknown");
    const reachable = contacted.filter(({ status }) => status !== "dead");
    return (1 + reachable.length) / (1 + contacted.length);
  } catch (error) {
    signal?.throwIfAborted();
    return error instanceof ClientError && (error.code === "unreachable" || error.code === "timeout") ? 0 : shareIfUnknown;
  }
}
