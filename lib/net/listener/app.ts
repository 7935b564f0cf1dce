/** What a listener needs of the app that it serves, and what it passes to that app with each request. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Requester } from "../../core/interface/requester.ts";
import type { Envelope } from "../../core/wire/stream.ts";
import type { Admit } from "./capacity.ts";
import type { Pausable } from "./deadlines.ts";
import type { Routed } from "./meter.ts";
import type { Pipelined } from "./pipelining.ts";

/** `c.env`. Node's own request is needed for the raw URL and for the body of a GET, which a `Request` cannot carry. */
export interface Bindings {
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse & Routed & Pipelined & Pausable & { omitsContentType?: boolean };
  readonly client: Requester;
  /** Set when the node is embedded: the path it is mounted at, such as /kv, and the raw URL after that path. */
  readonly mount?: { readonly path: string; readonly url: string };
  /** The request comes from `node.fetch`, not from a socket. */
  readonly isInProcess?: boolean;
  /** Applies the listener's limits. */
  readonly admit?: Admit;
  /** Set for the request that opens a peer's lasting connection. Without a call, the connection is refused. */
  readonly acceptStream?: (handler: StreamHandler) => void;
  /** Set when peers and clients use separate ports. */
  readonly port?: { readonly serves: "clients" | "peers"; readonly other: number };
}

/** Answers one request of such a connection. A rejection closes the connection. */
export type StreamHandler = (request: Envelope) => Promise<Omit<Envelope, "number">>;

/** What a server needs of a Hono app. */
export interface FetchApp {
  readonly fetch: (request: Request, env: Bindings) => Response | Promise<Response>;
}
