/** A request on its way to its route, and what its URL says. What stood on the wire is in `incoming`, and the answer is returned. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Answer } from "./answer.ts";
import type { Routed } from "../../../net/listener/meter.ts";
import type { Placed } from "../../../net/listener/pipelining.ts";

export interface Call {
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse & Routed & Placed;
  /** What `{key}` stands for in the path of the route; "" where it has none. */
  readonly key: string;
  readonly query: ReadonlyMap<string, string>;
  /** The path of the program's server under which the node is mounted, such as /kv; "" for none. */
  readonly mount: string;
}

/** What a route does. Throws Refusal, ConcordError, or what its protocol has for refusals. */
export type Handler = (call: Call) => Answer | Promise<Answer>;
