/**
 * The rows of a backup of the whole cluster: each partition from one of its holders, one after another.
 *
 * Together they are the data folder of a node that has a ready copy of every partition, and no layout table. Each partition is a snapshot
 * of its own, so keys in different partitions may be from different moments.
 */
import { randomUUID } from "node:crypto";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import { copyAt, encodeCopy, encodeMode, MODE, type RingMode } from "../../core/partitions/partition-rows.ts";
import { allPartitions } from "../../core/partitions/slots.ts";
import type { StorageChange } from "../../core/ports.ts";
import { decodePart, type PartRequest } from "./partition-copies.ts";
import { clusterTotals, isComplete, laggingLast, type NodeCopies } from "./report.ts";

export interface ClusterBackupDeps {
  readonly mode: RingMode;
  /** This node, then the members, with their copies at this moment. */
  readonly census: () => Promise<readonly NodeCopies[]>;
  readonly readPart: (node: NodeCopies, request: PartRequest) => Promise<Uint8Array>;
  /** The error for partitions without a complete copy in reach. */
  readonly unavailable: (partitions: readonly Partition[], nodes: readonly NodeCopies[]) => ConcordError;
}

type Rows = readonly StorageChange[];

/** Throws ConcordError rather than leave a partition out. */
export async function* clusterRows(deps: ClusterBackupDeps): AsyncGenerator<Rows, void, void> {
  const { mode, census, unavailable } = deps;
  let nodes = await census();
  const { missing } = clusterTotals(nodes, mode.partitions);
  if (missing.length > 0) throw unavailable(missing, nodes);
  yield [{ key: MODE, value: encodeMode(mode) }];
  for (const partition of allPartitions(mode.partitions)) {
    // The partition may have moved since the last census.
    const begun = await begin(deps, nodes, partition).catch(async () => begin(deps, (nodes = await census()), partition));
    let { rows, isLast } = decodePart(begun.first);
    for (let part = 1; !isLast; part++) {
      yield rows;
      ({ rows, isLast } = decodePart(await deps.readPart(begun.node, { session: begun.session, partition, part }).catch(interrupted)));
    }
    yield [...rows, { key: copyAt(partition), value: encodeCopy({ state: "ready", detail: "" }) }];
  }
}

/** Reads the first part from the first node that answers. Later parts cannot come from another one. */
async function begin({ readPart, unavailable }: ClusterBackupDeps, nodes: readonly NodeCopies[], partition: Partition) {
  const copyOf = ({ copies }: NodeCopies) => copies?.find((copy) => copy.partition === partition && isComplete(copy));
  const holders = laggingLast(nodes).filter((node) => copyOf(node) !== undefined);
  let failure: unknown = unavailable([partition], nodes);
  // A closed copy no longer receives writes.
  for (const node of holders.sort((one, other) => Number(copyOf(one)!.state === "closed") - Number(copyOf(other)!.state === "closed"))) {
    const session = randomUUID();
    try {
      return { node, session, first: await readPart(node, { session, partition, part: 0 }) };
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}

function interrupted(error: unknown): never {
  if (!(error instanceof ConcordError) || error.code === "damaged") throw error;
  throw new ConcordError("unavailable", `the backup was interrupted (${error.message}): try again`, { cause: error });
}
