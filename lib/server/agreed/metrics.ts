/** The metrics of the etcd group. A node without --agree has none of them. */
import type { AgreementView } from "../../core/interface/status.ts";
import type { Family } from "../../runtime/metrics.ts";

export function agreementMetrics(view: () => AgreementView): Family[] {
  const single = (name: string, help: string, read: (group: AgreementView) => number | boolean | undefined): Family => ({
    kind: name.endsWith("_total") ? "counter" : "gauge",
    name,
    help,
    read: () => [read(view())].flatMap((value) => (value === undefined ? [] : { value: Number(value) })),
  });
  const perMember = (name: string, help: string, read: (member: AgreementView["members"][number]) => boolean | undefined): Family => ({
    kind: "gauge",
    name,
    help,
    labels: ["member"],
    read: () =>
      view().members.flatMap((member) =>
        read(member) === undefined ? [] : { labels: { member: member.name }, value: Number(read(member)) },
      ),
  });
  return [
    single("concord_agree_majority", "1 if this node reaches etcd's leader, and so can serve agreed keys.", (group) => group.hasMajority),
    single("concord_agree_voters", "The voting members of the etcd group.", (group) => group.voters),
    single("concord_agree_voters_needed", "How many voters are a majority.", (group) => group.needed),
    perMember("concord_agree_member_up", "1 if the etcd member and its node are running.", (member) => member.isUp),
    perMember("concord_agree_member_leader", "1 for the member that this node follows.", (member) => member.role === "leader"),
    single("concord_agree_storage_bytes", "The size of etcd's data file.", (group) => group.bytes),
    single("concord_agree_quota_bytes", "The size of the data file at which etcd refuses writes.", (group) => group.quotaBytes),
    single("concord_agree_restarts_total", "How often this node's etcd process has ended unexpectedly.", (group) => group.restarts),
  ];
}
