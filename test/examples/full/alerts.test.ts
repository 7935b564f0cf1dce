/** Prometheus evaluates the shipped alerts on what running nodes report, and on the same samples with one of them changed to a fault. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { Agent, request } from "undici";
import type { RunningNode } from "../../../lib/server/serve.ts";
import { firingAlerts, RULES, samplesIn, withValue } from "../../support/alerts.ts";
import { startEtcd } from "../../support/etcd.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { startRing } from "../../support/rings.ts";
import { certificatesFor } from "../../support/secrets.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { needTool } from "../../torture/tools.ts";
import { readText } from "../test-lesson.ts";

/** promtool's clock starts at 0. */
const FAULTS: Readonly<Record<string, readonly [metric: string, value: number]>> = {
  ConcordNodeDown: ["up", 0],
  ConcordNetworkSplit: ["concord_peer_up", 0],
  ConcordNodeTakesNoWrites: ["concord_ready", 0],
  ConcordDiskNearlyFull: ["concord_disk_free_bytes", 1e9],
  ConcordPartitionsUnavailable: ["concord_ring_partitions_unavailable", 1],
  ConcordNoMajority: ["concord_agree_majority", 0],
  ConcordNoPrimary: ["concord_primary", 0],
  ConcordTwoPrimaries: ["concord_primary", 1],
  ConcordNoSecondCopy: ["concord_primary_second_copy", 0],
  ConcordNodeCutOff: ["concord_voters_cut_off", 1],
  ConcordNoSpareVoter: ["concord_voters_spare", 0],
  ConcordVoterDiskFull: ["concord_voter_disk_full", 1],
  ConcordVotersPending: ["concord_voters_pending", 1],
  ConcordWasSplit: ["concord_primary_split_timestamp_seconds", 4_000],
  ConcordPartitionsShort: ["concord_ring_partitions_short", 1],
  ConcordNodesDiffer: ["concord_peer_lag_seconds", 700],
  ConcordKeysLost: ["concord_lost_keys", 1],
  ConcordNoBackup: ["concord_backup_failed", 1],
  ConcordCertificateEnds: ["concord_certificate_expiry_timestamp_seconds", 20 * 86_400],
  ConcordRenewalRefused: ["concord_certificate_renewal_refused", 1],
  ConcordClockOff: ["concord_clock_offset_seconds", -90],
  ConcordRemovalLags: ["concord_removal_lag_seconds", 7_200],
};

test("each alert is silent on healthy nodes, and fires alone on its fault", async (t) => {
  needTool("promtool");
  const [home, etcd] = [await temporaryFolder(t), await startEtcd()];
  t.teardown(() => etcd.stop());
  const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const backups = { folder: join(home, "backups"), everyMs: 86_400_000, keep: 1 };
  const secured = await startTestNode(t, { tls, backups, folder: join(home, "data") });
  const bare = await startTestNode(t, {});
  const [member] = await startRing(t, 2, () => ({ copies: 2, agree: { endpoints: [etcd.url] } }));
  const scrape = async ({ url }: RunningNode): Promise<string> => {
    const dispatcher = new Agent({ connect: { ca: readFileSync(tls.ca) } });
    t.teardown(() => dispatcher.destroy());
    return (await request(`${url}/metrics`, { dispatcher })).body.text();
  };
  const pair = await startCluster(t, 2, { primary: true, failoverMs: 60_000 });
  const nodes = [secured, bare, member!, ...pair];
  await Promise.all(nodes.map(({ ready }) => ready));
  await until("all copies", async () => (await scrape(member!)).includes("\nconcord_ring_partitions_short 0\n"));
  for (const node of pair)
    await until("a second copy", async () => (await scrape(node)).includes("\nconcord_primary_second_copy 1\n"), pair);
  const voters = ["a", "b", "c"];
  const three = await startCluster(t, 3, (at) => ({ name: voters[at]!, folder: join(home, voters[at]!), voters }));
  for (const node of three)
    await until("all voters", async () => /_second_copy 1\n[^]*\nconcord_voters_spare 1\n[^]*_pending 0/.test(await scrape(node)), three);
  const all = [...nodes, ...three];
  const texts = await Promise.all(all.map(scrape));
  t.notRegex(texts[1]!, /^concord_(?:certificate_expiry_timestamp_seconds|disk_free_bytes|primary) /m);
  t.notRegex(texts[2]!, /^concord_agree_(?:quota_bytes|restarts_total) /m, "an external etcd has neither");

  // The disk of this machine may really be nearly full.
  const healthy = withValue(
    texts.flatMap((text, i) => samplesIn(text, new URL(all[i]!.address).host, i < nodes.length ? "concord" : "voters")),
    "concord_disk_free_bytes",
    1e10,
  );
  t.deepEqual(Object.keys(FAULTS), readText(RULES).match(/(?<=alert: )\w+/g));
  t.deepEqual(await firingAlerts(home, healthy), []);
  for (const [alert, [metric, value]] of Object.entries(FAULTS))
    t.deepEqual(await firingAlerts(home, withValue(healthy, metric, value)), [alert]);
});
