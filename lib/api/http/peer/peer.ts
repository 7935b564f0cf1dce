/**
 * POST /peer: takes messages of other nodes, each as one binary frame, and answers with frames.
 *
 * It does not wait for the first round with the peers, as clients' routes do, because that round consists of these messages.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { decodeFrame, encodeSteps, FRAME_BYTES_MAX, inTurns } from "../../../core/wire/frame.ts";
import { EXTRAS_HEADER } from "../../../core/wire/extras.ts";
import { withoutExtras, type Message, type Ping, type RepairRequest } from "../../../core/wire/message.ts";
import { PAGES_FOLLOW, PAGES_WANTED, mayGoOn } from "../../../core/wire/pages.ts";
import { VISIT } from "../../../core/wire/transport.ts";
import { answer, HttpError, RETRY } from "../exchange/answer.ts";
import type { Bodies } from "../exchange/body.ts";
import type { Handler } from "../exchange/call.ts";
import { FrameBudget } from "./frame-budget.ts";
import { pagesOf } from "./pages.ts";

/** Where messages go: a node. */
export interface PeerInbox {
  /** Why it takes nothing more; undefined while it does. */
  readonly stopped: Error | undefined;
  readonly backlog: {
    /** So much waits that it takes nothing now. */
    readonly isFull: boolean;
  };
  receive(from: string, message: Message, reply: (message: Message | undefined) => void): void;
  /** For peers that this node cannot reach (node/visits.ts). */
  readonly visits?: VisitDesk | undefined;
}

export interface VisitDesk {
  /** The peer waits for what this node has to say to it. Returns what to call when it waits no longer. */
  wait(ping: Ping, answer: (message: Message | undefined) => void): () => void;
  /** A reply to that. False when it was not asked for. */
  take(reply: Message): boolean;
}

const FRAME_TYPE = "application/octet-stream";

/** What a peer may begin with. The others are replies, which only travel as answers to requests of ours. */
const REQUESTS: ReadonlySet<Message["kind"]> = new Set(["ping", "push", "repair-request", "read-request", "publish"]);

/** Answers that go on at once: each holds two pages, also for a peer that has stopped reading. Whoever comes beside them asks page by page. */
const PAGES_OPEN_MAX = 8;

/** An answer of several pages. */
interface Pages {
  readonly pages: ReadableStream<Uint8Array>;
}

/** What is signed is signed as a whole, and would have to be held until the end. */
function wantsPages({ authorization, prefer }: IncomingHttpHeaders): boolean {
  return authorization === undefined && prefer === PAGES_WANTED.prefer;
}

/** Answers have extras only for those that read them (core/extras.ts). */
function readsExtras({ extras }: Message, headers: IncomingHttpHeaders): boolean {
  return extras !== undefined || headers[EXTRAS_HEADER] !== undefined;
}

function asReadBy<M extends Message>(isReader: boolean, reply: M): M {
  return isReader ? { ...reply, extras: reply.extras ?? {} } : withoutExtras(reply);
}

export function createPeerRoute(inbox: PeerInbox, bodies: Bodies): Handler {
  const budget = new FrameBudget();
  let pagesOpen = 0;

  /** Throws HttpError. */
  const checkRoom = (): void => {
    if (inbox.stopped !== undefined) throw new HttpError(503, inbox.stopped.message);
    if (inbox.backlog.isFull) throw new HttpError(503, "too many messages wait; try again", RETRY);
  };

  /** Rejects with HttpError. */
  const ask = async (from: string, message: Message, frameBytes: number): Promise<Message | undefined> => {
    checkRoom();
    return budget.hold(message, frameBytes, () => new Promise((resolve) => inbox.receive(from, message, resolve)));
  };

  /** A peer that this node cannot reach waits for what there is to say, or brings the reply to it. Throws HttpError; null for any other message. */
  const answerVisit = (message: Message, { headers }: IncomingMessage, outgoing: ServerResponse): Promise<Message | undefined> | null => {
    const { visits } = inbox;
    if (visits === undefined) return null;
    if (message.kind === "ping" && headers.prefer === VISIT.prefer) {
      checkRoom();
      return new Promise((resolve) => {
        const tell = (said: Message | undefined): void => {
          // How long the answer takes is counted (meter.ts), and not how long there was nothing to say.
          Object.assign(outgoing, { startedMs: performance.now() });
          resolve(said);
        };
        outgoing.once("close", visits.wait(message, tell));
      });
    }
    if (REQUESTS.has(message.kind)) return null;
    checkRoom();
    return visits.take(message) ? Promise.resolve(undefined) : null;
  };

  /** The frame is decoded, and what it holds is kept, only while there is room for it. Throws HttpError. */
  const answerTo = async (incoming: IncomingMessage, frame: Uint8Array, outgoing: ServerResponse): Promise<Message | Pages | undefined> => {
    const { headers } = incoming;
    const leave = budget.enter(frame);
    try {
      const decoded = decodeFrame(frame);
      if (!decoded.ok) throw new HttpError(400, decoded.problem);
      const { message } = decoded;
      const visited = answerVisit(message, incoming, outgoing);
      if (visited !== null) return await visited;
      if (!REQUESTS.has(message.kind)) throw new HttpError(400, `a ${message.kind} that nobody asked for`);
      const from = message.kind === "ping" ? message.address : (headers.from ?? "");
      const isReader = readsExtras(message, headers);
      const answered = await ask(from, message, frame.length);
      const reply = answered && asReadBy(isReader, answered);
      if (message.kind !== "repair-request" || reply?.kind !== "repair-answer" || !wantsPages(headers)) return reply;
      if (!mayGoOn(message, reply) || pagesOpen >= PAGES_OPEN_MAX) return reply;
      pagesOpen++;
      const askOn = async (next: RepairRequest): Promise<Message | undefined> => {
        const said = await ask(from, next, 0);
        return said && asReadBy(isReader, said);
      };
      return { pages: pagesOf(message, reply, askOn, () => void pagesOpen--) }; // prettier-ignore
    } finally {
      leave();
    }
  };

  return async ({ incoming, outgoing }) => {
    // No page in a browser may send this type to another site without asking first.
    if (incoming.headers["content-type"] !== FRAME_TYPE) throw new HttpError(415, `frames are sent as ${FRAME_TYPE}`);
    const said = await answerTo(incoming, await bodies.frame(incoming, FRAME_BYTES_MAX), outgoing);
    // Nodes ping each other day and night: what no frame needs is not sent with each.
    outgoing.sendDate = false;
    outgoing.removeHeader("connection");
    if (said === undefined) return answer(undefined, {}, 204);
    if ("pages" in said) return answer(said.pages, { ...PAGES_FOLLOW, "content-type": FRAME_TYPE });
    outgoing.omitsContentType = true;
    return answer(await inTurns(encodeSteps(said), setImmediate));
  };
}
