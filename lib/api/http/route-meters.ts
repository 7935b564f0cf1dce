/** Maps requests to the `route` label under which GET /metrics counts them. Dashboards depend on these labels. */
import type { Meter, RouteMeter } from "../../net/listener/meter.ts";
import { isV1, ROUTES, type Route } from "./routes.ts";

/** Under /v1 all requests with the same method share one label. */
const V1_METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/** Also counts a request about keys as a read or a write. */
export type MeterOf = (route: Route | undefined, method: string, path: string) => RouteMeter | undefined;

export function createRouteMeters(meter: Meter): MeterOf {
  const byLabel = new Map<string, RouteMeter>();
  const meterFor = (method: string, path: string, statusIsResult = false): RouteMeter => {
    const label = `${method} ${path}`;
    const known = byLabel.get(label) ?? meter.route(method, path, statusIsResult);
    byLabel.set(label, known);
    return known;
  };
  const v1 = new Map(V1_METHODS.map((method) => [method, meterFor(method, "/v1/*")]));
  for (const counted of v1.values()) counted.isClientRoute = true;
  const byRoute = new Map<Route | undefined, RouteMeter>();
  for (const route of ROUTES) {
    const { method, path, endless, hasParts, statusIsResult } = route;
    const isOrdinary = endless !== true && hasParts !== true;
    if (isV1(path) && isOrdinary) continue;
    const counted = meterFor(method, path.replace(/\{key\}.*/, "*"), statusIsResult);
    counted.isClientRoute = route.waits === true && isOrdinary;
    byRoute.set(route, counted);
  }
  return (route, method, path) => {
    if (route?.waits === true && route.hasParts !== true) meter.keyRequests[route.who === "reader" ? "reads" : "writes"]++;
    return byRoute.get(route) ?? (isV1(path) ? v1.get(method) : undefined);
  };
}
