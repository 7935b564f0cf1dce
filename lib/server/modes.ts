/**
 * Loads the code of the modes that are on. Other files of a node import only types from these modules, so that a mode that is off costs
 * neither start time nor memory.
 *
 * Each mode has one entry, mode.ts, which also imports serve.ts. The bundler makes a chunk for each set of entries that share code, so that
 * import keeps the node's own code in few chunks. Loading many small ones costs more than the modes do.
 */
import type { NodeData } from "./open-data.ts";
import { primarySettingsOf, type NodeOptions } from "./options.ts";

/** A mode that is off is undefined. */
export type Modes = Awaited<ReturnType<typeof loadModes>>;

/** Call this before the assembly: events would reach a half-built node while it waits for a module. */
export async function loadModes(data: NodeData, options: NodeOptions) {
  const hasPrimary = data.ring === undefined && primarySettingsOf(options) !== undefined;
  return {
    ring: data.ring && (await import("./ring/mode.ts")),
    primary: hasPrimary ? await import("./primary/mode.ts") : undefined,
    agreed: options.agree && (await import("./agreed/mode.ts")),
    mqtt: options.mqtt === undefined ? undefined : await import("./links/mode.ts"),
  };
}
