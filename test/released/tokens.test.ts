/** Version tokens of a key with a conflict, before, during and after the upgrade from the last release. */
import test from "ava";
import type { Connection } from "../../lib/client/sdk/connect.ts";
import { connect } from "../support/patience.ts";
import { sameHash, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

/** Leaves "shown" in the key, and "hidden" behind it. */
async function contest(store: Connection, key: string): Promise<void> {
  const { token } = await store.put(key, "first");
  for (const value of ["hidden", "shown"]) await store.put(key, value, { token });
}

test("beside the last release, a token has one list, which both nodes read alike", async (t) => {
  const program = await releasedProgram(t, NEWEST);
  const each = (at: number) => (at === 0 ? { name: "old", program } : { name: "today" });
  const { nodes } = await startProcessCluster(t, { count: 2, timeout: 60, each });
  const [there, here] = nodes.map(({ url }) => connect(url)) as [Connection, Connection];
  for (const [key, reader, writer] of [
    ["forth", here, there],
    ["back", there, here],
  ] as const) {
    await contest(reader, key);
    await sameHash(nodes);
    t.is((await here.read(key))!.token, (await there.read(key))!.token);
    await writer.put(key, "saved", { token: (await reader.read(key))!.token });
    t.like(await writer.read(key), { value: "saved", siblings: 1 });
  }
});

test("the last release refuses a token with two lists, which a lone node of this release issues", async (t) => {
  const program = await releasedProgram(t, NEWEST);
  const [[old], [today]] = (await Promise.all(
    [{ program }, {}].map(async (options) => (await startProcessCluster(t, { count: 1, ...options })).nodes),
  )) as [NodeProcess[], NodeProcess[]];
  const [there, here] = [connect(old!.url), connect(today!.url)];
  await contest(here, "k");
  const { token } = (await here.read("k"))!;
  await t.throwsAsync(there.put("k", "saved", { token }), { code: "invalid" });
  await t.notThrowsAsync(there.put("k", "saved", { token: token.split(".")[0]! }), "the seal alone is no reason");
});
