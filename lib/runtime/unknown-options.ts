/** Warns of options that the public API does not know. They are no error, because programs spread their own settings into ours. */
import { suggest } from "./suggest.ts";

/** Names from the command line and from HTTP, which no spelling leads from. */
const SYNONYMS = new Map(Object.entries({ data: "folder", dir: "folder", pingfreq: "pingEveryMs", w: "copies", r: "copies" }));

/** A program may pass its data by mistake, with ever new names. */
const WARNINGS_MAX = 100;

const warned = new Set<string>();

/** `call` is the function that got the options. Each of its unknown names is reported once per process. */
export function warnOfUnknownOptions(call: string, options: unknown, known: readonly string[]): void {
  if (typeof options !== "object" || options === null) return;
  for (const [name, value] of Object.entries(options)) {
    if (known.includes(name) || value === undefined) continue;
    warnOnce(`${call} ignores the option ${JSON.stringify(name)}`, () => {
      const nearest = suggest(SYNONYMS.get(name) ?? name, known);
      return nearest === undefined ? `its options are ${known.join(", ")}` : `did you mean "${nearest}"?`;
    });
  }
}

export function warnOnce(problem: string, advice: () => string): void {
  if (warned.has(problem) || warned.size >= WARNINGS_MAX) return;
  warned.add(problem);
  // eslint-disable-next-line no-console -- a client has no log, and a node's may be silent
  console.warn(`concord: ${problem}; ${advice()}`);
}
