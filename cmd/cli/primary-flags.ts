/** The flags of a cluster with a primary, which `concord serve` and `concord up` share. */
import type { ServeOptions } from "../../lib/server/serve.ts";
import { usageFailure } from "./exit.ts";
import { readId, readSeconds } from "./settings.ts";

export const PRIMARY_ARGS = {
  primary: {
    type: "string",
    valueHint: "[NAME]",
    isValueOptional: true,
    description:
      "Has one node decide all requests, so that the cluster behaves as one server. NAME is the master's name for Redis Sentinel clients, mymaster if it is left out. The data folder keeps the flag, and --primary=false drops it.",
  },
  voters: {
    type: "string",
    valueHint: "node1,node2,node3",
    description:
      "The nodes, by --id, of which a majority elects the primary and holds each write, so that there are never two primaries. Implies --primary. Use the same list on all nodes. The data folder keeps the list, and --voters=none drops it.",
  },
  failover: {
    type: "string",
    valueHint: "3",
    description: "With --primary or --voters: seconds of silence before another node takes over. Default: 3.",
  },
} as const;

type PrimarySettings = Pick<ServeOptions, "primary" | "voters" | "failoverMs">;

const ON = /^(?:true|1|yes|on)$/i;
const OFF = /^(?:false|0|no|off)$/i;

/** `allNodes`: the names that a bare --voters stands for. */
export function readPrimary(
  values: { readonly [Flag in keyof typeof PRIMARY_ARGS]: string | undefined },
  allNodes?: readonly string[],
): PrimarySettings {
  const { primary = "", failover = "" } = values;
  const voters = readVoters(values.voters, allNodes);
  const settings = { ...(voters && { voters }), failoverMs: failover === "" ? undefined : readSeconds("failover", failover) };
  if (primary !== "" && !OFF.test(primary)) return { ...settings, primary: ON.test(primary) ? true : readId("primary", primary) };
  if (voters !== undefined && voters.length > 0) return { ...settings, primary: primary === "" };
  if (settings.failoverMs !== undefined) throw usageFailure("--failover requires --primary or --voters");
  return { ...(voters && { voters }), ...(primary !== "" && { primary: false }) };
}

function readVoters(text: string | undefined, allNodes: readonly string[] | undefined): readonly string[] | undefined {
  // An empty list often comes from a variable that is not set.
  if (text === undefined || text === "" || text === "false") return undefined;
  if (text !== "true") return text === "none" ? [] : text.split(",").map((name) => name.trim());
  if (allNodes === undefined) throw usageFailure("--voters must list the nodes by their --id, such as node1,node2,node3");
  return allNodes;
}

/** The flags that give a node these settings. */
export function primaryFlags({ primary, voters, failoverMs }: PrimarySettings): string[] {
  const isImplied = primary === true && voters !== undefined && voters.length > 0;
  return [
    ...(primary === undefined || isImplied ? [] : [primary === true ? "--primary" : `--primary=${primary}`]),
    ...(voters === undefined ? [] : [`--voters=${voters.join(",") || "none"}`]),
    ...(failoverMs === undefined ? [] : [`--failover=${failoverMs / 1_000}`]),
  ];
}
