/** The etcd group in the output of `concord status` and `concord doctor`. */
import { groupSummary, memberState } from "../../lib/client/doctor/verdict.ts";
import type { AgreementView } from "../../lib/core/interface/status.ts";
import { printable, table, type Paint } from "./terminal.ts";

/** Starts with an empty line. Empty for a node without --agree. */
export function agreementLines(group: AgreementView | undefined, paint: Paint): string[] {
  if (group === undefined) return [];
  const summary = paint(group.hasMajority ? "green" : "red", printable(groupSummary(group)));
  if (group.members.length === 0) return ["", summary];
  const rows = group.members.map((member) => [printable(member.name), printable(member.url), member.role, memberState(member)]);
  const [heading = "", ...others] = table([["ETCD MEMBER", "ADDRESS", "ROLE", "STATE"], ...rows]);
  return ["", summary, paint("bold", heading), ...others];
}
