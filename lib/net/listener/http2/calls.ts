/** Recognises gRPC calls among HTTP/2 requests, and rejects a call with a gRPC status and message. */
import type { Admit } from "../capacity.ts";
import type { Http2Request, Http2Response } from "./messages.ts";

/** The gRPC status codes that are needed before the gRPC library is loaded. */
export const GRPC_CODES = { deadlineExceeded: 4, tooLarge: 8, unimplemented: 12, unavailable: 14 } as const;

export type GrpcHandler = (incoming: Http2Request, outgoing: Http2Response, admit: Admit) => void;

export function isGrpcCall({ headers }: Http2Request): boolean {
  return /^application\/grpc(?:\+(?:proto|json))?(?:;|$)/.test(headers["content-type"] ?? "");
}

export function rejectGrpcCall(outgoing: Http2Response, code: number, message: string): void {
  if (outgoing.headersSent) return;
  outgoing.setHeader("content-type", "application/grpc");
  outgoing.setHeader("grpc-status", String(code));
  outgoing.setHeader("grpc-message", encodeURI(message));
  // A trailers-only response.
  outgoing.end();
}
