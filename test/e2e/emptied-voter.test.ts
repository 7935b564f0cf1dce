/** Five real voters. An emptied one first reaches only a voter that has lost its record, and must still catch up without an operator. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import { VOTERS_FILE } from "../../lib/storage/voter-record.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { primaryOf, sameData, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";

/** The primary must begin a write within its lease, a third of `--failover`, after its followers have died. */
const FLAGS = ["--voters=node1,node2,node3,node4,node5", "--cluster=emptied", "--failover=30"];

function allCount(nodes: readonly NodeProcess[]): Promise<unknown> {
  const hasTwoSpare = async (node: NodeProcess) => (await node.status())?.primary?.voters?.spare === 2;
  return waitFor("all five voters to count", async () => (await Promise.all(nodes.map(hasTwoSpare))).every(Boolean), { nodes });
}

test.serial("an emptied voter catches up by itself, although it has met a write that nobody confirmed", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 5, flags: FLAGS, timeout: 15 });
  await allCount(nodes);
  const old = await primaryOf(nodes);
  const [emptied, ...majority] = nodes.filter((node) => node !== old) as [NodeProcess, ...NodeProcess[]];
  const client = await connectLines(t, old.port);
  t.is(await client("SET confirmed 1"), "+OK");
  await sameData(nodes, 1);

  await Promise.all([emptied, ...majority].map((node) => node.end("SIGKILL")));
  void client("SET unconfirmed 1").catch(() => undefined);
  await waitFor("the primary to store the write", async () => (await old.status())?.keys === 2, { nodes: [old] });
  await old.end("SIGKILL");
  await rm(join(old.options.folder!, VOTERS_FILE));
  await rm(emptied.options.folder!, { recursive: true });

  await Promise.all([old.start(), emptied.start()]);
  t.is((await old.status())?.keys, 2);
  const hasTriedRepair = async () => /^concord_repairs_total\S* [1-9]/m.test((await send(emptied.url, "GET", "/metrics")).text);
  await waitFor("the first repair of the emptied voter to end", hasTriedRepair, { nodes: [emptied] });

  await Promise.all(majority.map((node) => node.start()));
  await allCount(nodes);
  t.deepEqual(Object.keys(await sameData(nodes, 1)), ["confirmed"]);
  // Doctor reports the comparison of the last ping, which may be older than the repair.
  await waitFor("the next comparison", async () => (await emptied.status())?.peers.every(({ inSync }) => inSync), { nodes });
  t.regex((await runCommand(doctor, [`--node=${emptied.url}`])).stdout, /No problems found/);
});
