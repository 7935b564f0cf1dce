/** The flags of a cluster with a primary, which `concord serve` and `concord up` share. */
import type { ServeOptions } from "../../lib/server/serve.ts";
import { usageFailure } from "./exit.ts";
import { readId, readSeconds } from "./settings.ts";

export const PRIMARY_ARGS = {
  primary: {
    type: "string",
    valueHint: "[NAME]",
    description:
      "Has one node decide all requests, so that the cluster behaves as one server. NAME is the master's name for Redis Sentinel clients, mymaster if it is left out.",
  },
  failover: {
    type: "string",
    valueHint: "3",
    description: "With --primary: seconds of silence before another node takes over. Default: 3.",
  },
} as const;

type PrimarySettings = Pick<ServeOptions, "primary" | "failoverMs">;

export function readPrimary({ primary, failover }: { readonly [Flag in keyof typeof PRIMARY_ARGS]: string | undefined }): PrimarySettings {
  const failoverMs = failover === undefined || failover === "" ? undefined : readSeconds("failover", failover);
  if (primary !== undefined && !/^(?:|false|0|no|off)$/i.test(primary))
    return { primary: /^(?:true|1|yes|on)$/i.test(primary) ? true : readId("primary", primary), failoverMs };
  if (failoverMs !== undefined) throw usageFailure("--failover requires --primary");
  return {};
}

/** The flags that give a node these settings. */
export function primaryFlags({ primary = false, failoverMs }: PrimarySettings): string[] {
  if (primary === false) return [];
  return [
    primary === true ? "--primary" : `--primary=${primary}`,
    ...(failoverMs === undefined ? [] : [`--failover=${failoverMs / 1_000}`]),
  ];
}
