/** Members are discovered, remembered and forgotten. */
import { join } from "node:path";
import test from "ava";
import { forget, members } from "../../cmd/commands/members.ts";
import { readMembersFile } from "../../lib/server/members-file.ts";
import { runCommand } from "../cmd/terminal.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";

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
    await until("all members are discovered", async () => (await listed(url)).join() === all.join(), [one, two, three]);
  await two.kv.write([{ key: "k", value: Buffer.from("1") }], { copies: 3 });
  t.deepEqual((await runCommand(forget, ["three", `--node=${one.url}`])).exitCode, 3, "it is up");
  await three.stop();
  await until("three is down", async () => (await listed(one.url)).includes("three down"), [one, two]);
  t.like(await runCommand(forget, ["three", `--node=${one.url}`]), { exitCode: 0, stdout: "three is forgotten\n" });
  for (const { url } of [one, two]) await until("three is removed", async () => (await listed(url)).join() === "one up,two up", [one, two]);
  await t.throwsAsync(two.kv.write([{ key: "k", value: Buffer.from("2") }], { copies: 3 }), { code: "invalid" });
  const back = await start("three", { peers: [one.address] });
  await until("it is back", async () => (await listed(two.url)).join() === all.join(), [one, two, back]);
});

test("a stopping node saves a member that it discovered since its last tick", async (t) => {
  const folder = join(await temporaryFolder(t), "first");
  const first = await startTestNode(t, { folder });
  const second = await startTestNode(t, { join: [first.url] });
  await until("they have met", () => [first, second].every(({ kv }) => kv.status().peers[0]?.status === "alive"), [second]);
  await first.stop();
  t.deepEqual(
    readMembersFile(folder)?.members.map(({ name }) => name),
    [second.name],
  );
});
