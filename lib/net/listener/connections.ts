/** The open HTTP/1.1 connections: what each waits for (deadlines.ts), and how it is closed. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server, Socket } from "node:net";
import { EXPIRED } from "../../core/interface/requester.ts";
import { errorFormatOf, HttpError } from "../http/errors.ts";
import { isClientWrite } from "../http/url.ts";
import { TOOK_TOO_LONG, type Deadlines, type Pausable, type Wait, type Watched } from "./deadlines.ts";
import { endWithError } from "./parser-error.ts";

class Connection implements Watched {
  readonly #server: Server;
  readonly #socket: Socket;
  /** Oldest first. A response stays until it has been sent and its request has arrived completely. */
  readonly #responses: ServerResponse[] = [];
  #requests = 0;
  /** The socket's `bytesRead` when the latest request began. */
  #bytesBefore = 0;
  #isPipelining = false;

  constructor(server: Server, socket: Socket) {
    this.#server = server;
    this.#socket = socket;
  }

  /** The response in progress. */
  get response(): (ServerResponse & Pausable) | undefined {
    const responses = this.#responses;
    while (responses[0]?.writableFinished === true && responses[0].req.complete) responses.shift();
    return responses[0];
  }

  add(outgoing: ServerResponse, isShuttingDown: boolean): void {
    const { response } = this;
    this.#responses.push(outgoing);
    this.#requests++;
    this.#bytesBefore = this.#socket.bytesRead;
    // A pipelined response gets the socket after the earlier ones, so none of those may close the connection.
    if (outgoing.socket === null) this.#isPipelining = true;
    if (!isShuttingDown) return;
    if (response !== undefined && this.#isPipelining) response.shouldKeepAlive = true;
    this.closeAfterResponse();
  }

  /** Announces the end to the client. Pipelined requests still get all their responses. */
  closeAfterResponse(): void {
    const { response } = this;
    if (response !== undefined && !this.#isPipelining) response.shouldKeepAlive = false;
  }

  wait(): Wait {
    const { response } = this;
    // Bodies are written in chunks with backpressure (api/http/io/response.ts), so this grows while the client reads.
    const progress = this.#socket.bytesWritten;
    if (response === undefined) return { reason: "request", progress };
    if (response.waitsForEvents === true && this.#socket.writableLength === 0) return { reason: "nothing", progress };
    if (response.headersSent && !response.writableFinished) return { reason: "reader", progress, mayPause: response.mayPause };
    const bytes = this.#socket.bytesRead - this.#bytesBefore;
    return response.req.complete
      ? { reason: "handler", progress, bytes, mayPause: response.mayPause }
      : { reason: "body", progress: this.#requests, bytes };
  }

  expire(reason: Wait["reason"]): void {
    if (reason === "body") timeOut(this.#server, this.#socket);
    else if (reason === "handler" && this.#socket.writable) this.#giveUp(this.response!.req);
    else this.#socket.destroy();
  }

  /** Answers directly on the socket, because the handler may still use the response object later. */
  #giveUp({ method, url = "/" }: IncomingMessage): void {
    if (isClientWrite(method, url)) endWithError(this.#socket, "Gateway Timeout", new HttpError(504, TOOK_TOO_LONG), errorFormatOf(url));
    // Without Retry-After, which would tell a peer that its forwarded write has not run.
    else endWithError(this.#socket, "Service Unavailable", new HttpError(503, TOOK_TOO_LONG));
  }
}

export class Connections {
  readonly open = new Map<Socket, Connection>();
  /** When the latest request began. */
  lastRequestMs = -Infinity;
  #isShuttingDown = false;

  constructor(server: Server, deadlines: Deadlines) {
    server.on("connection", (socket: Socket) => {
      const connection = new Connection(server, socket);
      this.open.set(socket, connection);
      socket.on(EXPIRED, () => (connection.response === undefined ? socket.destroy() : connection.closeAfterResponse()));
      socket.once("close", deadlines.watch(connection)).once("close", () => this.open.delete(socket));
    });
  }

  /** Call for each new request. */
  watch(outgoing: ServerResponse): void {
    this.lastRequestMs = performance.now();
    this.open.get(outgoing.req.socket)?.add(outgoing, this.#isShuttingDown);
  }

  /** From now on each response closes its connection. */
  beginShutdown(): void {
    this.#isShuttingDown = true;
    for (const connection of this.open.values()) connection.closeAfterResponse();
  }
}

/** Reports a request that arrives too slowly, in the same way as Node's own request timeout. */
export function timeOut(server: Server, socket: Socket): void {
  const error = Object.assign(new Error("Request timeout"), { code: "ERR_HTTP_REQUEST_TIMEOUT" });
  if (!server.emit("clientError", error, socket)) socket.destroy(error);
}
