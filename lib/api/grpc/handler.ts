/**
 * The entry point for gRPC calls. It applies the limits on clients, and counts calls for metrics.
 *
 * The services and their library are loaded by the first call, so they add nothing to startup time.
 */
import { GRPC_CODES, rejectGrpcCall, type GrpcHandler } from "../../net/listener/http2/calls.ts";
import type { Http2Request, Http2Response } from "../../net/listener/http2/messages.ts";
import type { Refuse } from "../../net/listener/capacity.ts";
import { TurnQueue } from "../../runtime/turns.ts";
import type { Calls, GrpcDeps } from "./deps.ts";

export interface GrpcEndpoint {
  readonly handle: GrpcHandler;
  /** Finished calls, by method and status code. */
  readonly counts: readonly CallCount[];
}

export interface CallCount {
  readonly method: string;
  readonly code: string;
  count: number;
}

/** Status code names, as used in metric labels. */
const CODES = [
  ...["OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED"],
  ...["RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"],
  "UNAUTHENTICATED",
];

/** Served even during overload. */
const HEALTH_CHECK = "/grpc.health.v1.Health/Check";

/** One poll can deliver a hundred calls from every connection. */
const starts = new TurnQueue({ startsPromises: true });

export function createGrpcEndpoint(deps: GrpcDeps): GrpcEndpoint {
  const counts: CallCount[] = [];
  let calls: Calls | undefined;
  let loading: Promise<Calls> | undefined;
  const load = (): Promise<Calls> =>
    (loading ??= import("./server.ts").then(
      ({ createCalls }) => (calls = createCalls(deps)),
      (error: unknown) => {
        // The next call tries again.
        loading = undefined;
        throw error;
      },
    ));
  const count = (path: string, { stream }: Http2Response): void => {
    const method = calls?.has(path) === true ? path.slice(1) : "other";
    const status = stream.sentTrailers?.["grpc-status"] ?? stream.sentHeaders?.["grpc-status"];
    const code = CODES[Number(status ?? 1)] ?? "UNKNOWN";
    const known = counts.find((one) => one.method === method && one.code === code);
    if (known === undefined) counts.push({ method, code, count: 1 });
    else known.count++;
  };
  const dispatch = (incoming: Http2Request, outgoing: Http2Response, found: Calls): void => {
    const path = pathOf(incoming);
    if (found.has(path)) return found.handle(path, incoming, outgoing);
    rejectGrpcCall(outgoing, GRPC_CODES.unimplemented, `unknown method ${JSON.stringify(path)}; use server reflection to list the methods`);
  };
  const start = (incoming: Http2Request, outgoing: Http2Response, refuse?: Refuse): void => {
    if (outgoing.closed) return;
    if (refuse !== undefined) return rejectGrpcCall(outgoing, GRPC_CODES.unavailable, refuse());
    if ((incoming.headers["grpc-encoding"] ?? "identity") !== "identity") {
      outgoing.setHeader("grpc-accept-encoding", "identity");
      return rejectGrpcCall(outgoing, GRPC_CODES.unimplemented, "compression is not supported: the only encoding is identity");
    }
    if (calls !== undefined) return dispatch(incoming, outgoing, calls);
    load().then(
      (loaded) => dispatch(incoming, outgoing, loaded),
      (error: unknown) => {
        deps.log.write("error", `gRPC cannot be served: ${String(error)}`);
        rejectGrpcCall(outgoing, GRPC_CODES.unavailable, "internal error; see the node's log");
      },
    );
  };
  return {
    counts,
    handle(incoming, outgoing, admit) {
      outgoing.stream.once("close", () => count(pathOf(incoming), outgoing));
      if (pathOf(incoming) === HEALTH_CHECK) return start(incoming, outgoing);
      void Promise.resolve(admit()).then((refuse) => starts.run(() => start(incoming, outgoing, refuse)));
    },
  };
}

function pathOf({ url }: Http2Request): string {
  return url.replace(/\?.*/s, "");
}
