/**
 * Reverse polls (lib/cluster/node/reverse-poll.ts) over HTTP. A request is either a long-polling ping or the reply to a message that a poll
 * returned.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { runDeferred } from "../../core/steps.ts";
import { decodeSteps, encodeSteps } from "../../core/wire/frame.ts";
import type { Message } from "../../core/wire/message.ts";
import { POLL_HEADERS, REPLY_HEADER, WAIT_MS } from "../../core/wire/transport.ts";
import type { HttpTransport } from "./http.ts";
import { UPLOAD_BYTES_MIN } from "./idle-timeout.ts";

/** `waits` marks a long poll. The result is "failed" if there was no readable response. */
export type HttpReversePoll = (
  to: string,
  message: Message,
  waits: boolean,
  onResult: (result: Message | undefined | "failed") => void,
  onMoving?: () => void,
) => void;

/** After this time an upload no longer holds back a repeat of its page, because its connection may be dead. */
const REPEAT_AFTER_MS = 120_000;

/** `address` is this node's address, as in its pings. */
export function createHttpReversePoll(
  transport: Pick<HttpTransport, "request">,
  address: string,
  repeatAfterMs = REPEAT_AFTER_MS,
): HttpReversePoll {
  const send = async (to: string, message: Message, waits: boolean, onMoving?: () => void): Promise<Message | undefined | "failed"> => {
    const frame = await runDeferred(encodeSteps(message), setImmediate);
    const replyTo = frame.length < UPLOAD_BYTES_MIN ? {} : { [REPLY_HEADER]: String(message.exchange) };
    const headers = { "content-type": "application/octet-stream", from: address, ...(waits ? POLL_HEADERS : replyTo) };
    const { status, body } = await transport.request(to, {
      method: "POST",
      path: "/peer",
      frame: { headers, body: frame, waitMs: waits ? (message.extras?.holdMs ?? WAIT_MS) : undefined },
      onMoving: (received) => received && onMoving?.(),
    });
    if (status === 204) return undefined;
    const decoded = status === 200 ? await runDeferred(decodeSteps(body), setImmediate) : undefined;
    return decoded?.ok === true ? decoded.message : "failed";
  };
  // A peer that cannot see an upload move asks for the same page again. The copies would share the link, so only the latest waits its turn.
  const repeats = new Map<string, (() => void) | undefined>();
  const poll: HttpReversePoll = (to, message, waits, onResult, onMoving) => {
    const page = message.kind === "repair-answer" && message.entries.length > 0 ? `${to} ${message.entries[0]!.key}` : undefined;
    if (page !== undefined && repeats.has(page)) {
      repeats.set(page, () => poll(to, message, waits, onResult, onMoving));
      return;
    }
    const sent = send(to, message, waits, onMoving).then(onResult, () => onResult("failed"));
    if (page === undefined) return;
    repeats.set(page, undefined);
    void Promise.race([sent, sleep(repeatAfterMs, undefined, { ref: false })]).then(() => {
      const repeat = repeats.get(page);
      repeats.delete(page);
      repeat?.();
    });
  };
  return poll;
}
