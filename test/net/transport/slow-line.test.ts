/** Repairs over a slow line: it is slow, not stuck, and small keys do not wait behind a large one. */
import test from "ava";
import { freePorts, startTestNode, until } from "../../support/nodes.ts";
import { openSlowLine } from "../../support/slow-line.ts";

/**
 * Time-outs that end long before the large value is here. The transport says twice a second that it is on its way, and on a busy machine up to a second
 * late: with a time-out that is hardly longer the value would be asked for again and again.
 */
const TIMES = { timeoutMs: 1_500, tuning: { pingEveryMs: 1, jitterMs: 0, answerTimeoutMs: 2_000 } };
const BYTES_PER_SECOND = 60_000;
const LARGE_BYTES = 300_000;

test("a value that takes several time-outs to come over a slow line comes, and the small ones before it", async (t) => {
  const [port] = (await freePorts(1)) as [number];
  const line = `http://localhost:${await openSlowLine(t, port, BYTES_PER_SECOND)}`;
  const far = await startTestNode(t, { port, address: line, ...TIMES });
  const large = Buffer.from(JSON.stringify("x".repeat(LARGE_BYTES)));
  await far.kv.write([{ key: "large", value: large }]);
  for (let i = 0; i < 50; i++) await far.kv.write([{ key: `small${i}`, value: Buffer.from("1") }]);
  const near = await startTestNode(t, { peers: [line], ...TIMES });
  await until(t, "the small ones are here", () => near.kv.get("small49"), [near]);
  t.is(near.kv.get("large"), undefined, "they have not waited for the large one");
  await until(t, "the large one is here", () => near.kv.get("large"), [near]);
  t.deepEqual(Buffer.from(near.kv.get("large")!.value), large);
  await until(t, "equal hashes", () => near.kv.hash() === far.kv.hash(), [near]);
});
