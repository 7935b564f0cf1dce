/** Plain `concord`, started from the variables of a consensus-based store. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { startWithRaftVariables } from "../../../cmd/cli/raft-variables.ts";
import { startNode } from "../../../lib/server/serve.ts";
import { keepLines, plainEnvironment, temporaryFolder, waitFor } from "../../e2e/support.ts";
import { MAIN } from "../../support/launch.ts";
import { logInto } from "../../support/nodes.ts";
import { freePorts, isFree } from "../../support/ports.ts";

async function send(port: number, method: string, path: string, body?: object): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, ...(body && { body: JSON.stringify(body) }) });
  return `${response.status} ${await response.text()}`;
}

/** Repeats a request that has no effect while the node answers 503. */
function settled(...request: Parameters<typeof send>): Promise<string> {
  return waitFor(`${request[1]} ${request[2]}`, () => send(...request).then((answer) => !answer.startsWith("503") && answer));
}

async function launch(t: ExecutionContext, home: string, name: string, joinPort?: number) {
  const [port, raftPort] = (await freePorts(2)) as [number, number];
  const variables = { NODE_ID: name, PORT: `${port}`, RAFT_BIND_ADDR: `127.0.0.1:${raftPort}`, RAFT_DIR: join(home, name) };
  const target = joinPort === undefined ? "" : `localhost:${joinPort}`;
  // etcd refuses to start with a variable that repeats one of its flags.
  const child = spawn(process.execPath, MAIN, { env: { ...plainEnvironment(), ...variables, RAFT_JOIN_ADDR: target, ETCD_NAME: "other" } });
  const lines: string[] = [];
  for (const stream of [child.stdout, child.stderr]) keepLines(stream, lines);
  const exited = once(child, "close");
  const kill = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
    await waitFor("etcd to end", () => isFree(raftPort));
  };
  t.teardown(kill);
  t.teardown(() => void (t.passed || t.log(lines.join("\n"))));
  t.is(
    await waitFor(`${name} to start`, () =>
      send(port, "GET", "/health").then(
        (text) => text.startsWith("200") && text,
        () => false,
      ),
    ),
    '200 {"status":"ok"}',
  );
  return { port, raftPort, kill };
}

test("four nodes, started one after another, are one store", async (t) => {
  const home = await temporaryFolder(t);
  const first = await launch(t, home, "app1");
  t.regex(await settled(first.port, "GET", "/key/key1"), /^404/);
  t.is(await send(first.port, "POST", "/key", { key1: "value1" }), '200 {"key1":"value1"}');
  const others = [];
  for (const name of ["app2", "app3", "app4"]) others.push(await launch(t, home, name, first.port));
  for (const { port } of [first, ...others])
    t.is(await settled(port, "POST", "/key", { key1: "other" }), '409 {"message":"key key1 already exists"}');
  t.true(existsSync(join(home, "app4/agree/etcd")));

  for (const [at, { port, raftPort }] of others.entries()) {
    const body = { node_id: `app${at + 2}`, address: at === 0 ? `localhost:${port}` : `127.0.0.1:${raftPort}` };
    t.is(await settled(first.port, "POST", "/join", body), `200 {"message":"node app${at + 2} joined successfully"}`);
  }
  t.regex(await send(first.port, "POST", "/join", { node_id: "app5" }), /^400 \{"message":"\\"address\\" must be/);
  t.regex(
    await send(first.port, "POST", "/join", { node_id: "app5", address: `127.0.0.1:${(await freePorts(1))[0]}` }),
    /^502 .*cannot join/,
  );

  await first.kill();
  t.is(await settled(others[0]!.port, "GET", "/key/key1"), '200 {"key1":"value1"}');
  await settled(others[1]!.port, "DELETE", "/key/key1");
  t.is(await settled(others[2]!.port, "GET", "/key/key1"), `404 {"message":"key 'key1' not found"}`);
});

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
