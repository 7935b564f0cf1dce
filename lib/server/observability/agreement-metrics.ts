/** The metrics of the etcd group. A node without --agree has none of them. */
import type { AgreementView } from "../../core/interface/status.ts";
import type { Family } from "../../runtime/metrics.ts";

export function agreementMetrics(agreement: { view(): AgreementView } | undefined): Family[] {
  if (agreement === undefined) return [];
  const single = (name: string, help: string, read: (view: AgreementView) => number | boolean | undefined): Family => ({
    kind: name.endsWith("_total") ? "counter" : "gauge",
    name,
    help,
    read: () => [read(agreement.view())].flatMap((value) => (value === undefined ? [] : { value: Number(value) })),
  });
  const perMember = (name: string, help: string, read: (member: AgreementView["members"][number]) => boolean | undefined): Family => ({
    kind: "gauge",
    name,
    help,
    labels: ["member"],
    read: () =>
      agreement
        .view()
        .members.flatMap((member) => (read(member) === undefined ? [] : { labels: { member: member.name }, value: Number(read(member)) })),
  });
  return [
    single("concord_agree_majority", "1 if this node reaches etcd's leader, and so can serve agreed keys.", (view) => view.hasMajority),
    single("concord_agree_voters", "The voting members of the etcd group.", (view) => view.voters),
    single("concord_agree_voters_needed", "How many voters are a majority.", (view) => view.needed),
    perMember("concord_agree_member_up", "1 if the etcd member and its node are running.", (member) => member.isUp),
    perMember("concord_agree_member_leader", "1 for the member that this node follows.", (member) => member.role === "leader"),
    single("concord_agree_storage_bytes", "The size of etcd's data file.", (view) => view.bytes),
    single("concord_agree_quota_bytes", "The size of the data file at which etcd refuses writes.", (view) => view.quotaBytes),
    single("concord_agree_restarts_total", "How often this node's etcd process has ended unexpectedly.", (view) => view.restarts),
  ];
}
