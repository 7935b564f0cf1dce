/** The linearizable store with the /key routes, which is configured by RAFT variables. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { freePorts, isFree } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import { openShell } from "../shell.ts";

needTool("etcd");

test("four nodes, started one after another, are one store that outlives its first leader", async (t) => {
  const { start, curl, folder } = await openShell(t);
  /** Repeats a request that has no effect while the node answers 503. */
  const settled = (words: string) => waitFor(words, () => curl(words).then((answer) => !answer.startsWith("503") && answer));
  const launch = async (name: string, target = "") => {
    const [port, raftPort] = (await freePorts(2)) as [number, number];
    t.teardown(() => waitFor("etcd to end", () => isFree(raftPort)).then(() => undefined));
    const raft = `RAFT_BIND_ADDR=127.0.0.1:${raftPort} RAFT_JOIN_ADDR=${target} RAFT_DIR=raft/${name}`;
    // etcd refuses to start with a variable that repeats one of its flags.
    const node = start(`NODE_ID=${name} PORT=${port} ${raft} ETCD_NAME=other concord`);
    await node.prints("listens on");
    t.is(await settled(`localhost:${port}/health`), '200 {"status":"ok"}');
    return { at: `localhost:${port}`, raftPort, node };
  };
  const first = await launch("app1");
  await settled(`${first.at}/readyz`);
  t.regex(await curl(`${first.at}/key/key1`), /^404/);
  t.is(await curl(`${first.at}/key -d '{"key1":"value1"}'`), '200 {"key1":"value1"}');
  t.regex(await curl(`${first.at}/key -d '{"a":"1","b":"2"}'`), /^400 \{"message":/);
  const others = [];
  for (const name of ["app2", "app3", "app4"]) others.push(await launch(name, first.at));
  for (const { at } of [first, ...others])
    t.is(await settled(`${at}/key -d '{"key1":"other"}'`), '409 {"message":"key key1 already exists"}');
  t.true(existsSync(join(folder, "raft/app4/agree/etcd")));

  const joining = (body: object): string => `${first.at}/join -d '${JSON.stringify(body)}'`;
  for (const [i, { at, raftPort }] of others.entries()) {
    const body = { node_id: `app${i + 2}`, address: i === 0 ? at : `127.0.0.1:${raftPort}` };
    t.is(await settled(joining(body)), `200 {"message":"node app${i + 2} joined successfully"}`);
  }
  t.regex(await curl(joining({ node_id: "app5" })), /^400 \{"message":"\\"address\\" must be/);
  t.regex(await curl(joining({ node_id: "app5", address: `127.0.0.1:${(await freePorts(1))[0]}` })), /^502 .*cannot join/);

  await first.node.kill("SIGKILL");
  await waitFor("its etcd to end", () => isFree(first.raftPort));
  t.is(await settled(`${others[0]!.at}/key/key1`), '200 {"key1":"value1"}');
  t.is(await settled(`-X DELETE ${others[1]!.at}/key/key1`), '200 {"message":"key deleted successfully"}');
  t.is(await settled(`${others[2]!.at}/key/key1`), `404 {"message":"key 'key1' not found"}`);
});

test("nodes that join with one NODE_ID keep a folder per port, whichever starts first, and --agree flags need no --agree", async (t) => {
  const { start, run, curl, folder } = await openShell(t);
  const ports = await freePorts(8);
  const command = (n: number): string => {
    const raft = `RAFT_BIND_ADDR=127.0.0.1:${ports[4 + n]} RAFT_JOIN_ADDR=${n === 0 ? "" : `localhost:${ports[0]}`}`;
    return `NODE_ID=${n === 0 ? "app1" : "app2"} PORT=${ports[n]} ${raft} concord --agree-election=1000`;
  };
  const launch = async (n: number) => {
    t.teardown(() => waitFor("etcd to end", () => isFree(ports[4 + n]!)).then(() => undefined));
    const node = start(command(n));
    return { ...node, line: await node.prints("keeps its data in") };
  };
  const hasVoters = (count: number) =>
    waitFor(`${count} voters`, async () =>
      new RegExp(`"hasMajority":true,"voters":${count},`).test(await curl(`localhost:${ports[0]}/status`)),
    );
  await launch(0);
  const [second, third] = [await launch(1), await launch(2)];
  await third.prints("another node has NODE_ID=app2 too");
  await hasVoters(3);
  await Promise.all([second.kill("SIGTERM"), third.kill("SIGTERM")]);
  t.regex((await launch(2)).line, new RegExp(`data/app2-${ports[2]}$`));
  t.regex((await launch(1)).line, /data\/app2$/);
  await hasVoters(3);

  const repeated = await run(`NODE_ID=app1 PORT=${ports[3]} RAFT_BIND_ADDR=127.0.0.1:${ports[7]} concord`);
  t.regex(repeated.output, /already open.*does another have NODE_ID=app1\?/);
  t.false(existsSync(join(folder, `data/app1-${ports[3]}`)));
});
