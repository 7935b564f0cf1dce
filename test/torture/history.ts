/** All faults combined. No acknowledged write may be lost, and every read must be consistent with the history. */
import { runCampaign, type CampaignFigures, type CampaignOptions } from "./campaign.ts";

export function run(
  from: number,
  count: number,
  log: (line: string) => void,
  clients: CampaignOptions["clients"] = {},
): Promise<CampaignFigures> {
  return runCampaign({ name: "history", faults: ["kill", "network", "pause"], from, count, log, clients });
}
