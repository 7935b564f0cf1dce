/** The last release forwards a change of members that has conditions under a name of its own (lib/core/wire/release-14.ts). */
import test from "ava";
import { send } from "../support/http.ts";
import { primaryOf, startProcessCluster } from "../support/process-clusters.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

test("each version checks the conditions that the other forwards to it", async (t) => {
  const program = await releasedProgram(t, NEWEST);
  const each = (at: number) => (at === 0 ? { program } : {});
  const { nodes } = await startProcessCluster(t, { count: 2, timeout: 15, flags: ["--primary", "--failover=15"], each });
  for (const [at, primary] of nodes.entries()) {
    const follower = nodes[1 - at]!;
    if ((await primaryOf(nodes)) !== primary) await primary.client.request("POST", `/v1/primary?to=${primary.name}`);
    await waitFor("the handover", async () => (await primaryOf(nodes)) === primary, { nodes });
    const body = JSON.stringify({ type: "hash", set: [{ name: "a", value: "1" }], expect: [{ member: "a" }] });
    const create = async () => (await send(follower.url, "POST", `/v1/collections/${primary.name}`, { body })).status;
    t.deepEqual([await create(), await create()], [200, 412]);
  }
});
