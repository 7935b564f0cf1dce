/** Agreed keys in a real etcd answer over HTTP and Redis as ordinary keys do, apart from what needs siblings. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import fc from "fast-check";
import { findMismatches } from "../api/redis/compare.ts";
import { DIFFERENCES } from "../api/redis/differences.ts";
import { anyProgram } from "../api/redis/random-commands.ts";
import { connectResp } from "../api/redis/resp-client.ts";
import { useEveryRoute } from "../api/routing/every-route.ts";
import { send } from "../support/http.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { holdsAsync } from "../support/property.ts";
import { startEtcd } from "../support/etcd.ts";

async function startBoth(t: ExecutionContext, prefix: string): Promise<readonly [plain: TestNode, agreed: TestNode]> {
  const etcd = await startEtcd(t);
  const agreed = await startTestNode(t, { agree: { endpoints: [etcd.url] }, merge: [{ prefix, policy: "agreed" }] });
  await until(t, "the prefix is active", async () => (await send(agreed.url, "GET", `/v1/kv/${prefix}a`)).status === 404, [agreed]);
  return [await startTestNode(t), agreed];
}

test("every route answers as for ordinary keys, except where a key would get a second value", async (t) => {
  const [plain, agreed] = await startBoth(t, "lock:");
  const [expected, actual] = await Promise.all([useEveryRoute(plain.url, "lock:"), useEveryRoute(agreed.url, "lock:")]);
  t.deepEqual(actual.filter((line, at) => line !== expected[at]).map((line) => line.slice(0, 400)), []);
  t.is(agreed.kv.status().keys, 0);
});

test("random Redis programs get the same replies as on ordinary keys", async (t) => {
  const [plain, agreed] = await startBoth(t, "");
  const [expected, actual] = [await connectResp(t, plain.port), await connectResp(t, agreed.port)];
  const property = fc.asyncProperty(anyProgram, async (program) => {
    for (const mismatch of await findMismatches(expected, actual, program))
      assert.ok(DIFFERENCES["error text"]!.explains!(mismatch), JSON.stringify({ ...mismatch, earlier: undefined }));
  });
  await holdsAsync(t, property, { numRuns: 10, unbiased: true });
});
