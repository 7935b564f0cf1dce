/**
 * The receiving end of the lasting connections of peers (core/wire/stream.ts). The app decides on the opening request like on any other, so
 * the same rules of access apply.
 *
 * These connections have an HTTP server of their own. With an `upgrade` listener on the main one, Node would no longer serve the clients
 * that merely offer an upgrade to HTTP/2.
 */
import { createServer, STATUS_CODES, type IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { WebSocket } from "ws";
import { THIS_PROCESS } from "../../core/interface/requester.ts";
import { arrivalMsMax } from "../../core/wire/slow-links.ts";
import type { FetchApp, StreamHandler } from "./app.ts";
import { decodeEnvelope, encodeEnvelope, ENVELOPE_BYTES_MAX, STREAM_PATH, STREAM_REQUESTS_MAX } from "../../core/wire/stream.ts";
import { MeteredResponse, type Meter } from "./meter.ts";
import { HttpError } from "../http/errors.ts";
import { endWithError, HEADERS_BYTES_MAX } from "./parser-error.ts";

export interface PeerStreamsOptions {
  readonly app: () => FetchApp;
  readonly meter: Meter;
  /** Time allowed for the opening request. */
  readonly openingMsMax: number;
  /** A connection without a request is closed after this long. */
  readonly idleMs: number;
}

const REQUEST_LINE = `GET ${STREAM_PATH} HTTP/1.1\r\n`;

/** Each may buffer one frame, so together they take at most 64 MB. Further peers use requests. */
const STREAMS_MAX = 256;

/** A reply has about 100 bytes, so a peer that leaves this much unread has stopped reading. */
const UNREAD_BYTES_MAX = 64 * 1024;

/** How often the sender of a slow frame learns that it is arriving. */
const PROGRESS_EVERY_MS = 500;

/** The time allowed for a frame, before the allowance for its size. */
const ARRIVAL_MS = 10_000;

export function isPeerStream(first: Buffer): boolean {
  return first.toString("latin1", 0, REQUEST_LINE.length) === REQUEST_LINE;
}

export class PeerStreams {
  /** The connection is undefined until the opening request has been accepted. */
  readonly #open = new Map<Socket, Connection | undefined>();
  readonly #options: PeerStreamsOptions;
  readonly #server = createServer({ maxHeaderSize: HEADERS_BYTES_MAX });

  constructor(options: PeerStreamsOptions) {
    this.#options = options;
    this.#server.on("request", ({ socket }: IncomingMessage) => refuse(socket, 426, "this is a WebSocket for other nodes"));
    this.#server.on("upgrade", (incoming: IncomingMessage, socket: Socket, head: Buffer) => {
      this.#upgrade(incoming, socket, head).catch(() => socket.destroy());
    });
  }

  get size(): number {
    return this.#open.size;
  }

  /** `first` has been consumed from the socket. */
  take(first: Buffer, socket: Socket): void {
    this.#open.set(socket, undefined);
    const timer = setTimeout(() => this.#open.get(socket) === undefined && socket.destroy(), this.#options.openingMsMax);
    socket.once("close", () => {
      clearTimeout(timer);
      this.#open.delete(socket);
    });
    socket.pause().unshift(first);
    this.#server.emit("connection", socket);
    socket.resume().read();
  }

  /** Closes each connection once it has answered the requests in progress. */
  closeWhenIdle(): void {
    for (const [socket, connection] of this.#open) {
      if (connection === undefined) socket.destroy();
      else connection.closeWhenIdle();
    }
  }

  async #upgrade(incoming: IncomingMessage, socket: Socket, head: Buffer): Promise<void> {
    const { app, meter, idleMs } = this.#options;
    const outgoing = new MeteredResponse(incoming);
    let handler: StreamHandler | undefined;
    const acceptStream = (accepted: StreamHandler): void => {
      handler = accepted;
    };
    const { status } = await app().fetch(new Request(`http://localhost${STREAM_PATH}`), {
      incoming,
      outgoing,
      acceptStream,
      client: THIS_PROCESS,
    });
    meter.count(outgoing.route, status, 0);
    if (handler === undefined) return refuse(socket, status, "the connection is refused; POST /peer gives the reason");
    const { WebSocketServer } = await import("ws");
    if ([...this.#open.values()].filter(Boolean).length >= STREAMS_MAX) return refuse(socket, 503, "too many connections of peers");
    const server = new WebSocketServer({ noServer: true, clientTracking: false, maxPayload: ENVELOPE_BYTES_MAX, autoPong: false });
    server.handleUpgrade(incoming, socket, head, (webSocket) =>
      this.#open.set(socket, new Connection(webSocket, socket, handler!, idleMs)),
    );
  }
}

function refuse(socket: Socket, status: number, message: string): void {
  endWithError(socket, STATUS_CODES[status] ?? "", new HttpError(status, message));
}

class Connection {
  readonly #webSocket: WebSocket;
  readonly #socket: Socket;
  readonly #handler: StreamHandler;
  #requests = 0;
  #isClosing = false;
  /** When the last frame was complete, and the socket's `bytesRead` then. */
  #last: { readonly atMs: number; readonly bytes: number };
  /** The last check at which no frame was arriving. */
  #quietMs = performance.now();
  #checkedBytes: number;

  constructor(webSocket: WebSocket, socket: Socket, handler: StreamHandler, idleMs: number) {
    this.#webSocket = webSocket;
    this.#socket = socket;
    this.#handler = handler;
    this.#last = { atMs: performance.now(), bytes: socket.bytesRead };
    this.#checkedBytes = socket.bytesRead;
    const timer = setInterval(() => this.#check(idleMs), PROGRESS_EVERY_MS);
    socket.once("close", () => clearInterval(timer));
    webSocket.on("error", () => socket.destroy());
    webSocket.on("message", (bytes: Buffer) => {
      this.#answer(bytes).catch(() => socket.destroy());
    });
  }

  closeWhenIdle(): void {
    this.#isClosing = true;
    if (this.#requests === 0) this.#socket.destroySoon();
  }

  async #answer(bytes: Buffer): Promise<void> {
    this.#last = { atMs: performance.now(), bytes: this.#socket.bytesRead };
    if (this.#isClosing || this.#socket.destroyed) return;
    if (++this.#requests > STREAM_REQUESTS_MAX || this.#webSocket.bufferedAmount > UNREAD_BYTES_MAX) {
      this.#socket.destroy();
      return;
    }
    const request = decodeEnvelope(bytes);
    const reply = await this.#handler(request);
    this.#webSocket.send(encodeEnvelope({ ...reply, number: request.number }));
    if (--this.#requests === 0 && this.#isClosing) this.#socket.destroySoon();
  }

  /** Ends an idle or trickling connection, and reports the progress of a frame that is still arriving. */
  #check(idleMs: number): void {
    const nowMs = performance.now();
    const { bytesRead } = this.#socket;
    const arrived = Math.min(bytesRead - this.#last.bytes, ENVELOPE_BYTES_MAX);
    if (arrived === 0) {
      this.#quietMs = nowMs;
      if (nowMs - this.#last.atMs > idleMs) this.#socket.destroy();
    } else if (nowMs - Math.max(this.#quietMs, this.#last.atMs) > arrivalMsMax(ARRIVAL_MS, arrived)) this.#socket.destroy();
    else if (bytesRead > this.#checkedBytes) this.#webSocket.ping();
    this.#checkedBytes = bytesRead;
  }
}
