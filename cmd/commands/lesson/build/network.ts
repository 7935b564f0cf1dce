/** The links between the student's nodes: one loopback HTTP proxy for each direction. A rule decides the fate of each request. */
import { once, setMaxListeners } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { contentOf, PING, send, type Answer, type Request } from "./http.ts";
import type { Program } from "./program.ts";

export interface Link {
  readonly from: Program;
  readonly to: Program;
}

export interface Message extends Link {
  readonly request: Request;
  readonly atMs: number;
  /** The checker has sent this copy of an earlier message. */
  readonly isRepeat: boolean;
  state: "held" | "sent" | "answered" | "cut" | "refused" | "unanswered";
  answer?: Answer;
  /** When the sender closed the connection without an answer. */
  gaveUpMs?: number;
}

/** `hold` keeps a request open until a later rule decides. `refuse` answers 429, because a node may take only 5xx for a failure. */
export type Rule = (message: Message) => "pass" | "cut" | "hold" | "refuse";

/** In one check. Only a loop sends this many requests over a link, or this many equal pushes. */
const REQUESTS_MAX = 1_500;
const COPIES_MAX = 40;

/** A repair that has failed sends the same pairs again. */
const ATTEMPTS = 3;

export class Network {
  readonly messages: Message[] = [];
  isFlooded = false;
  /** When a node last sent data that it had not sent often in this check. */
  progressMs = -Infinity;
  readonly #proxies: (Link & { readonly server: Server })[] = [];
  readonly #held = new Map<Message, ServerResponse>();
  readonly #counts = new Map<string, number>();
  readonly #closing = new AbortController();
  #rule: Rule = () => "pass";

  async open(nodes: readonly Program[]): Promise<void> {
    setMaxListeners(0, this.#closing.signal);
    for (const link of nodes.flatMap((from) => nodes.filter((to) => to !== from).map((to) => ({ from, to })))) {
      // Closing an idle connection could break a push that has just begun to use it.
      const server = createServer({ keepAliveTimeout: 0 }, (incoming, response) => {
        this.#accept(link, incoming, response).catch(() => response.destroy());
      });
      this.#proxies.push({ ...link, server });
      await once(server.listen(0, "127.0.0.1"), "listening");
    }
  }

  get links(): readonly Link[] {
    return this.#proxies;
  }

  peersOf(node: Program): string[] {
    const servers = this.#proxies.filter(({ from }) => from === node).map(({ server }) => server);
    return servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  }

  /** Also applies to the requests that are held, the newest first. */
  setRule(rule: Rule): void {
    this.#rule = rule;
    for (const [message, response] of [...this.#held].reverse()) this.#route(message, response);
  }

  resetCounts(): void {
    this.#counts.clear();
  }

  /** Delivers a copy of the request, whatever the rule says. */
  async repeat({ from, to, request }: Message, signal: AbortSignal): Promise<void> {
    const copy: Message = { from, to, request, atMs: performance.now(), isRepeat: true, state: "sent" };
    this.messages.push(copy);
    await deliver(copy, signal);
  }

  close(): void {
    this.#closing.abort();
    for (const { server } of this.#proxies) server.close().closeAllConnections();
  }

  async #accept(link: Link, incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const request = { method: incoming.method!, path: incoming.url!, ...(await contentOf(incoming)) };
    const message: Message = { ...link, request, atMs: performance.now(), isRepeat: false, state: "held" };
    this.#count(message);
    // A loop would grow until it starves the checker.
    if (this.isFlooded) throw new Error("flooded");
    this.messages.push(message);
    response.on("close", () => {
      if (message.state === "held" || message.state === "sent") message.gaveUpMs = performance.now();
    });
    this.#route(message, response);
  }

  #route(message: Message, response: ServerResponse): void {
    const fate = this.#rule(message);
    if (fate === "hold") {
      this.#held.set(message, response);
      return;
    }
    this.#held.delete(message);
    if (fate === "pass") this.#pass(message, response).catch(() => response.destroy());
    else if (fate === "refuse") {
      message.state = "refused";
      response.writeHead(429, { "content-type": "application/json" }).end('{"error":"the checker refuses this request"}');
    } else {
      message.state = "cut";
      response.destroy();
    }
  }

  async #pass(message: Message, response: ServerResponse): Promise<void> {
    message.state = "sent";
    await deliver(message, this.#closing.signal);
    const { answer } = message;
    if (answer === undefined) response.destroy();
    else response.writeHead(answer.status, { ...answer.headers, "content-length": answer.body.length }).end(answer.body);
  }

  #count(message: Message): void {
    const add = (name: string): number => {
      const count = (this.#counts.get(name) ?? 0) + 1;
      this.#counts.set(name, count);
      return count;
    };
    const { from, to, request } = message;
    const link = `${from.name} ${to.name}`;
    if (add(link) > REQUESTS_MAX) this.isFlooded = true;
    // A real node repeats some frames on purpose.
    if (!carriesData(message) || isOfRealNode(message)) return;
    const copies = add(`${link} ${request.path} ${String(request.body)}`);
    if (copies <= ATTEMPTS) this.progressMs = message.atMs;
    if (copies > COPIES_MAX) this.isFlooded = true;
  }
}

async function deliver(message: Message, signal: AbortSignal): Promise<void> {
  try {
    message.answer = await send(message.to.port, message.request, signal);
    message.state = "answered";
  } catch {
    message.state = "unanswered";
  }
}

export function isOfRealNode({ request }: Message): boolean {
  return request.path === "/peer" && request.headers?.["content-type"] === "application/octet-stream";
}

/** A push or a repair. The pages ask for data to travel only in such requests. */
export function carriesData({ request }: Message): boolean {
  return request.method !== "GET";
}

export function isPing({ request }: Message): boolean {
  return is(request, PING);
}

export function is(request: Request, { method, path }: Request): boolean {
  return request.method === method && request.path.split("?")[0] === path;
}

export function isOn(link: Link): (message: Message) => boolean {
  return ({ from, to }) => from === link.from && to === link.to;
}

export function touches({ from, to }: Link, node: Program): boolean {
  return from === node || to === node;
}

/** `key` must need no escaping. */
export function mentions({ request }: Message, key: string): boolean {
  return request.path.includes(key) || request.body?.includes(key) === true;
}

export function hasSucceeded({ answer, gaveUpMs }: Message): boolean {
  return answer !== undefined && answer.status < 300 && gaveUpMs === undefined;
}

export function isPending({ state, gaveUpMs }: Message): boolean {
  return (state === "held" || state === "sent") && gaveUpMs === undefined;
}
