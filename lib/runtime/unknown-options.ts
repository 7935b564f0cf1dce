/** Finds options that the public API does not know. A call that went on without one might overwrite a key, or keep its data in memory. */
import { suggest } from "./suggest.ts";

/** Names from the command line, from HTTP and from other libraries, which no spelling leads from. */
const SYNONYMS = new Map(
  Object.entries({
    ...{ data: "folder", dir: "folder", pingfreq: "pingEveryMs", w: "copies", r: "copies", db: "database" },
    ...{ ifNotExists: "ifAbsent", nx: "ifAbsent", pattern: "match", base: "prefix", expiresInMs: "ttlMs" },
  }),
);

/** The message for the first unknown option that has a value. `call` is the function that got the options. */
export function unknownOptionError(call: string, options: unknown, known: readonly string[]): string | undefined {
  if (typeof options !== "object" || options === null) return undefined;
  const [name] = Object.entries(options).find(([one, value]) => value !== undefined && !known.includes(one)) ?? [];
  if (name === undefined) return undefined;
  const nearest = suggest(SYNONYMS.get(name) ?? name.slice(0, 60), known);
  const fix = nearest === undefined ? `its options are ${known.join(", ")}` : `did you mean "${nearest}"?`;
  return `${call} has no option ${JSON.stringify(name.slice(0, 60))}; ${fix}`;
}
