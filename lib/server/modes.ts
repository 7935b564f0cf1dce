/**
 * Loads the code of the modes that are on. Other files of a node import only types from these modules, so that a mode that is off costs
 * neither start time nor memory.
 *
 * Each mode has one entry, mode.ts. The build finds the entries by that name (.ci/bundle.mjs).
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
