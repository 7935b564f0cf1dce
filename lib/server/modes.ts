/**
 * Loads the code of the modes that are on. Other files of a node import only types from these modules, so that a mode that is off costs
 * neither start time nor memory.
 *
 * Each mode has one entry, mode.ts. The build finds the entries by that name (.ci/bundle.mjs).
 */
import { ConcordError } from "../core/errors.ts";
import { hasPartitionRows, isPartitioned } from "../core/partitions/detect.ts";
import { openSingleStore, type DataOptions, type NodeData, type OpenDataDeps } from "./node-data.ts";
import { primarySettingsOf, type NodeOptions } from "./options.ts";

/**
 * Data that is partitioned stays so, with or without the `copies` option. A single store is converted if that option is given.
 * Rejects with ConcordError: `invalid` if the options contradict the data, `disk-full`, or an error from opening a store.
 */
export async function openData(deps: OpenDataDeps, options: DataOptions): Promise<NodeData> {
  const { storage, log } = deps;
  if (isPartitioned(storage) || options.copies !== undefined) return (await import("./ring/mode.ts")).openRingData(deps, options);
  if (options.partitions !== undefined)
    throw new ConcordError("invalid", "--partitions only applies to a partitioned cluster: add --copies=3, or remove it");
  if (hasPartitionRows(storage)) {
    log.write("warn", "a conversion to partitions was interrupted, and is undone because --copies is not given; no data is lost");
    await (await import("./ring/mode.ts")).discardConversion(storage);
  }
  return openSingleStore(deps);
}

/** A mode that is off is undefined. */
export type Modes = Awaited<ReturnType<typeof loadModes>>;

/** Call this before the assembly: events would reach a half-built node while it waits for a module. */
export async function loadModes(data: NodeData, options: NodeOptions) {
  const hasPrimary = data.ring === undefined && primarySettingsOf(options) !== undefined;
  return {
    ring: data.ring && (await import("./ring/mode.ts")),
    primary: hasPrimary ? await import("./primary/mode.ts") : undefined,
    agreed: options.agree && (await import("./agreed/mode.ts")),
    mqtt: options.mqtt === undefined ? undefined : await import("./mqtt/mode.ts"),
  };
}
