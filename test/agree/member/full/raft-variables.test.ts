/** The RAFT variables on an existing data folder. test/systems/full/raft-store.test.ts starts a new cluster from them. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { startWithRaftVariables } from "../../../../cmd/cli/raft-variables.ts";
import { startNode } from "../../../../lib/server/serve.ts";
import { logInto } from "../../../support/nodes.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { needTool } from "../../../torture/tools.ts";

needTool("etcd");

async function send(port: number, method: string, path: string, body?: object): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, ...(body && { body: JSON.stringify(body) }) });
  return `${response.status} ${await response.text()}`;
}

test("a folder that holds keys keeps its mode and its place, and an empty one is converted", async (t) => {
  const home = await temporaryFolder(t);
  const given = { port: 0, peers: [], folder: join(home, "data"), log: logInto([]) };
  const env = { NODE_ID: "app1", PORT: "0", RAFT_DIR: join(home, "raft"), RAFT_BIND_ADDR: ":0" };
  const start = () =>
    startWithRaftVariables(given, { env, flags: { data: undefined, agree: undefined, etcd: undefined }, start: startNode });
  const before = await startNode(given);
  await before.kv.write([{ key: "old", value: Buffer.from("1") }]);
  await before.stop();

  const kept = await start();
  t.teardown(() => kept.node.stop());
  t.is(await send(kept.node.port, "GET", "/key/old"), '200 {"old":1}');
  t.regex(kept.warnings.join("\n"), /^RAFT_DIR is ignored.*\n.*To convert: run concord export/);
  t.false(existsSync(join(given.folder, "agree")));
  await kept.node.kv.write([{ key: "old", value: undefined }]);
  await kept.node.stop();

  const converted = await start();
  t.teardown(() => converted.node.stop());
  t.deepEqual(converted.options.merge, [{ prefix: "", policy: "agreed" }]);
  t.true(existsSync(join(given.folder, "agree")));
});
