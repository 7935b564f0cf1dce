/** An address that has never answered changes neither what a node accepts nor how it stores it. */
import test from "ava";
import { startTestNode, until } from "../support/nodes.ts";
import { freePort } from "../support/ports.ts";
import { temporaryFolder } from "../support/teardown.ts";

test("a field that is set beside a concurrent deletion does not bring back the other fields", async (t) => {
  const [silent, first, second] = [await freePort(), await freePort(), await freePort()].map((port) => ({
    port,
    url: `http://localhost:${port}`,
  }));
  const optionsOf = async ({ port }: { port: number }, other: string) => ({
    port,
    folder: await temporaryFolder(t),
    peers: [other, silent!.url],
  });
  const [ofA, ofB] = [await optionsOf(first!, second!.url), await optionsOf(second!, first!.url)];
  let [a, b] = [await startTestNode(t, ofA), await startTestNode(t, ofB)];
  await a.command("HSET session user ann cart full");
  await until("both have the session", () => a.kv.hash() === b.kv.hash(), [a, b]);
  await b.stop();
  await a.command("DEL session");
  await a.stop();
  b = await startTestNode(t, ofB);
  await b.command("HSET session seen now");
  a = await startTestNode(t, ofA);
  await until("they have merged", () => a.kv.hash() === b.kv.hash(), [a, b]);
  for (const node of [a, b]) t.is(await node.command("HKEYS session"), '1) "seen"');
});

test("streams, consumer groups and binary keys work", async (t) => {
  const node = await startTestNode(t, { peers: [`http://localhost:${await freePort()}`] });
  const replies = [await node.command("XADD s 1 f v"), await node.command("XGROUP CREATE s g 0"), await node.command('SET "\\xff" 1')];
  t.deepEqual(replies, ['"1-0"', "OK", "OK"]);
});
