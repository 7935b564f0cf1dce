/** Routes gRPC calls to the services with connect-node, and applies authorisation, limits and error mapping. */
import type { DescService } from "@bufbuild/protobuf";
import { Code, ConnectError, createConnectRouter, createContextValues, type Interceptor, type ServiceImpl } from "@connectrpc/connect";
import type { UniversalServerResponse } from "@connectrpc/connect/protocol";
import { universalRequestFromNodeRequest, universalResponseToNodeResponse } from "@connectrpc/connect-node";
import type { IncomingMessage } from "node:http";
import type { Http2Request, Http2Response } from "../../net/listener/http2/messages.ts";
import { CHUNK_BYTES } from "../http/io/response.ts";
import { ConcordError, type ErrorCode } from "../../core/errors.ts";
import { UNREAD_BYTES_MAX } from "../../core/interface/reply-budget.ts";
import { createClusterNode } from "./cluster-node.ts";
import { CALLER, type Caller } from "./caller.ts";
import type { Calls, GrpcDeps } from "./deps.ts";
import { ClusterNode } from "./generated/clusterpb_pb.ts";
import { ClusterNode as GokvNode } from "./generated/gokv/clusterpb_pb.ts";
import { Health } from "./generated/health_pb.ts";
import { KvStore } from "./generated/kvstore_pb.ts";
import { ServerReflection as ServerReflectionAlpha } from "./generated/reflection-v1alpha_pb.ts";
import { ServerReflection } from "./generated/reflection_pb.ts";
import { clientBodies, TOO_MANY_BODIES } from "../../runtime/body-budget.ts";
import { createGokvNode } from "./gokv-node.ts";
import { createHealth } from "./health.ts";
import { createKvStore } from "./kv-store.ts";
import { createReflection } from "./reflection.ts";

/** Allowance for the key and the other fields of a message, in addition to the value. */
const OVERHEAD_BYTES = 64 * 1024;

/** The default message limit of gRPC clients. */
const MESSAGE_BYTES_MIN = 4 * 1024 * 1024;

/** Smaller responses are bounded well enough by the number of calls. */
const COUNTED_BYTES_MIN = 16 * 1024;

/** Streaming calls get a quarter of the request limit, so that they cannot lock out other clients. */
const STREAMS_MAX = 200;

/** They hold no data, so they need no token and answer before the node is ready. grpcurl uses reflection to call the health check. */
const OPEN_SERVICES: readonly DescService[] = [Health, ServerReflection, ServerReflectionAlpha];
const OPEN_LIMITS = { readMaxBytes: 64 * 1024 };

/** Node fires a timer of more than 2^31 ms (24.8 days) at once. */
const DEADLINE_HOURS_MAX = 24 * 24;

/** The finer units cannot reach that limit with the eight digits that the header allows. */
const UNITS_PER_HOUR: Readonly<Record<string, number>> = { H: 1, M: 60, S: 3_600 };

export function createCalls(deps: GrpcDeps): Calls {
  const { valueBytesMax, meter, gate } = deps;
  const unread = { bytes: 0 };
  let streams = 0;
  const router = createConnectRouter({
    connect: false,
    grpcWeb: false,
    // A limit on compressed bytes would not bound the decompressed size.
    acceptCompression: [],
    readMaxBytes: Math.max(MESSAGE_BYTES_MIN, valueBytesMax + OVERHEAD_BYTES),
    interceptors: [mapErrors(deps)],
  });
  router.service(KvStore, createKvStore(deps));
  const isGokv = deps.clusterpb === "gokv";
  if (isGokv) router.service(GokvNode, createGokvNode(deps));
  else router.service(ClusterNode, createClusterNode(deps));
  router.service(Health, createHealth(deps), OPEN_LIMITS);
  const serverReflectionInfo = createReflection([KvStore, isGokv ? GokvNode : ClusterNode, ...OPEN_SERVICES]);
  router.service(ServerReflection, { serverReflectionInfo }, OPEN_LIMITS);
  // v1alpha has the same messages under other names.
  router.service(ServerReflectionAlpha, { serverReflectionInfo } as unknown as ServiceImpl<typeof ServerReflectionAlpha>, OPEN_LIMITS);
  const handlers = new Map(
    router.handlers.map((handler) => [handler.requestPath, { handler, route: meter.route("POST", handler.requestPath) }]),
  );

  return {
    has: (path) => handlers.has(path),
    handle(path, incoming, outgoing) {
      const { handler, route } = handlers.get(path)!;
      const isStreaming = handler.method.methodKind !== "unary";
      Object.assign(outgoing, { route });
      outgoing.isStreamingCall = isStreaming;
      if (isStreaming) {
        streams++;
        outgoing.stream.once("close", () => streams--);
      }
      const caller = callerOf(deps, unread, incoming, outgoing);
      const request = universalRequestFromNodeRequest(incoming, outgoing, undefined, createContextValues().set(CALLER, caller));
      clampDeadline(request.header);
      const body = isStreaming ? request.body : counted(request.body as AsyncIterable<Uint8Array>);
      const begin = async (): Promise<void> => {
        const isOpen = OPEN_SERVICES.includes(handler.service);
        const problem = isStreaming && streams > STREAMS_MAX ? TOO_MANY_STREAMS : isOpen ? undefined : readAccessError(caller);
        if (problem === undefined && !isOpen && !gate.isOpen) await gate.opened;
        const response = await handler({ ...request, body: problem === undefined ? body : failing(problem) });
        await universalResponseToNodeResponse({ ...response, body: withReadableMessage(response) }, outgoing);
      };
      // This only fails if the client has disconnected.
      begin().catch(() => outgoing.stream.close());
    },
  };
}

function clampDeadline(headers: Headers): void {
  const [, count, unit] = /^(\d{1,8})([HMS])$/.exec(headers.get("grpc-timeout") ?? "") ?? [];
  if (unit !== undefined && Number(count) > DEADLINE_HOURS_MAX * UNITS_PER_HOUR[unit]!)
    headers.set("grpc-timeout", `${DEADLINE_HOURS_MAX}H`);
}

function callerOf({ access }: GrpcDeps, unread: { bytes: number }, incoming: Http2Request, outgoing: Http2Response): Caller {
  let own = 0;
  const hold = (bytes: number): void => {
    unread.bytes += bytes - own;
    own = bytes;
  };
  outgoing.stream.once("close", () => hold(0));
  return {
    authorize(effect) {
      if (incoming.headers.origin !== undefined) throw new ConnectError("calls from web pages are not allowed", Code.PermissionDenied);
      const why = access?.denialFor(incoming as unknown as IncomingMessage, effect);
      if (why !== undefined) throw new ConnectError(why.problem, why.status === 401 ? Code.Unauthenticated : Code.PermissionDenied);
    },
    hasSent: () => hold(0),
    client: outgoing.client,
    willSend(bytes, effect) {
      if (bytes < COUNTED_BYTES_MIN || outgoing.stream.closed) return;
      // A write has already happened, so its reply gets more room, and a status that clients do not retry.
      if (effect === "write" && unread.bytes + bytes > 2 * UNREAD_BYTES_MAX)
        throw new ConnectError("the command has run, but too many large responses are being read to send its reply", Code.Unknown);
      if (effect === "read" && unread.bytes + bytes > UNREAD_BYTES_MAX)
        throw new ConnectError("too many large responses are being read; try again", Code.Unavailable);
      hold(bytes);
    },
  };
}

/** The library encodes a colon as "%3A", which some clients do not decode. */
async function* withReadableMessage({ body, trailer }: UniversalServerResponse): AsyncIterable<Uint8Array> {
  // In chunks, so that the listener can tell a slow reader from a stalled one.
  for await (const bytes of body ?? []) for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
  const message = trailer?.get("grpc-message");
  if (typeof message === "string") trailer?.set("grpc-message", encodeURI(decodeURIComponent(message)));
}

async function* counted(body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const reservation = clientBodies.reserve();
  let bytes = 0;
  try {
    for await (const chunk of body) {
      bytes += chunk.length;
      if (!reservation.growTo(bytes)) throw new ConnectError(TOO_MANY_BODIES, Code.Unavailable);
      yield chunk;
    }
  } finally {
    reservation.release();
  }
}

const TOO_MANY_STREAMS = new ConnectError(`${STREAMS_MAX} streaming calls are already open; try again`, Code.Unavailable);

/** Checked before any of the request body is read. */
function readAccessError(caller: Caller): unknown {
  try {
    caller.authorize("read");
    return undefined;
  } catch (error) {
    return error;
  }
}

async function* failing(error: unknown): AsyncIterable<Uint8Array> {
  await Promise.resolve();
  throw error;
}

const CODES: { readonly [code in ErrorCode]?: Code } = {
  invalid: Code.InvalidArgument,
  malformed: Code.InvalidArgument,
  "too-large": Code.InvalidArgument,
  "condition-failed": Code.FailedPrecondition,
  "not-allowed": Code.PermissionDenied,
  "disk-full": Code.ResourceExhausted,
  "cross-slot": Code.InvalidArgument,
  // Not Unavailable, which clients retry.
  "unknown-outcome": Code.Unknown,
};

/** Maps store errors to gRPC statuses, and logs unexpected errors. */
function mapErrors({ log }: GrpcDeps): Interceptor {
  const toConnectError = (error: unknown): ConnectError => {
    if (error instanceof ConnectError) return error;
    if (error instanceof ConcordError) return new ConnectError(error.message, CODES[error.code] ?? Code.Unavailable);
    log.write("error", `a gRPC call failed unexpectedly: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
    return new ConnectError("internal error; see the node's log", Code.Internal);
  };
  return (next) => async (request) => {
    try {
      return await next(request);
    } catch (error) {
      throw toConnectError(error);
    }
  };
}
