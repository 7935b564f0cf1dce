/** Names what a route has not used in the header `Concord-Ignored`, so that no parameter is dropped in silence and no body changes its shape. */
import type { HttpContext } from "./context.ts";

/** The request headers that change the result on some route. */
const MEANINGFUL_HEADERS = ["concord-token", "concord-changed", "if-match", "if-none-match"] as const;

/** The response must not grow with the request. */
const NAMES_MAX = 16;
const NAME_CHARS_MAX = 64;

export function noteIgnored(c: HttpContext, name: string): void {
  const names = c.get("ignored") ?? [];
  if (names.length < NAMES_MAX && !names.includes(name)) c.set("ignored", [...names, name]);
}

export function noteIgnoredHeaders(c: HttpContext, isUsed: (name: string) => boolean): void {
  const { headers } = c.env.incoming;
  for (const name of MEANINGFUL_HEADERS) if (headers[name] !== undefined && !isUsed(name)) noteIgnored(c, name);
}

/** For a route outside /v1. One that takes the parameter `token` takes its header too. */
export function noteIgnoredParameters(c: HttpContext, takes: readonly string[]): void {
  for (const name of c.get("query").keys()) if (!takes.includes(name)) noteIgnored(c, name);
  noteIgnoredHeaders(c, (name) => name === "concord-token" && takes.includes("token"));
}

/** Call when the handler has responded. */
export function reportIgnored(c: HttpContext): void {
  // The round trip through UTF-8 replaces a lone surrogate, for which `encodeURIComponent` throws.
  const names = c.get("ignored")?.map((name) => encodeURIComponent(Buffer.from(name.slice(0, NAME_CHARS_MAX)).toString()));
  if (names !== undefined) c.res.headers.set("concord-ignored", names.join(", "));
}
