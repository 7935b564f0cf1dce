/** Routes for operators and monitoring: health checks, metrics, status, and maintenance of the data. */
import type { Kv } from "../../core/interface/kv.ts";
import { httpResponse, json, errorResponse, HttpError, RETRY, type HttpResponse } from "./exchange/http-response.ts";
import type { Handler } from "./exchange/call.ts";

export interface Health {
  /** The reason why the node is not ready, or undefined if it is. */
  notReady(): string | undefined;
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
  /** Streams a backup. Throws ConcordError. */
  backup(): ReadableStream<Uint8Array>;
  /** Starts compacting the data file. Returns the number under which the status reports it. Throws ConcordError. */
  compact(): number;
}

export interface OperatorRoutes {
  readonly alive: Handler;
  readonly ready: Handler;
  readonly health: Handler;
  readonly metrics: Handler;
  readonly status: Handler;
  readonly scrub: Handler;
  readonly repair: Handler;
  readonly backup: Handler;
  readonly compact: Handler;
}

/** Liveness only. Readiness is a separate check. */
export const ALIVE: HttpResponse = json('{"alive":true}');

const READY: HttpResponse = json('{"ready":true}');

/** Sent while the data is being opened. Without a response, a supervisor would consider the node hung and restart it. */
export const OPENING: HttpResponse = notReady("the data is being opened");

const REPAIR_PARAMETERS: ReadonlySet<string> = new Set(["peer", "dryRun", "acceptRemovals"]);

/** `about` returns extra fields for GET /status. */
export function createOperatorRoutes(
  kv: Kv,
  health: Health,
  maintenance: Maintenance,
  about: (withHistory?: boolean) => Readonly<Record<string, unknown>>,
): OperatorRoutes {
  return {
    alive: () => ALIVE,

    ready() {
      const reason = health.notReady();
      if (reason !== undefined) return notReady(reason);
      const attention = health.attention();
      return attention === undefined ? READY : json(JSON.stringify({ ready: true, attention }));
    },

    health() {
      const { stopped } = kv.status();
      return stopped === undefined ? json('{"status":"ok"}') : json(`{"status":"stopped","message":${JSON.stringify(stopped)}}`, 503);
    },

    async metrics() {
      const { text, contentType } = await health.metrics();
      return httpResponse(text, { "content-type": contentType });
    },

    status: ({ query }) => json(JSON.stringify({ ...kv.status(), ...about(query.get("history") === "true") })),

    scrub: () => json(`{"scrub":${kv.scrub()}}`, 202),

    backup: () => httpResponse(maintenance.backup(), { "content-type": "application/octet-stream", "cache-control": "no-store" }),

    compact: () => json(`{"compaction":${maintenance.compact()}}`, 202),

    /** Only known peers are accepted, so this route can do nothing that anti-entropy would not do anyway. */
    async repair({ query }) {
      for (const name of query.keys())
        if (!REPAIR_PARAMETERS.has(name)) throw new HttpError(400, `"${name}" is not a parameter of /repair`);
      const peer = query.get("peer");
      const dryRun = flagOf(query, "dryRun");
      const acceptRemovals = flagOf(query, "acceptRemovals");
      if (peer === undefined || peer === "") throw new HttpError(400, '"peer" is missing: /repair?peer=http://localhost:8002');
      if (dryRun) return json(JSON.stringify(await kv.compare(peer)));
      const result = await kv.repair(peer, { acceptRemovals });
      return json(JSON.stringify(result), "underWay" in result ? 202 : 200);
    },
  };
}

function notReady(reason: string): HttpResponse {
  return errorResponse(503, `not ready: ${reason}`, RETRY);
}

function flagOf(query: ReadonlyMap<string, string>, name: string): boolean {
  const text = query.get(name) ?? "false";
  if (text !== "true" && text !== "false") throw new HttpError(400, `"${name}" is true or false, not ${JSON.stringify(text)}`);
  return text === "true";
}
