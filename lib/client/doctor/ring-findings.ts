/** Finds the partitions of a ring that are short of copies, as the queried node sees them. */
import type { PartitionsStatus } from "../../core/interface/ring-status.ts";
import type { Finding } from "./finding.ts";
import { plural, rangesText } from "./wording.ts";

export function ringFindings(partitions: PartitionsStatus | undefined): Finding[] {
  if (partitions === undefined || partitions.nodes === 0) return [];
  const { total, copies, nodes, unavailable } = partitions;
  const short = partitions.short.filter((partition) => !unavailable.includes(partition));
  const some = ({ length }: readonly number[]): string => `${length} of ${plural(total, "partition")} ${length === 1 ? "is" : "are"}`;
  const findings = [];
  if (unavailable.length > 0) {
    const advice = "Start one of their holders; concord ring --all names them. If all are gone for good, see concord ring --help.";
    findings.push({
      what: `${some(unavailable)} unavailable`,
      isBad: true,
      text: `No complete copy of ${rangesText(unavailable)} is in reach. ${advice}`,
    });
  }
  if (short.length > 0) {
    const advice =
      "Start the holders that are down, or remove them with concord forget. concord ring shows the copies that are being filled, and full disks.";
    findings.push({ what: `${some(short)} short of copies`, isBad: true, text: `Partitions ${rangesText(short)}. ${advice}` });
  }
  if (nodes < copies) {
    const text = `Each key is stored ${nodes === 1 ? "once" : `${nodes} times`}. Add or convert nodes, or lower the number with concord ring --copies.`;
    findings.push({ what: `${copies} copies need ${copies} nodes, and the cluster has ${nodes}`, isBad: false, text });
  }
  return findings;
}
