/** Redis clients and watchers that are cheap enough for one process to run thousands. */
import { once } from "node:events";
import { request, type IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { connect as connectTls, createSecureContext, type SecureContext } from "node:tls";
import { command } from "../cluster/clients.ts";

export interface Address {
  readonly port: number;
  /** The CA's certificate, if the server has TLS. */
  readonly ca: string | undefined;
}

/** The server has reached its limit of clients. */
export class RefusedError extends Error {}

const REFUSAL = /max number of clients|max-clients|open.file|limit of [\d,]+ watch/;
const PUT_EVENT = "event: put\n";

function errorOf(reply: string): Error {
  return REFUSAL.test(reply) ? new RefusedError(reply.trim()) : new Error(reply.trim());
}

/** Opens connections to one server. */
export class Dialer {
  readonly #port: number;
  readonly #secureContext: SecureContext | undefined;
  readonly #sockets = new Set<Socket>();

  constructor({ port, ca }: Address) {
    this.#port = port;
    this.#secureContext = ca === undefined ? undefined : createSecureContext({ ca });
  }

  redis(): RedisClient {
    return new RedisClient(this.#dial());
  }

  /** One request on a new connection. */
  async http(path: string, body?: string): Promise<void> {
    await text(await this.#request(path, body));
  }

  async watch(prefix: string): Promise<Watcher> {
    return new Watcher(await this.#request(`/v1/watch?prefix=${prefix}`));
  }

  destroyAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #dial(): Socket {
    const to = { host: "127.0.0.1", port: this.#port };
    const secureContext = this.#secureContext;
    const socket = secureContext === undefined ? connect(to) : connectTls({ ...to, secureContext, servername: "localhost" });
    this.#sockets.add(socket);
    return socket.setNoDelay().once("close", () => this.#sockets.delete(socket));
  }

  async #request(path: string, body?: string): Promise<IncomingMessage> {
    const method = body === undefined ? "GET" : "POST";
    const outgoing = request({ method, path, port: this.#port, createConnection: () => this.#dial() });
    // Later errors also close the response.
    outgoing.on("error", () => undefined).end(body);
    const [response] = (await once(outgoing, "response")) as [IncomingMessage];
    if (response.statusCode !== 200) throw errorOf(`${path}: ${response.statusCode} ${await text(response)}`);
    return response;
  }
}

/** A connection on which one caller at a time waits. */
abstract class Receiver {
  #waiting: { readonly isDone: () => boolean; resolve(): void; reject(error: Error): void } | undefined;
  #failure: Error | undefined;

  protected until(isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting = { isDone, resolve, reject };
      this.check();
    });
  }

  protected check(): void {
    const waiting = this.#waiting;
    if (waiting === undefined) return;
    if (waiting.isDone()) waiting.resolve();
    else if (this.#failure === undefined) return;
    else waiting.reject(this.#failure);
    this.#waiting = undefined;
  }

  protected fail(error: Error): void {
    this.#failure ??= error;
    this.check();
  }
}

export class RedisClient extends Receiver {
  readonly #socket: Socket;
  #received = "";
  #bytesToSkip = 0;

  constructor(socket: Socket) {
    super();
    this.#socket = socket;
    socket.on("data", (chunk: Buffer) => {
      const skipped = Math.min(this.#bytesToSkip, chunk.length);
      this.#bytesToSkip -= skipped;
      this.#received += chunk.toString("latin1", skipped);
      this.check();
    });
    socket.on("error", (error) => this.fail(error));
    socket.on("close", () => this.fail(new Error("the server closed a Redis connection")));
  }

  /** Returns the reply as it was sent. Throws if it is an error. */
  call(...words: readonly string[]): Promise<string> {
    this.#socket.write(command(...words), "latin1");
    return this.#reply();
  }

  async pipeline(commands: readonly (readonly string[])[]): Promise<void> {
    this.#socket.write(commands.map((words) => command(...words)).join(""), "latin1");
    for (let left = commands.length; left > 0; left--) await this.#reply();
  }

  /** Waits for the next bytes. Parsing millions of messages would take longer than the server takes to send them. */
  skip(bytes: number): Promise<void> {
    this.#bytesToSkip = bytes;
    return this.until(() => this.#bytesToSkip === 0);
  }

  /** Resolves when the server has closed its side too, so that the client no longer counts towards its limit. */
  close(): Promise<void> {
    this.#socket.end();
    return this.until(() => this.#socket.closed);
  }

  async #reply(): Promise<string> {
    await this.until(() => endOfReply(this.#received, 0) !== undefined);
    const reply = this.#received.slice(0, endOfReply(this.#received, 0));
    this.#received = this.#received.slice(reply.length);
    if (reply.startsWith("-")) throw errorOf(reply);
    return reply;
  }
}

/** Where the RESP2 value that begins at `start` ends; undefined while it is incomplete. */
function endOfReply(received: string, start: number): number | undefined {
  const lineEnd = received.indexOf("\r\n", start);
  if (lineEnd < 0) return undefined;
  const size = Number(received.slice(start + 1, lineEnd));
  let end: number | undefined = lineEnd + 2;
  if (received[start] === "$" && size >= 0) return end + size + 2 <= received.length ? end + size + 2 : undefined;
  if (received[start] === "*") for (let left = size; left > 0 && end !== undefined; left--) end = endOfReply(received, end);
  return end;
}

export class Watcher extends Receiver {
  readonly #response: IncomingMessage;
  #puts = 0;
  /** The end of the last chunk, which may hold the start of an event's name. */
  #tail = "";

  constructor(response: IncomingMessage) {
    super();
    this.#response = response;
    response.setEncoding("latin1").on("data", (chunk: string) => {
      const received = this.#tail + chunk;
      for (let at = received.indexOf(PUT_EVENT); at >= 0; at = received.indexOf(PUT_EVENT, at + 1)) this.#puts++;
      this.#tail = received.slice(1 - PUT_EVENT.length);
      this.check();
    });
    response.on("close", () => this.fail(new Error("the server ended a watch")));
  }

  /** Waits for the next `put` events. */
  skip(events: number): Promise<void> {
    const total = this.#puts + events;
    return this.until(() => this.#puts >= total);
  }

  close(): Promise<void> {
    this.#response.socket.end();
    return this.until(() => this.#response.closed);
  }
}
