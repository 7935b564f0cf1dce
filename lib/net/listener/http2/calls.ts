/** Calls of gRPC among the requests of HTTP/2, and how one is refused: with a status of its own in the headers, and a sentence. */
import type { Http2Request, Http2Response } from "./messages.ts";

/** Of gRPC's own numbers those that are needed without its library. */
export const CALL_CODES = { deadlineExceeded: 4, tooLarge: 8, unimplemented: 12, unavailable: 14 } as const;

/** Takes a call. `isTooMuch`: there are too many clients, or requests. */
export type TakeCall = (incoming: Http2Request, outgoing: Http2Response, isTooMuch: boolean) => void;

export function isCall({ headers }: Http2Request): boolean {
  return /^application\/grpc(?:\+(?:proto|json))?(?:;|$)/.test(headers["content-type"] ?? "");
}

export function refuseCall(outgoing: Http2Response, code: number, problem: string): void {
  if (outgoing.headersSent) return;
  outgoing.setHeader("content-type", "application/grpc");
  outgoing.setHeader("grpc-status", String(code));
  outgoing.setHeader("grpc-message", encodeURI(problem));
  // With nothing behind them, the headers say that this is all.
  outgoing.end();
}
