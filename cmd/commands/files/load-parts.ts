/** Imports a large collection in parts. The node checks all parts before the first is written, so that a refusal stores nothing. */
import type { Parts } from "../../../lib/client/formats/collection-parts.ts";
import { WAITING } from "./export-lines.ts";
import type { ImportMode, ImportRequests } from "./requests.ts";

export type LoadOutcome = "new" | "changed" | "equal" | "kept" | { readonly why: string };

const INTERRUPTED =
  "the key holds only the first parts of this collection, as an interrupted import leaves it; delete the key and try again";

/** Why the node would refuse one of the parts; undefined if it would accept all. */
export async function refusalOf(requests: ImportRequests, { lines }: Parts): Promise<string | undefined> {
  for (const line of lines) {
    const { refused } = await requests.post(line, { dryRun: true, onlyNew: false });
    if (refused[0] !== undefined) return refused[0].why;
  }
  return undefined;
}

export async function loadParts(requests: ImportRequests, key: string, parts: Parts, mode: ImportMode): Promise<LoadOutcome> {
  const exported = await requests.exported(key);
  if (mode.onlyNew && WAITING.test(exported ?? "")) return refill(requests, parts, mode);
  const held = exported === undefined ? "nothing" : parts.compare(exported);
  if (held === "equal") return "equal";
  // A client may also have removed the last members, so the import cannot simply go on.
  if (mode.onlyNew && held === "first-parts") return { why: INTERRUPTED };
  if (mode.onlyNew && held === "other") return "kept";
  for (const [at, line] of mode.dryRun ? [] : parts.lines.entries()) {
    const { refused, kept } = await requests.post(line, mode);
    if (kept > 0) return "kept";
    if (refused[0] === undefined) continue;
    return at === 0 ? refused[0] : { why: `only a part of the collection was imported: ${refused[0].why}` };
  }
  return held === "nothing" ? "new" : "changed";
}

/** The node takes the lost members from each part, and refuses the part while the key is still damaged. */
async function refill(requests: ImportRequests, { lines }: Parts, mode: ImportMode): Promise<LoadOutcome> {
  let outcome: LoadOutcome = "kept";
  for (const line of lines) {
    const { refused, kept } = await requests.post(line, { ...mode, onlyLost: true });
    outcome = refused[0] ?? (kept > 0 ? "kept" : "changed");
    if (typeof outcome === "string") break;
  }
  return outcome;
}
