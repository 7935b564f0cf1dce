/**
 * Calls of gRPC on their way in: whoever may not ask, or asks too much, is refused here. What carries them out, with its library, is loaded by the first call, so that a node
 * that nobody calls starts as soon as it did.
 */
import { CALL_CODES, refuseCall, type TakeCall } from "../../net/listener/http2/calls.ts";
import type { Http2Request, Http2Response } from "../../net/listener/http2/messages.ts";
import type { Calls, GrpcDeps } from "./deps.ts";

export interface GrpcDoor {
  readonly take: TakeCall;
  /** Calls that are over, by method and code. */
  readonly counts: readonly CallCount[];
}

export interface CallCount {
  readonly method: string;
  readonly code: string;
  count: number;
}

/** Names of codes as metrics have them. */
const CODES = [
  ...["OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED"],
  ...["RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"],
  "UNAUTHENTICATED",
];

/** It is answered however many others wait. */
const HEALTH_CHECK = "/grpc.health.v1.Health/Check";

export function createGrpcDoor(deps: GrpcDeps): GrpcDoor {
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
  const begin = (incoming: Http2Request, outgoing: Http2Response, found: Calls): void => {
    const path = pathOf(incoming);
    if (found.has(path)) return found.answer(path, incoming, outgoing);
    refuseCall(outgoing, CALL_CODES.unimplemented, `there is no method ${JSON.stringify(path)} here; server reflection lists them`);
  };
  return {
    counts,
    take(incoming, outgoing, isTooMuch) {
      outgoing.stream.once("close", () => count(pathOf(incoming), outgoing));
      if (isTooMuch && pathOf(incoming) !== HEALTH_CHECK)
        return refuseCall(outgoing, CALL_CODES.unavailable, "too many requests; try again");
      if ((incoming.headers["grpc-encoding"] ?? "identity") !== "identity") {
        outgoing.setHeader("grpc-accept-encoding", "identity");
        return refuseCall(outgoing, CALL_CODES.unimplemented, "compression is not supported: the only encoding is identity");
      }
      if (calls !== undefined) return begin(incoming, outgoing, calls);
      load().then(
        (loaded) => begin(incoming, outgoing, loaded),
        (error: unknown) => {
          deps.log.write("error", `gRPC cannot be served: ${String(error)}`);
          refuseCall(outgoing, CALL_CODES.unavailable, "an internal error; the node's log says more");
        },
      );
    },
  };
}

function pathOf({ url }: Http2Request): string {
  return url.replace(/\?.*/s, "");
}
