/** Visits (node/visits.ts) over HTTP: a ping whose answer may take its time, or the reply to what such an answer said. */
import { decodeSteps, encodeSteps, inTurns } from "../../core/wire/frame.ts";
import type { Message } from "../../core/wire/message.ts";
import { VISIT, WAIT_MS } from "../../core/wire/transport.ts";
import type { HttpTransport } from "./http.ts";

/** `waits` is said of the ping. What is heard is "failed" when there was no answer, or none that could be read. */
export type HttpVisit = (to: string, message: Message, waits: boolean, heard: (said: Message | undefined | "failed") => void) => void;

/** `address`: that of this node, as in its pings. */
export function createHttpVisit(transport: Pick<HttpTransport, "request">, address: string): HttpVisit {
  const carry = async (to: string, message: Message, waits: boolean): Promise<Message | undefined | "failed"> => {
    const frame = await inTurns(encodeSteps(message), setImmediate);
    const headers = { "content-type": "application/octet-stream", from: address, ...(waits && VISIT) };
    const { status, body } = await transport.request(to, {
      method: "POST",
      path: "/peer",
      frame: { headers, body: frame, waitMs: waits ? WAIT_MS : undefined },
    });
    if (status === 204) return undefined;
    const decoded = status === 200 ? await inTurns(decodeSteps(body), setImmediate) : undefined;
    return decoded?.ok === true ? decoded.message : "failed";
  };
  return (to, message, waits, heard) => void carry(to, message, waits).then(heard, () => heard("failed"));
}
