/** The body of GET /v1/cluster. The server and all its readers share this type. */
import type { NodeReport } from "./node-report.ts";
import type { PeerFacts } from "./status.ts";

export interface ReportedNode extends Partial<PeerFacts> {
  readonly name: string;
  readonly address: string;
  readonly state: "up" | "slow" | "down" | "unknown";
  readonly asked?: true;
  readonly roundTripMs?: number | undefined;
  /** How long its data has differed from that of the queried node. */
  readonly lagMs?: number | undefined;
  readonly status?: NodeReport;
  /** It has not answered the request for its status in time, although its pings may not have timed out yet. */
  readonly isLate?: boolean;
  /** The queried node cannot dial it, and does not need to. So it has no status. */
  readonly isSpoke?: boolean;
  /** It does not call the queried node either, so only a hub can connect the two. */
  readonly isRemote?: boolean;
  /** The name of the node that relays to it. */
  readonly via?: string | undefined;
}

export interface ClusterReport {
  readonly nowMs: number;
  readonly pingEveryMs?: number;
  /** The queried node comes first. */
  readonly nodes: readonly ReportedNode[];
  /** The keys whose concurrent values a client must resolve. */
  readonly conflicts?: number;
}
