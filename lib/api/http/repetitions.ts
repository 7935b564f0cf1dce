/**
 * Runs a write only once, although a browser resends it when its connection breaks. The client gives each such request a random
 * `Concord-Request-Id`. The node keeps the response for a minute, and answers a repetition with it.
 */
import { hash } from "node:crypto";
import { HttpError } from "../../net/http/errors.ts";
import { BODY_BYTES_MAX } from "../../net/http/limits.ts";
import { MEMORY_BYTES } from "../../runtime/memory.ts";
import type { Bodies } from "./io/body.ts";
import { rawUrl, type HttpContext, type Middleware } from "./io/context.ts";
import { respond } from "./io/response.ts";
import type { KeyReply } from "./v1/key-route.ts";

const ID = /^[\w-]{16,64}$/;

const KEPT_MS = 60_000;

/** Beyond this, the oldest responses go early. A browser resends at once. */
const KEPT_BYTES_MAX = Math.min(32 * 1024 * 1024, MEMORY_BYTES / 32);

/** The memory of a kept response, besides its body. */
const ENTRY_BYTES = 1_024;

interface Kept {
  readonly reply: KeyReply;
  readonly untilMs: number;
}

export function runningOnce(bodies: Bodies): Middleware {
  const running = new Map<string, Promise<void>>();
  /** Oldest first. */
  const kept = new Map<string, Kept>();
  let keptBytes = 0;

  const forgetOld = (): void => {
    for (const [name, { reply, untilMs }] of kept) {
      if (keptBytes <= KEPT_BYTES_MAX && untilMs > performance.now()) return;
      kept.delete(name);
      keptBytes -= ENTRY_BYTES + reply.body.length;
    }
  };

  /** After a 4xx nothing has been written, and the cause may be the broken connection itself. So the repetition runs. */
  const keep = async (name: string, response: Response): Promise<void> => {
    const { status, headers } = response;
    if (status >= 400 && status < 500) return;
    const { "transfer-encoding": _framing, ...own } = Object.fromEntries(headers);
    const body = await response.clone().bytes();
    kept.set(name, { reply: { status, headers: own, body }, untilMs: performance.now() + KEPT_MS });
    keptBytes += ENTRY_BYTES + body.length;
    forgetOld();
  };

  const runOnce = async (c: HttpContext, next: () => Promise<void>, name: string): Promise<Response | undefined> => {
    while (running.has(name)) await running.get(name);
    forgetOld();
    const reply = kept.get(name)?.reply;
    if (reply !== undefined) {
      // A client that is still sending would miss the response.
      await bodies.bytes(c, BODY_BYTES_MAX);
      return respond(c, reply.body, reply.status, reply.headers);
    }
    const answered = next();
    const forget = (): void => {
      running.delete(name);
    };
    running.set(name, answered.then(() => keep(name, c.res)).then(forget, forget));
    await answered;
    return undefined;
  };

  return (c, next) => {
    const { method, headers } = c.env.incoming;
    const { "concord-request-id": id, authorization } = headers;
    if (id === undefined) return next();
    if (typeof id !== "string" || !ID.test(id))
      throw new HttpError(400, "Concord-Request-Id must have 16 to 64 letters, digits or dashes; send a UUID", {
        field: "concord-request-id",
      });
    return runOnce(c, next, hash("sha256", JSON.stringify([id, authorization, method, rawUrl(c.env)]), "base64"));
  };
}
