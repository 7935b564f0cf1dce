/** Partitions, slow and one-way networks, and paused nodes. Afterwards all nodes must converge without losing or resurrecting values. */
import { runCampaign, type CampaignFigures, type CampaignOptions } from "./campaign.ts";

export function run(
  from: number,
  count: number,
  log: (line: string) => void,
  clients: CampaignOptions["clients"] = {},
): Promise<CampaignFigures> {
  return runCampaign({ name: "partition", faults: ["network", "network", "pause"], from, count, log, clients });
}
