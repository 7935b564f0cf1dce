/** The routes through which the nodes of a partitioned cluster serve each other's operator commands. */
import type { RingReport } from "../../../core/interface/ring-status.ts";
import type { Handler } from "../exchange/call.ts";
import { HttpError, httpResponse, json } from "../exchange/http-response.ts";

/** Inspects and changes a partitioned cluster. Methods throw or reject with ConcordError. */
export interface RingAdmin {
  report(): Promise<RingReport>;
  /** The hash of all data in the cluster. */
  hash(): Promise<string>;
  setCopies(copies: number): Promise<void>;
  /** Makes the holders serve these partitions with what they have. */
  declareLost(partitions: readonly number[]): Promise<void>;
  /** What this node does for another node's command. */
  readonly forPeers: {
    copies(): object;
    readPart(request: { readonly session: string; readonly partition: number; readonly part: number }): Promise<Uint8Array>;
    declareLost(partitions: readonly number[]): Promise<void>;
  };
}

export interface RingPeerRoutes {
  readonly copies: Handler;
  readonly backup: Handler;
  readonly lost: Handler;
}

export const NOT_PARTITIONED = "this node is not partitioned: it holds all keys. To partition a cluster, restart its nodes with --copies=3";

export function createRingPeerRoutes(ring: RingAdmin | undefined): RingPeerRoutes {
  const peers = (): RingAdmin["forPeers"] => {
    if (ring === undefined) throw new HttpError(404, NOT_PARTITIONED);
    return ring.forPeers;
  };
  return {
    copies: () => json(JSON.stringify(peers().copies())),
    async backup({ query }) {
      const [partition, part] = [numberIn(query.get("partition")), numberIn(query.get("part"))];
      const bytes = await peers().readPart({ session: query.get("session") ?? "", partition, part });
      return httpResponse(bytes, { "content-type": "application/octet-stream" });
    },
    async lost({ query }) {
      await peers().declareLost((query.get("partitions") ?? "").split(",").map(numberIn));
      return json("{}");
    },
  };
}

function numberIn(text = ""): number {
  if (!/^\d{1,9}$/.test(text)) throw new HttpError(400, `${JSON.stringify(text)} is not the number of a partition or a part`);
  return Number(text);
}
