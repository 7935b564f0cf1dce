/** An operation on one key. Its handler sees no connection, so it serves both its own route and the parts of POST /v1/each. */
import type { HeaderValues } from "../../../net/http/errors.ts";
import { hasBody, type Bodies } from "../io/body.ts";
import type { Handler, HttpContext } from "../io/context.ts";
import { JSON_HEADERS, respond } from "../io/response.ts";
import type { Writer } from "../io/submit-write.ts";
import { createCheck, uncheckedOf, type Checked, type Fields, type Operation, type OperationOptions, type Unchecked } from "./operation.ts";

export interface Caller extends Writer {
  readonly hasBody: boolean;
  /** Rejects with HttpError. */
  body(bytesMax: number): Promise<Uint8Array>;
}

export interface KeyReply {
  readonly status: number;
  readonly headers: HeaderValues;
  readonly body: string | Uint8Array;
}

/** A Handler streams a response that is too large for one reply. Only a read may return one. */
type KeyAnswer = Promise<KeyReply | Handler>;

export interface KeyRoute extends Operation {
  /** Throws or rejects with HttpError or ConcordError. */
  run(caller: Caller, request: Unchecked): KeyAnswer;
}

interface KeyRouteOptions<Q extends Fields, H extends Fields> extends Omit<OperationOptions<Q, H>, "handle"> {
  handle(caller: Caller, request: Checked<Q, H>): KeyAnswer;
}

export function createKeyOperation<const Q extends Fields, const H extends Fields>(
  bodies: Bodies,
  options: KeyRouteOptions<Q, H>,
): KeyRoute {
  const check = createCheck(options);
  const run: KeyRoute["run"] = (caller, request) => options.handle(caller, check(request));
  return {
    ...options,
    run,
    async handle(c) {
      const { client, incoming, outgoing } = c.env;
      const answer = await run({ client, outgoing, hasBody: hasBody(incoming), body: (max) => bodies.bytes(c, max) }, uncheckedOf(c));
      return typeof answer === "function" ? answer(c) : responseOf(c, answer);
    },
  };
}

export function jsonReply(body: string, status: number, headers: HeaderValues): KeyReply {
  return { status, headers: { ...JSON_HEADERS, ...headers }, body };
}

export function responseOf(c: HttpContext, { status, headers, body }: KeyReply): Response {
  return status === 304 ? c.body(null, status, headers) : respond(c, body, status, headers);
}
