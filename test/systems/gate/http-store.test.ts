/** The HTTP store that pings its peers: the base protocol. */
import test from "ava";
import { freePorts } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { openShell } from "../shell.ts";

const JSON_HEADER = "-H 'Content-Type: application/json'";

test("three nodes start from flags in each spelling, serve the base routes, and log what they see", async (t) => {
  const { start, run, curl } = await openShell(t);
  const [a, b, c] = (await freePorts(3)) as [number, number, number];
  const [A, B, C] = [a, b, c].map((port) => `localhost:${port}`);
  t.regex((await run(`concord --port=${a}`)).output, /--peers is missing/);

  const first = start(`concord --port=${a} --peers=http://${B},http://${C} --pingfreq=1 --timeout=15`);
  await first.prints("listens on");
  t.is(await curl(`${A}/ping`), '200 {"message":"pong"}');
  t.regex(await curl(`-X POST ${A}/store -d '{"key":"hello","value":"world"}' ${JSON_HEADER}`), /^200 \{"key":"hello","stored":true/);

  const second = start(`concord --port ${b} --peers http://${A},http://${C} --merge 'set/:=union'`);
  start(`concord -port=${c} -peers=http://${A},http://${B} -pingfreq=10 -timeout=15`);
  await Promise.all([first.prints(`Peer http://${B} is up`), first.prints("All peers are up")]);
  await second.prints('uses the policy union for keys that start with "set/:"');
  const reads = (node: string | undefined, key: string, value: string) =>
    waitFor(`${key} at ${node}`, async () => (await curl(`${node}/store/key?key=${key}`)) === `200 {"value":"${value}"}`);
  await reads(B, "hello", "world");
  t.is(await curl(`-X GET ${B}/store/key -d '{"key":"hello"}' ${JSON_HEADER}`), '200 {"value":"world"}');
  t.is(await curl(`${B}/store/key?key=none`), '404 {"error":"Key not found"}');
  t.regex(await curl(`-X POST ${B}/store -d '{"key":"hello","value":"again"}'`), /^200 /);
  await reads(C, "hello", "again");

  const replicated = '200 {"message":"Key-value pair replicated successfully"}';
  t.is(await curl(`-X POST ${A}/replicate -d '{"key":"k","value":"v"}'`), replicated);
  t.is(await curl(`-X POST ${A}/replicate -d '[{"key":"l","value":"w"}]'`), replicated);
  t.is(
    (await curl(`${A}/store`)).replaceAll("\n", ""),
    '200 [{"key":"hello","value":"again"},{"key":"k","value":"v"},{"key":"l","value":"w"}]',
  );
  const hash = await curl(`${A}/store/hash`);
  t.regex(hash, /^200 \{"hash":"[0-9a-f]+"\}$/);
  for (const node of [B, C]) await waitFor(`the same hash at ${node}`, async () => (await curl(`${node}/store/hash`)) === hash);

  t.regex(await curl(`-i -X DELETE ${A}/ping`), /^405 .*^allow: GET/ims);
  t.regex(await curl(`${A}/store -d '{"key":'`), /^400 \{"error":/);
  t.regex(await curl(`${A}/store -d '{"value":1}'`), /^400 \{"error":".*key/);
  t.regex(await curl(`${A}/store -d '{"key":1,"value":1}'`), /^400 \{"error":".*key/);

  await second.kill("SIGKILL");
  await first.prints(`Peer http://${B} is down: `);
  t.regex(await curl(`${A}/store -d '{"key":"missed","value":"it"}'`), /^200 /);
  const returned = start(`concord --port=${b} --peers=http://${A},http://${C} --data=empty`);
  await reads(B, "missed", "it");
  t.is(await curl(`${A}/store/key?key=hello`), '200 {"value":"again"}', "an empty node erases nothing");
  await waitFor("the comparison in a log", () =>
    [...first.lines, ...returned.lines].some((line) => /store hashes (differ, replicating|match, no replication needed)$/.test(line)),
  );
});
