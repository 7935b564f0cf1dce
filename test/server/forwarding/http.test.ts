/** The HTTP routes on nodes of a real ring that do not hold the keys. */
import test from "ava";
import { useEveryRoute } from "../../api/routing/every-route.ts";
import { startTestNode } from "../../support/nodes.ts";
import { startRing } from "../../support/rings.ts";

/** A ring words the limit on `r` and `w` differently. */
const comparable = (log: readonly string[]): string[] =>
  log.map((line) => line.replace("the key is stored on", "this node knows of").replaceAll(',{name,address,"holds":"unknown"}', ""));

test("every route answers on each node of a ring as on a node that stores all keys", async (t) => {
  const [plain, nodes] = await Promise.all([startTestNode(t), startRing(t, 2, () => ({ copies: 1 }))]);
  // The tags are in one partition, so one node holds both and the other forwards.
  for (const [at, node] of nodes.entries()) {
    const [expected, actual] = await Promise.all([plain, node].map(({ url }) => useEveryRoute(url, `{t}${at}`)));
    t.deepEqual(comparable(actual!), comparable(expected!));
  }
});
