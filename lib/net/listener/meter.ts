/**
 * HTTP request metrics: counts by route and status class, latencies, and rejections by reason.
 *
 * These are plain counters, because a metrics library spends a microsecond per request on building label names. The library reads them only
 * when /metrics is requested.
 */
import { ServerResponse, type IncomingMessage } from "node:http";

/** Histogram bounds in seconds, from a read in memory to the handler timeout. */
export const LATENCY_BOUNDS_S: readonly number[] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/** Requests by the first digit of their status. Index 0 counts clients that disconnected before the response was sent. */
type StatusClasses = [number, number, number, number, number, number];

/** Client requests about keys since the node started. */
export interface ClientRequests {
  readonly reads: number;
  readonly writes: number;
  readonly refused: number;
  /** Latency histogram, as in RouteMeter. */
  readonly buckets: readonly number[];
}

export class RouteMeter {
  readonly method: string;
  readonly path: string;
  /** An error status is this route's normal result, and is not counted as a rejection. */
  readonly statusIsResult: boolean;
  /** A client route that reads or writes keys. */
  isClientRoute = false;
  readonly classes: StatusClasses = [0, 0, 0, 0, 0, 0];
  /** One count per latency bound, not cumulative. The last counts requests above all bounds. */
  readonly buckets: number[] = new Array<number>(LATENCY_BOUNDS_S.length + 1).fill(0);
  seconds = 0;

  constructor(method: string, path: string, statusIsResult = false) {
    this.method = method;
    this.path = path;
    this.statusIsResult = statusIsResult;
  }

  count(status: number, seconds: number): void {
    this.classes[Math.floor(status / 100) as 0]++;
    this.seconds += seconds;
    let at = 0;
    while (at < LATENCY_BOUNDS_S.length && seconds > LATENCY_BOUNDS_S[at]!) at++;
    this.buckets[at]!++;
  }
}

/** The `reason` label of each rejection status. 404 is not a rejection. */
const REASONS: Readonly<Record<number, string>> = {
  400: "malformed",
  401: "unauthorized",
  403: "forbidden",
  405: "method",
  408: "slow",
  413: "too-large",
  414: "url-too-long",
  415: "media-type",
  417: "expectation",
  431: "headers-too-large",
  503: "overloaded",
  507: "disk-full",
};

export function isRejection(status: number): boolean {
  return REASONS[status] !== undefined;
}

export class Meter {
  /** One per route. The first counts requests that match no route. */
  readonly routes: RouteMeter[] = [new RouteMeter("", "")];
  readonly #rejections = new Map<string, number>();
  /** Connections closed without a response because there were too many. */
  droppedConnections = 0;
  /** Client requests about keys. */
  readonly keyRequests = { reads: 0, writes: 0 };

  get other(): RouteMeter {
    return this.routes[0]!;
  }

  route(method: string, path: string, statusIsResult = false): RouteMeter {
    const route = new RouteMeter(method, path, statusIsResult);
    this.routes.push(route);
    return route;
  }

  #countRejection(status: number): void {
    const reason = REASONS[status];
    if (reason !== undefined) this.#rejections.set(reason, (this.#rejections.get(reason) ?? 0) + 1);
  }

  /** Rejections by reason; only reasons that have occurred. */
  get refused(): ReadonlyMap<string, number> {
    return this.#rejections;
  }

  get clientRequests(): ClientRequests {
    const buckets = this.other.buckets.map(() => 0);
    for (const route of this.routes) if (route.isClientRoute) route.buckets.forEach((count, at) => (buckets[at]! += count));
    return { ...this.keyRequests, refused: [...this.#rejections.values()].reduce((sum, count) => sum + count, 0), buckets };
  }

  /** Records a finished request. Status 0 means that the client disconnected first. */
  count(route: RouteMeter | undefined, status: number, seconds: number): void {
    (route ?? this.other).count(status, seconds);
    if (status >= 400 && route?.statusIsResult !== true) this.#countRejection(status);
  }

  /** Measures from now until the response closes. */
  watch(outgoing: MeteredResponse): void {
    outgoing.meter = this;
    outgoing.startedMs = performance.now();
    outgoing.on("close", onClose);
  }
}

/** A response on which the handler records the route to count it under. */
export interface Routed {
  route?: RouteMeter | undefined;
}

/** The response class of the node's own HTTP/1.1 server. */
export class MeteredResponse extends ServerResponse<IncomingMessage> implements Routed {
  meter: Meter | undefined = undefined;
  route: RouteMeter | undefined = undefined;
  startedMs = 0;
}

/** Shared by all responses, to avoid a closure per request. */
function onClose(this: MeteredResponse): void {
  const { meter, route, startedMs, statusCode } = this;
  meter?.count(route, this.writableFinished ? statusCode : 0, (performance.now() - startedMs) / 1000);
}
