/** The flags of a partitioned cluster, which `concord serve` and `concord up` share. */
import {
  COPIES_MAX,
  isPartitionCount,
  isZoneName,
  PARTITIONS_DEFAULT,
  PARTITIONS_MAX,
  ZONE_NAME,
} from "../../lib/core/partitions/slots.ts";
import { usageFailure } from "./exit.ts";
import { readCount } from "./settings.ts";

export const RING_ARGS = {
  copies: {
    type: "string",
    valueHint: "3",
    description:
      "Divides the keys among the nodes, and keeps each key on this many. Existing data is converted, and stays partitioned. Default: every node holds all keys.",
  },
  partitions: {
    type: "string",
    valueHint: "256",
    description: `With --copies: the number of partitions of a new cluster, a power of two. Choose ${PARTITIONS_MAX} for more than 26 nodes. Default: ${PARTITIONS_DEFAULT}.`,
  },
  scan: {
    type: "string",
    valueHint: "slots",
    description:
      "With --copies: what SCAN, KEYS and DBSIZE cover. all, or slots for Redis Cluster clients, which ask every node. Default: all.",
  },
} as const;

export const ZONE_ARG = {
  type: "string",
  valueHint: "rack1",
  description:
    "With --copies: this node's rack or data centre. The copies of a key are kept in different zones. Default: a zone of its own.",
} as const;

export const ZONES_ARG = {
  type: "string",
  valueHint: "a,b,c",
  description: "With --copies: gives these zones to the nodes in turn, as --zone does in concord serve.",
} as const;

/** An empty value, as from a variable that is not set, stands for no zone. */
export function readZone(text: string | undefined): { readonly zone?: string } {
  if (text === undefined || text === "") return {};
  if (isZoneName(text)) return { zone: text };
  throw usageFailure(`--zone must be ${ZONE_NAME}, not ${JSON.stringify(text)}`);
}

export function readZones(text: string | undefined): string[] {
  const zones = text === undefined || text === "" ? [] : text.split(",").map((zone) => zone.trim());
  if (zones.every(isZoneName)) return zones;
  throw usageFailure(`--zones must be separated by commas, and each must be ${ZONE_NAME}, not ${JSON.stringify(text)}`);
}

export interface RingSettings {
  readonly copies: number | undefined;
  readonly partitions: number | undefined;
  readonly scan?: "all" | "slots" | undefined;
}

export function readRing({ copies, partitions, scan }: { readonly [Flag in keyof typeof RING_ARGS]?: string | undefined }): RingSettings {
  return {
    copies: copies === undefined || copies === "" ? undefined : readCopies("copies", copies),
    partitions: partitions === undefined || partitions === "" ? undefined : readPartitions(partitions),
    ...(scan === undefined || scan === "" ? {} : { scan: readScan(scan) }),
  };
}

export function readCopies(flag: string, text: string): number {
  return readCount(flag, text, 1, COPIES_MAX);
}

function readPartitions(text: string): number {
  if (/^\d+$/.test(text) && isPartitionCount(Number(text))) return Number(text);
  throw usageFailure(`--partitions must be a power of two up to ${PARTITIONS_MAX}, such as 64 or 256, not ${JSON.stringify(text)}`);
}

function readScan(text: string): RingSettings["scan"] {
  if (text === "all" || text === "slots") return text;
  throw usageFailure(`--scan must be all or slots, not ${JSON.stringify(text)}`);
}

/** The flags that give a node these settings. */
export function ringFlags({ copies, partitions, scan }: RingSettings): string[] {
  return Object.entries({ copies, partitions, scan }).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]));
}

/**
 * The number of partitions for a count of virtual nodes. Both say how finely the keys are divided, so it is the next power of two, within
 * the range that balances well. Other text is passed through, and the flag's own validation rejects it.
 */
export function partitionsForVirtualNodes(text: string): string {
  if (!/^[1-9]\d*$/.test(text)) return text;
  return String(Math.min(PARTITIONS_MAX, Math.max(PARTITIONS_DEFAULT, 2 ** Math.ceil(Math.log2(Number(text))))));
}
