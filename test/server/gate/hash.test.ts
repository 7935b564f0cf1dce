/** Equal data has one hash, however it has reached the nodes. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { holds } from "../../support/property.ts";
import { hashAt, startRing } from "../../support/rings.ts";
import { startSteadyVoters } from "../primary/support.ts";

interface Pair {
  readonly value: unknown;
  readonly deliveries: readonly { readonly at: number; readonly path: string }[];
}

const anyDelivery = fc.record({ at: fc.nat(2), path: fc.constantFrom("/store", "/replicate") });
const anyPair: fc.Arbitrary<Pair> = fc.record({
  value: fc.constantFrom<unknown>(1, "a", null, [1, 2], { b: 1, a: 2 }),
  deliveries: fc.array(anyDelivery, { minLength: 1, maxLength: 4 }),
});

async function post({ url }: TestNode, path: string, key: string, value: unknown): Promise<void> {
  assert.equal((await send(url, "POST", path, { body: JSON.stringify({ key, value }) })).status, 200);
}

const statusAt = async ({ url }: TestNode) => (await send(url, "GET", "/status")).json;

/** Resolves with whether some key has had equal siblings. */
async function compareWithSingleNode(t: ExecutionContext, nodes: readonly TestNode[], onlyPath?: string): Promise<boolean> {
  const single = await startTestNode(t);
  let hadDuplicates = false;
  const feed = async (pairs: readonly Pair[]): Promise<void> => {
    const sent = pairs.flatMap(({ value, deliveries }, key) => [
      post(single, "/store", `k${key}`, value),
      ...deliveries.map(({ at, path }) => post(nodes[at]!, onlyPath ?? path, `k${key}`, value)),
    ]);
    await Promise.all(sent);
    await agree();
    hadDuplicates ||= nodes.some(({ kv }) => kv.status().count > kv.status().keys);
    for (const key of pairs.keys()) {
      await Promise.all([single, ...nodes].map(({ url }) => send(url, "DELETE", `/store/key?key=k${key}`)));
      if (key === 0) await agree();
    }
    await agree();
  };
  const agree = async (): Promise<void> => {
    const expected = await hashAt(single);
    const isShownBy = async (node: TestNode) => {
      const [{ hash }, { peers }] = [await statusAt(node), node.kv.status()];
      return hash === expected && (await hashAt(node)) === expected && peers.every(({ inSync }) => inSync !== false);
    };
    await until("all nodes to show the single node's hash", async () => (await Promise.all(nodes.map(isShownBy))).every(Boolean), nodes);
  };
  const everywhere = [0, 1, 2].map((at) => ({ at, path: "/replicate" }));
  const examples: [Pair[]][] = [[Array.from({ length: 8 }, () => ({ value: 1, deliveries: everywhere }))]];
  await holds(t, fc.asyncProperty(fc.array(anyPair, { maxLength: 6 }), feed), { numRuns: 20, examples, endOnFailure: true });
  return hadDuplicates;
}

test("a cluster has the hash of a single node with the same pairs, through any mix of /store and /replicate", async (t) => {
  t.true(await compareWithSingleNode(t, await startCluster(t, 3)), "some pair got two dots");
});

longTest("so has a ring, which refuses /replicate", async (t) => {
  t.true(await compareWithSingleNode(t, await startRing(t, 3), "/store"), "some pair got two dots");
});

longTest("so have voters", async (t) => {
  await compareWithSingleNode(t, await startSteadyVoters(t));
});
