/**
 * The routes for whoever runs a node or watches over it: is it alive, may it be given requests, how is it doing, and what it can be asked to
 * do about its data.
 */
import type { Kv } from "../../core/interface/kv.ts";
import { answer, json, errorAnswer, HttpError, RETRY, type Answer } from "./exchange/answer.ts";
import type { Handler } from "./exchange/call.ts";

export interface Health {
  /** Why no client should be sent here; undefined when the node is ready. */
  notReady(): string | undefined;
  /** Of a node that is ready: what a person should look at all the same. */
  attention(): string | undefined;
  /** All metrics, in the text form of Prometheus. */
  metrics(): Promise<MetricsText>;
}

export interface MetricsText {
  readonly contentType: string;
  readonly text: string;
}

/** What a node does for its data when it is asked to. */
export interface Upkeep {
  /** The pieces of a backup. Throws ConcordError. */
  backup(): ReadableStream<Uint8Array>;
  /** Begins to make the data file smaller. Returns the number by which the status speaks of it. Throws ConcordError. */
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

/** It answers, so it is: whether it can serve is another question. */
export const ALIVE: Answer = json('{"alive":true}');

const READY: Answer = json('{"ready":true}');

/** While a node's data is being opened. Whoever starts it would take it for hung if it said nothing, and start it again. */
export const OPENING: Answer = notReady("the data is being opened");

const REPAIR_PARAMETERS: ReadonlySet<string> = new Set(["peer", "dryRun", "acceptRemovals"]);

/** `about`: what GET /status says beside the node's own status. */
export function createOperatorRoutes(
  kv: Kv,
  health: Health,
  upkeep: Upkeep,
  about: (withHistory?: boolean) => Readonly<Record<string, unknown>>,
): OperatorRoutes {
  return {
    alive: () => ALIVE,

    ready() {
      const why = health.notReady();
      if (why !== undefined) return notReady(why);
      const attention = health.attention();
      return attention === undefined ? READY : json(JSON.stringify({ ready: true, attention }));
    },

    health() {
      const { stopped } = kv.status();
      return stopped === undefined ? json('{"status":"ok"}') : json(`{"status":"stopped","message":${JSON.stringify(stopped)}}`, 503);
    },

    async metrics() {
      const { text, contentType } = await health.metrics();
      return answer(text, { "content-type": contentType });
    },

    status: ({ query }) => json(JSON.stringify({ ...kv.status(), ...about(query.get("history") === "true") })),

    scrub: () => json(`{"scrub":${kv.scrub()}}`, 202),

    backup: () => answer(upkeep.backup(), { "content-type": "application/octet-stream", "cache-control": "no-store" }),

    compact: () => json(`{"compaction":${upkeep.compact()}}`, 202),

    /** Only a peer that the node knows is repaired from, so that the route does nothing that the next pings would not do as well. */
    async repair({ query }) {
      for (const name of query.keys()) if (!REPAIR_PARAMETERS.has(name)) throw new HttpError(400, `"${name}" is no parameter of /repair`);
      const peer = query.get("peer");
      const dryRun = flagOf(query, "dryRun");
      const acceptRemovals = flagOf(query, "acceptRemovals");
      if (peer === undefined || peer === "") throw new HttpError(400, '"peer" is missing: /repair?peer=http://localhost:8002');
      if (dryRun) return json(JSON.stringify(await kv.compare(peer)));
      const said = await kv.repair(peer, { acceptRemovals });
      return json(JSON.stringify(said), "underWay" in said ? 202 : 200);
    },
  };
}

function notReady(why: string): Answer {
  return errorAnswer(503, `not ready: ${why}`, RETRY);
}

function flagOf(query: ReadonlyMap<string, string>, name: string): boolean {
  const text = query.get(name) ?? "false";
  if (text !== "true" && text !== "false") throw new HttpError(400, `"${name}" is true or false, not ${JSON.stringify(text)}`);
  return text === "true";
}
