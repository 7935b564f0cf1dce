/** kill -9 under load. A restarted node must have every write that it acknowledged, and eventually all nodes must have them. */
import { runCampaign, type CampaignFigures, type CampaignOptions } from "./campaign.ts";

export function run(
  from: number,
  count: number,
  log: (line: string) => void,
  clients: CampaignOptions["clients"] = {},
): Promise<CampaignFigures> {
  return runCampaign({ name: "kill", faults: ["kill"], from, count, log, clients });
}
