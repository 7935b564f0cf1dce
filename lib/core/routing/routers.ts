/** Combines several routers into one. */
import type { KeyRouter, RemoteKv } from "../interface/remote.ts";

/** A key belongs to the first router that claims it. Returns undefined if there is no router, so that callers can skip routing. */
export function combineRouters(given: readonly (KeyRouter | undefined)[]): KeyRouter | undefined {
  const [first, ...others] = given.filter((router) => router !== undefined);
  const rest = others.length === 0 ? undefined : combineRouters(others);
  if (first === undefined || rest === undefined) return first;
  const isCovered = (prefix: string): boolean => first.covers?.(prefix) === true;
  return {
    route: (key) => first.route(key) ?? rest.route(key),
    sources: (prefix): readonly RemoteKv[] => [...first.sources(prefix), ...(isCovered(prefix) ? [] : rest.sources(prefix))],
    covers: (prefix) => isCovered(prefix) || rest.covers?.(prefix) === true,
    slotOf: (key) => first.slotOf?.(key) ?? (first.route(key) === undefined ? rest.slotOf?.(key) : undefined),
    watch(prefix, watcher) {
      const stops = [first.watch(prefix, watcher), ...(isCovered(prefix) ? [] : [rest.watch(prefix, watcher)])];
      return () => stops.forEach((stop) => stop());
    },
  };
}
