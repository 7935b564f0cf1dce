/** Flags that several commands have which write. */
import { usageFailure } from "./exit.ts";

export const IF_MATCH = {
  type: "string",
  valueHint: "ETAG",
  description: "Only if the key still holds what this ETag names; * if it holds anything.",
} as const;

/** As the client takes it. A shell takes away the quotes that belong to an ETag. */
export function readIfMatch(typed: string | undefined): { readonly ifMatch?: string } {
  if (typed === undefined) return {};
  return { ifMatch: typed === "*" || typed.includes('"') ? typed : `"${typed}"` };
}

/** In milliseconds. Throws a Failure. */
export function readTtl(ttl: string | undefined): { readonly ttlMs?: number } {
  if (ttl === undefined) return {};
  if (/^\d{1,10}(\.\d{1,9})?$/.test(ttl) && Number(ttl) > 0) return { ttlMs: Number(ttl) * 1_000 };
  throw usageFailure(`--ttl is ${JSON.stringify(ttl)}; it says in how many seconds the value is gone, such as 60 or 0.5`);
}
