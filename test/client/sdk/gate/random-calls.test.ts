/** Calls that are not awaited get the results of a Map, as they do one at a time: in every mode, for each kind of client. */
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { PATIENT } from "../../../server/forwarding/support.ts";
import { startVoters, startWithPrimary } from "../../../server/primary/support.ts";
import { longTest } from "../../../support/long.ts";
import { startTestNode, type TestNode } from "../../../support/nodes.ts";
import { connect, PATIENCE_MS } from "../../../support/patience.ts";
import { holds } from "../../../support/property.ts";
import { openProxy, type Tap } from "../../../support/proxy.ts";
import { startRing } from "../../../support/rings.ts";
import { anyCalls, checkCalls, MERGE as merge } from "../random-calls.ts";

async function check(t: ExecutionContext, node: TestNode, numRuns: number): Promise<void> {
  const client = connect(node.url);
  const forwarded = connect({ nodes: [node.url], direct: false, database: 3 });
  const stores = [client, client.session(), forwarded, node.connect({ timeoutMs: PATIENCE_MS })];
  const property = fc.asyncProperty(anyCalls, async (calls) => {
    await checkCalls(client, calls, "alone");
    for (const store of stores) await checkCalls(store, calls, "together");
  });
  await holds(t, property, { numRuns });
}

test("random calls on one node", async (t) => check(t, await startTestNode(t, { merge }), 10));

test("random calls on a ring", async (t) => check(t, (await startRing(t, 3, () => ({ ...PATIENT, merge })))[0]!, 3));

test("random calls through a follower", async (t) => check(t, (await startWithPrimary(t, 2, () => ({ merge })))[1], 3));

longTest("random calls with voters", async (t) => check(t, (await startVoters(t, 3, () => ({ ...PATIENT, merge }))).nodes[1], 10));

longTest("random calls through connections that break, beside an address that refuses", async (t) => {
  const node = await startTestNode(t, { merge });
  let requests = 0;
  let breaksEvery = Infinity;
  const tap: Tap = (connection) => (chunk, direction) => {
    if (direction !== "up" || !/^(?:GET|PUT|POST|DELETE) /.test(chunk.toString("latin1", 0, 7)) || ++requests % breaksEvery !== 0) return;
    connection.fault = { kind: requests % 2 === 0 ? "reset midway" : "close midway", bytes: (requests % 5) * 150 };
  };
  const [first, closed, second] = await Promise.all([0, 1, 2].map(() => openProxy(t, node.port, { tap })));
  await closed!.close();
  const store = connect({ nodes: [first!.url, closed!.url, second!.url] });
  let faults = 0;
  const property = fc.asyncProperty(anyCalls, fc.integer({ min: 5, max: 30 }), async (calls, every) => {
    breaksEvery = every;
    faults += await checkCalls(store, calls, "with faults");
  });
  await holds(t, property, { numRuns: 150 });
  t.not(faults, 0);
});
