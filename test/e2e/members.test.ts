/** Members join and leave through commands, and through the environment variables of a Compose file. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import test from "ava";
import { forget, leave, members } from "../../cmd/commands/members.ts";
import { readMembersFile } from "../../lib/server/members-file.ts";
import { runCommand } from "../cmd/terminal.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { freePorts, keepLines, plainEnvironment, temporaryFolder, waitFor } from "./support.ts";

interface Listed {
  readonly members: readonly { readonly name: string; readonly state: string; readonly inSync?: boolean }[];
}

const listed = async (url: string): Promise<string[]> => {
  const { stdout } = await runCommand(members, [`--node=${url}`, "--json"]);
  return (JSON.parse(stdout) as Listed).members.map(({ name, state }) => `${name} ${state}`).sort();
};

test("nodes that know one member discover all; forget rejects a member that is up and removes one that is down", async (t) => {
  const folder = await temporaryFolder(t);
  const start = (name: string, more: object): Promise<TestNode> =>
    startTestNode(t, { name, peers: [], folder: join(folder, name), ...more });
  const one = await start("one", {});
  const two = await start("two", { join: [one.address] });
  const three = await start("three", { peers: [two.address] });
  const all = ["one up", "three up", "two up"];
  for (const { url } of [one, two, three])
    await until(t, "all members are discovered", async () => (await listed(url)).join() === all.join(), [one, two, three]);
  await two.kv.write([{ key: "k", value: Buffer.from("1") }], { copies: 3 });
  t.deepEqual((await runCommand(forget, ["three", `--node=${one.url}`])).exitCode, 3, "it is up");
  await three.stop();
  await until(t, "three is down", async () => (await listed(one.url)).includes("three down"), [one, two]);
  t.like(await runCommand(forget, ["three", `--node=${one.url}`]), { exitCode: 0, stdout: "three is forgotten\n" });
  for (const { url } of [one, two])
    await until(t, "three is removed", async () => (await listed(url)).join() === "one up,two up", [one, two]);
  await t.throwsAsync(two.kv.write([{ key: "k", value: Buffer.from("2") }], { copies: 3 }), { code: "invalid" });
  const back = await start("three", { peers: [one.address] });
  await until(t, "it is back", async () => (await listed(two.url)).join() === all.join(), [one, two, back]);
});

test("NODE_ID, HOST, PORT and SEED_NODE_ADDR form a cluster; a leaving node transfers its data and exits", async (t) => {
  const folder = await temporaryFolder(t);
  const [first, second] = (await freePorts(2)) as [number, number];
  const start = (name: string, port: number, more: Record<string, string>) => {
    const env = { ...plainEnvironment(), NODE_ID: name, HOST: "localhost", PORT: String(port), HEARTBEAT_INTERVAL: "1s", ...more };
    const child = spawn(process.execPath, [...MAIN, "serve", `--data=${join(folder, name)}`], {
      cwd: ROOT,
      env,
      stdio: ["ignore", "pipe", "pipe"],
    });
    const lines: string[] = [];
    for (const stream of [child.stdout, child.stderr]) keepLines(stream, lines);
    t.teardown(() => void child.kill("SIGKILL"));
    return { url: `http://127.0.0.1:${port}`, lines, ended: new Promise((resolve) => child.once("close", resolve)) };
  };
  // A Compose file passes unset variables as empty strings.
  const one = start("one", first, { SEED_NODE_ADDR: "", TLS_CERT_PATH: "", TLS_KEY_PATH: "", GOSSIP_PEER_COUNT: "", MESSAGE_TIMEOUT: "" });
  const two = start("two", second, { SEED_NODE_ID: "one", SEED_NODE_ADDR: `localhost:${first}` });
  const knows = (names: string) => async () => (await listed(one.url).catch(() => [])).join() === names;
  await waitFor("both to know each other", knows("one up,two up"));
  const written = await fetch(`${two.url}/v1/kv/only-here`, { method: "PUT", body: "1" });
  t.is(written.status, 200);
  t.like(await runCommand(leave, ["two", `--node=${one.url}`]), { exitCode: 0, stdout: "two has left the cluster\n" });
  t.is(await two.ended, 0, two.lines.join("\n"));
  t.is(await (await fetch(`${one.url}/v1/kv/only-here`)).text(), "1");
  t.true(await knows("one up")());
  t.like(
    await runCommand(leave, [`--node=${one.url}`]),
    { exitCode: 3 },
    "the last node cannot leave, because no peer can receive its data",
  );
});

test("a stopping node saves a member that it discovered since its last tick", async (t) => {
  const folder = join(await temporaryFolder(t), "first");
  const first = await startTestNode(t, { folder });
  const second = await startTestNode(t, { join: [first.url] });
  await until(t, "they have met", () => [first, second].every(({ kv }) => kv.status().peers[0]?.status === "alive"), [second]);
  await first.stop();
  t.deepEqual(
    readMembersFile(folder)?.members.map(({ name }) => name),
    [second.name],
  );
});
