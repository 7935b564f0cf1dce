/** Routes for operators and monitoring: health checks, metrics, status, and maintenance of the data. */
import type { NodeReport, ServerStatus } from "../../core/interface/node-report.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { NamedNode } from "../../core/interface/primary.ts";
import { namedHandlers, type Handler, type HttpContext, type Middleware } from "./io/context.ts";
import { HttpError, RETRY } from "../../net/http/errors.ts";
import { errorResponse, json, respond, respondWithStream } from "./io/response.ts";

export interface Health {
  /** The reason why the node is not ready, or undefined if it is. */
  notReady(): string | undefined;
  /** The same, but cheap enough for each request, and up to a tenth of a second old. */
  recentlyNotReady(): string | undefined;
  /** A warning for the operator about a node that is ready. */
  attention(): string | undefined;
  /** All metrics, in the Prometheus text format. */
  metrics(): Promise<MetricsText>;
}

export interface MetricsText {
  readonly contentType: string;
  readonly text: string;
}

/** Maintenance that an operator can request. */
export interface Maintenance {
  /** Streams a backup. Rejects with ConcordError. */
  backup(): Promise<{ readonly body: ReadableStream<Uint8Array>; readonly isPartial: boolean }>;
  /** Starts compacting the data file. Returns the number under which the status reports it. Throws ConcordError. */
  compact(): number;
}

/** Liveness only. Readiness is a separate check. */
export const alive: Handler = (c) => json(c, { alive: true });

/** `about` returns extra fields for GET /status. */
export interface PrimaryAdmin {
  /** Whether this node serves as the primary now. */
  isPrimary(): boolean;
  /** Works on any node. Without `to`, the primary chooses. Resolves with the successor once it serves, or rejects with ConcordError. */
  handOver(to?: string): Promise<NamedNode & { readonly term: number }>;
}

export const NO_PRIMARY = "this cluster has no single primary: start its nodes with --primary, and without --copies";

/** GET /primary, for load balancers: 200 only on the primary. */
export function createPrimaryRoute(primary: PrimaryAdmin | undefined): Handler {
  return (c) => {
    if (primary === undefined) throw new HttpError(404, NO_PRIMARY);
    const isPrimary = primary.isPrimary();
    return json(c, { primary: isPrimary }, isPrimary ? 200 : 503);
  };
}

/** A key's name may be a secret, such as a session id. A status has it in one field, and in quotes within its messages. */
export function statusJson(c: HttpContext, status: object): Response {
  if (c.get("mayNotSeeKeys") !== true) return json(c, status);
  const withoutKeys = (name: string, value: unknown): unknown => {
    if (name === "waitingKeys") return [];
    return typeof value === "string" ? value.replace(/"(?:[^"\\]|\\.)*"/g, '"…"') : value;
  };
  return json(c, JSON.stringify(status, withoutKeys));
}

export function createOperatorRoutes(kv: Kv, health: Health, maintenance: Maintenance, about: (withHistory?: boolean) => ServerStatus) {
  return namedHandlers({
    alive,

    ready(c) {
      const reason = health.notReady();
      return reason === undefined ? json(c, { ready: true, attention: health.attention() }) : notReady(c, reason);
    },

    health(c) {
      const { stopped } = kv.status();
      return stopped === undefined ? json(c, { status: "ok" }) : json(c, { status: "stopped", message: stopped }, 503);
    },

    async metrics(c) {
      const { text, contentType } = await health.metrics();
      return respond(c, text, 200, { "content-type": contentType });
    },

    status: (c) => statusJson(c, { ...kv.status(), ...about(c.get("query").get("history") === "true") } satisfies NodeReport),

    scrub: (c) => json(c, { scrub: kv.scrub() }, 202),

    async backup(c) {
      const { body, isPartial } = await maintenance.backup();
      const headers = { "content-type": "application/octet-stream", "cache-control": "no-store" };
      c.env.outgoing.mayPause = true;
      return respondWithStream(c, body, isPartial ? { ...headers, "concord-partial": "true" } : headers);
    },

    compact: (c) => json(c, { compaction: maintenance.compact() }, 202),

    /** Only known peers are accepted, so this route can do nothing that anti-entropy would not do anyway. */
    async repair(c) {
      const query = c.get("query");
      const peer = query.get("peer");
      const dryRun = flagOf(query, "dryRun");
      const acceptRemovals = flagOf(query, "acceptRemovals");
      if (peer === undefined || peer === "") throw new HttpError(400, '"peer" is missing: /repair?peer=http://localhost:8002');
      if (dryRun) return json(c, await kv.compare(peer));
      const result = await kv.repair(peer, { acceptRemovals });
      return json(c, result, "underWay" in result ? 202 : 200);
    },
  });
}

/**
 * For nginx, which has no health checks: with the header `Concord-If-Ready`, a node that is not ready does nothing. It sends 429 for no
 * other reason, so the proxy may take even a write to the next node.
 */
export function ifReady(whyNotReady: () => string | undefined): Middleware {
  return (c, next) => {
    const why = c.env.incoming.headers["concord-if-ready"] === undefined ? undefined : whyNotReady();
    if (why === undefined) return next();
    return Promise.resolve(errorResponse(c, new HttpError(429, `not ready: ${why}`, { kind: "unavailable", headers: RETRY })));
  };
}

export function notReady(c: HttpContext, reason: string): Response {
  return errorResponse(c, new HttpError(503, `not ready: ${reason}`, { headers: RETRY }));
}

function flagOf(query: ReadonlyMap<string, string>, name: string): boolean {
  const text = query.get(name) ?? "false";
  if (text !== "true" && text !== "false") throw new HttpError(400, `"${name}" is true or false, not ${JSON.stringify(text)}`);
  return text === "true";
}
