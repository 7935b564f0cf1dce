/** Repairs over a slow link make progress, and small keys do not wait behind a large one. */
import { randomBytes } from "node:crypto";
import test from "ava";
import { startTestNode, until } from "../../../support/nodes.ts";
import { freePort } from "../../../support/ports.ts";
import { openProxy } from "../../../support/proxy.ts";

/**
 * Timeouts that are much shorter than the transfer of the large value. They cannot be shorter still: the transport reports progress twice a
 * second, up to a second late on a busy machine, and the value would be requested repeatedly.
 */
const TIMES = { timeoutMs: 1_500, tuning: { pingEveryMs: 1, jitterMs: 0, answerTimeoutMs: 2_000 } };
const BYTES_PER_SECOND = 60_000;
const LARGE_BYTES = 300_000;

test("a value whose transfer outlasts several timeouts arrives, after the small ones", async (t) => {
  const port = await freePort();
  const { url: line } = await openProxy(t, port, { fault: { kind: "bandwidth", bytesPerSecond: BYTES_PER_SECOND } });
  const far = await startTestNode(t, { port, address: line, ...TIMES });
  // Random, because the nodes may compress a repair over this link.
  const large = Buffer.from(JSON.stringify(randomBytes(LARGE_BYTES).toString("base64")));
  await far.kv.write([{ key: "large", value: large }]);
  for (let i = 0; i < 50; i++) await far.kv.write([{ key: `small${i}`, value: Buffer.from("1") }]);
  const near = await startTestNode(t, { peers: [line], ...TIMES });
  await until("the small values have arrived", () => near.kv.get("small49"), [near]);
  t.is(near.kv.get("large")?.value.length, undefined, "the small values did not wait for the large one");
  await until("the large value has arrived", () => near.kv.get("large"), [near]);
  t.deepEqual(Buffer.from(near.kv.get("large")!.value), large);
  await until("equal hashes", () => near.kv.hash() === far.kv.hash(), [near]);
});
