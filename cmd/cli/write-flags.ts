/** Flags shared by the commands that write. */
import { usageFailure } from "./exit.ts";

export const IF_MATCH = {
  type: "string",
  valueHint: "ETAG",
  description: "Only if the key still has this ETag. * matches any existing value.",
} as const;

/** Restores the quotes of an ETag, which the shell usually strips. */
export function readIfMatch(typed: string | undefined): { readonly ifMatch?: string } {
  if (typed === undefined) return {};
  return { ifMatch: typed === "*" || typed.includes('"') ? typed : `"${typed}"` };
}

/** Parses seconds and returns milliseconds. Throws a Failure. */
export function readTtl(ttl: string | undefined): { readonly ttlMs?: number } {
  if (ttl === undefined) return {};
  if (/^\d{1,10}(\.\d{1,9})?$/.test(ttl) && Number(ttl) > 0) return { ttlMs: Number(ttl) * 1_000 };
  throw usageFailure(`--ttl must be a positive number of seconds, such as 60 or 0.5, not ${JSON.stringify(ttl)}`);
}
