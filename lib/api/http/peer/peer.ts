/**
 * POST /peer: receives a message from another node as one binary frame, and replies with frames.
 *
 * Unlike client routes it does not wait for the first round of pings, because that round consists of these messages.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { decodeFrame, encodeSteps, FRAME_BYTES_MAX, runDeferred } from "../../../core/wire/frame.ts";
import { EXTRAS_HEADER } from "../../../core/wire/extras.ts";
import { withoutExtras, type Message, type Ping, type RepairRequest } from "../../../core/wire/message.ts";
import { PAGES_FOLLOW, PAGES_WANTED, canStream } from "../../../core/wire/pages.ts";
import { POLL_HEADERS } from "../../../core/wire/transport.ts";
import type { Handler } from "../exchange/context.ts";
import { HttpError, RETRY } from "../exchange/errors.ts";
import { respond, respondWithStream } from "../exchange/response.ts";
import type { Bodies } from "../exchange/body.ts";
import { FrameBudget } from "./frame-budget.ts";
import { pagesOf } from "./pages.ts";

/** The part of a node that receives messages. */
export interface PeerInbox {
  /** The reason why the node has stopped, or undefined while it runs. */
  readonly stopped: Error | undefined;
  readonly backlog: {
    /** The queue is full, so new messages are rejected. */
    readonly isFull: boolean;
  };
  receive(from: string, message: Message, reply: (message: Message | undefined) => void): void;
  /** Reverse polling, for peers that this node cannot reach (lib/cluster/node/reverse-poll.ts). */
  readonly reversePolling?: ReversePollInbox | undefined;
}

export interface ReversePollInbox {
  /** The peer waits for this node's next message to it. Returns a function that cancels the wait. */
  wait(ping: Ping, respond: (message: Message | undefined) => void): () => void;
  /** Accepts the peer's reply to such a message. False if no request matches it. */
  acceptReply(reply: Message): boolean;
}

const FRAME_TYPE = "application/octet-stream";

/** The kinds that a peer may initiate. All others are replies. */
const REQUESTS: ReadonlySet<Message["kind"]> = new Set([
  "ping",
  "push",
  "repair-request",
  "read-request",
  "publish",
  "bundle",
  "heartbeat",
]);

/** Limit on concurrent multi-page responses. Each buffers two pages, even for a stalled peer. Further peers get one page per request. */
const PAGES_OPEN_MAX = 8;

/** A multi-page response. */
interface Pages {
  readonly pages: ReadableStream<Uint8Array>;
}

/** A signature covers the whole response, so a signed one cannot be streamed. */
function wantsPages({ authorization, prefer }: IncomingHttpHeaders): boolean {
  return authorization === undefined && prefer === PAGES_WANTED.prefer;
}

/** Replies carry extras only for peers that understand them. */
function readsExtras({ extras }: Message, headers: IncomingHttpHeaders): boolean {
  return extras !== undefined || headers[EXTRAS_HEADER] !== undefined;
}

function adaptExtras<M extends Message>(supportsExtras: boolean, reply: M): M {
  return supportsExtras ? { ...reply, extras: reply.extras ?? {} } : withoutExtras(reply);
}

export function createPeerRoute(inbox: PeerInbox, bodies: Bodies): Handler {
  const budget = new FrameBudget();
  let pagesOpen = 0;

  /** Throws HttpError. */
  const checkCapacity = (): void => {
    if (inbox.stopped !== undefined) throw new HttpError(503, inbox.stopped.message);
    if (inbox.backlog.isFull) throw new HttpError(503, "too many messages are queued; try again", { headers: RETRY });
  };

  /** Rejects with HttpError. */
  const deliver = async (from: string, message: Message, frameBytes: number): Promise<Message | undefined> => {
    checkCapacity();
    return budget.hold(message, frameBytes, () => new Promise((resolve) => inbox.receive(from, message, resolve)));
  };

  /** Handles a reverse poll, or the reply that a polling peer delivers. Returns null for any other message. Throws HttpError. */
  const handleReversePoll = (
    message: Message,
    { headers }: IncomingMessage,
    outgoing: ServerResponse,
  ): Promise<Message | undefined> | null => {
    const { reversePolling } = inbox;
    if (reversePolling === undefined) return null;
    if (message.kind === "ping" && headers.prefer === POLL_HEADERS.prefer) {
      checkCapacity();
      return new Promise((resolve) => {
        const onMessage = (result: Message | undefined): void => {
          // The latency metric should not include the wait for a message.
          Object.assign(outgoing, { startedMs: performance.now() });
          resolve(result);
        };
        outgoing.once("close", reversePolling.wait(message, onMessage));
      });
    }
    if (REQUESTS.has(message.kind)) return null;
    checkCapacity();
    return reversePolling.acceptReply(message) ? Promise.resolve(undefined) : null;
  };

  /** Decodes and processes the frame within the memory budget. Throws HttpError. */
  const handleFrame = async (
    incoming: IncomingMessage,
    frame: Uint8Array,
    outgoing: ServerResponse,
  ): Promise<Message | Pages | undefined> => {
    const { headers } = incoming;
    const release = budget.enter(frame);
    try {
      const decoded = decodeFrame(frame);
      if (!decoded.ok) throw new HttpError(400, decoded.problem);
      const { message } = decoded;
      const polled = handleReversePoll(message, incoming, outgoing);
      if (polled !== null) return await polled;
      if (!REQUESTS.has(message.kind)) throw new HttpError(400, `unexpected ${message.kind}: it matches no request`);
      const from = message.kind === "ping" ? message.address : (headers.from ?? "");
      const supportsExtras = readsExtras(message, headers);
      const rawReply = await deliver(from, message, frame.length);
      const reply = rawReply && adaptExtras(supportsExtras, rawReply);
      if (message.kind !== "repair-request" || reply?.kind !== "repair-answer" || !wantsPages(headers)) return reply;
      if (!canStream(message, reply) || pagesOpen >= PAGES_OPEN_MAX) return reply;
      pagesOpen++;
      const fetchPage = async (next: RepairRequest): Promise<Message | undefined> => {
        const result = await deliver(from, next, 0);
        return result && adaptExtras(supportsExtras, result);
      };
      return { pages: pagesOf(message, reply, fetchPage, () => void pagesOpen--) };
    } finally {
      release();
    }
  };

  return async (c) => {
    const { incoming, outgoing } = c.env;
    // A web page cannot send this type to another origin without a preflight.
    if (incoming.headers["content-type"] !== FRAME_TYPE) throw new HttpError(415, `frames are sent as ${FRAME_TYPE}`);
    const result = await handleFrame(incoming, await bodies.frame(c, FRAME_BYTES_MAX), outgoing);
    // Nodes ping each other constantly, so unneeded headers are left out.
    outgoing.sendDate = false;
    outgoing.removeHeader("connection");
    if (result === undefined) return c.body(null, 204);
    if ("pages" in result) return respondWithStream(c, result.pages, { ...PAGES_FOLLOW, "content-type": FRAME_TYPE });
    outgoing.omitsContentType = true;
    return respond(c, await runDeferred(encodeSteps(result), setImmediate));
  };
}
