/** Each bulk deletion leaves one line in the log of the node that got the request. */
import test from "ava";
import { KeyvConcord } from "../../lib/client/adapters/keyv.ts";
import { THIS_PROCESS } from "../../lib/core/interface/requester.ts";
import { createLog } from "../../lib/runtime/log.ts";
import { createDeletionLog } from "../../lib/server/observability/deletion-log.ts";
import { grpcClient } from "../api/grpc/support.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { logInto, startTestNode, type TestNode } from "../support/nodes.ts";
import { connect } from "../support/patience.ts";
import { clusterKeyFile, tokenFile, WRITE_TOKEN } from "../support/secrets.ts";
import { startWithPrimary } from "./primary/support.ts";

const deletionsIn = ({ lines }: TestNode): string[] => lines.filter((line) => line.includes(" deleted "));
const entries = (prefix: string, length: number) => Array.from({ length }, (_, i) => ({ key: `${prefix}${i}`, value: i }));

test("Redis, HTTP, the client and an adapter log the address, the count and the scope, and no access token", async (t) => {
  const node = await startTestNode(t, { tokenFile: await tokenFile(t), clusterKeyFile: await clusterKeyFile(t) });
  const store = connect({ nodes: [node.url], token: WRITE_TOKEN });
  await store.putMany([...entries("a:", 2_500), ...entries("keyv/", 2), ...entries("b:", 3), ...entries("c:", 4)]);
  await store.database(3).putMany([...entries("a:", 1), ...entries("b:", 2)]);
  await store.deleteMany({ prefix: "a:", match: "a:??*" });
  await store.database(3).deleteMany({ prefix: "a:" });
  await new KeyvConcord(store).clear();
  await store.deleteMany(["b:0", "b:1"]);
  const send = await connectLines(t, node.port);
  for (const line of [`AUTH ${WRITE_TOKEN}`, "SELECT 3", "FLUSHDB now", "FLUSHDB", "FLUSHALL"]) await send(line);
  await node.command("FLUSHDB");
  t.deepEqual(deletionsIn(node), [
    '127.0.0.1 deleted 2490 keys in database 0: batch "prefix=a:&match=a:??*"',
    '127.0.0.1 deleted 1 key in database 3: prefix "a:"',
    '127.0.0.1 deleted 2 keys in database 0: batch "clear prefix=keyv/"',
    "127.0.0.1 deleted 2 keys in database 3: FLUSHDB",
    "127.0.0.1 deleted 15 keys in all databases: FLUSHALL",
    "this process deleted 0 keys in database 0: FLUSHDB",
  ]);
  t.false(node.lines.join().includes(WRITE_TOKEN));
});

test("a gRPC client's deletion at a follower is logged there, and only there", async (t) => {
  const [primary, follower] = await startWithPrimary(t, 2);
  await primary.command("SET a 1");
  await grpcClient(t, follower.port, "clusterpb.proto", "clusterpb.ClusterNode").call("RunCommand", { command: "FLUSHALL" });
  t.deepEqual([primary, follower].map(deletionsIn), [[], ["127.0.0.1 deleted 1 key in all databases: FLUSHALL"]]);
});

function startLog() {
  const lines: string[] = [];
  let nowMs = 0;
  const log = createDeletionLog(logInto(lines), () => nowMs);
  const client = { ...THIS_PROCESS, address: "127.0.0.2" };
  return {
    lines,
    log,
    add: (scope: string, keys: number, mayContinue = false) => log.add({ client, kind: "prefix", scope, database: 0, keys, mayContinue }),
    flush: () => log.add({ client, kind: "FLUSHALL", database: undefined, keys: 7 }),
    pass: (ms: number) => {
      nowMs += ms;
      log.onTick!();
    },
  };
}

test("a loop gets five lines and a summary each minute, and hides neither its largest deletion nor another command", (t) => {
  const { lines, add, flush, pass } = startLog();
  for (let i = 0; i < 1_000; i++) add(`s${i}`, i === 500 ? 9_000 : 1);
  flush();
  pass(59_000);
  t.deepEqual(lines.slice(4), [
    '127.0.0.2 deleted 1 key in database 0: prefix "s4"',
    "127.0.0.2 deleted 7 keys in all databases: FLUSHALL",
  ]);
  pass(1_000);
  add("next", 2);
  pass(60_000);
  t.deepEqual(lines.slice(6), [
    '127.0.0.2 deleted 9000 keys in database 0: prefix "s500" (the largest of 995 more in the last minute, which together deleted 9994)',
    '127.0.0.2 deleted 2 keys in database 0: prefix "next"',
  ]);
});

test("the requests of one deletion share a line, also if its client gives up or the node stops", async (t) => {
  const { lines, log, add, pass } = startLog();
  add("a", 1_000, true);
  add("b", 1_000, true);
  pass(5_000);
  add("a", 5);
  pass(5_000);
  add("c", 1_000, true);
  t.is(lines.length, 2);
  await log.close!();
  t.deepEqual(
    lines.map((line) => /(\d+) keys.*"(.)"/.exec(line)!.slice(1).join()),
    ["1005,a", "1000,b", "1000,c"],
  );
});

test("a scope cannot break, colour or reverse its line", (t) => {
  const written: string[] = [];
  const log = createDeletionLog(createLog("n1", { stream: { write: (text: string) => written.push(text) > 0 } }));
  log.add({ client: THIS_PROCESS, kind: "prefix", scope: '"\n\u001b[31m\u009b\u2028\u202e%s', database: 0, keys: 0 });
  t.deepEqual(written, ['[n1] this process deleted 0 keys in database 0: prefix "\\"\\n\\u001b[31m???%s"\n']);
});
