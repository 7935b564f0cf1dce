/** The result of concurrent writes depends only on what each writer had seen, with or without a partition. */
import test from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import type { ClientError, Connection } from "../../lib/client/sdk/connect.ts";
import type { Cluster } from "../../lib/client/doctor/cluster-status.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { runCommand } from "../cmd/terminal.ts";
import { connect } from "../support/patience.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { allUp, createProcessCluster, sameHash } from "../support/process-clusters.ts";
import { waitFor } from "../support/wait.ts";
import { compared } from "../support/explained.ts";

const HOUR_MS = 3_600_000;

test("concurrent renewals, deletions, overwrites and set changes merge the same way with and without a partition", async (t) => {
  const cluster = await createProcessCluster(t, { count: 2, proxied: true, Node: InProcessNode });
  const { nodes } = cluster;
  const extra = ["--merge=cart/=union"];
  await Promise.all(nodes.map((node) => node.start({ extra })));
  await allUp(nodes);
  const [a, c] = nodes.map(({ url }) => connect(url)) as [Connection, Connection];
  const everywhere = async (keys: readonly string[]): Promise<void> => {
    await waitFor(
      "all keys to be everywhere",
      async () => (await Promise.all(keys.map((key) => c.get(key)))).every((value) => value !== undefined),
      { nodes },
    );
  };
  const writeConcurrently = async (mode: string): Promise<() => Promise<void>> => {
    const names = Array.from({ length: 10 }, (_, i) => `${mode}/${i}`);
    const keys = names.flatMap((name) => [`out/${name}`, `new/${name}`, `cart/${name}`]);
    await Promise.all(names.map((name, i) => a.put(`out/${name}`, 1, { ttlMs: i % 2 === 0 ? 60_000 : undefined })));
    await Promise.all(names.map((name) => a.put(`new/${name}`, "old", { ttlMs: 60_000 })));
    await Promise.all(names.map((name) => a.put(`cart/${name}`, ["milk", "bread"])));
    await everywhere(keys);
    const tokens = await Promise.all(names.map(async (name) => (await a.read(`cart/${name}`))?.token));
    // With these tokens the overwrite is concurrent with the renewal, even if the renewal reaches its node first.
    const oldTokens = await Promise.all(names.map(async (name) => (await a.read(`new/${name}`))?.token));
    if (mode === "apart") cluster.cut();
    await Promise.all(names.flatMap((name) => [a.delete(`out/${name}`), c.touch(`out/${name}`, HOUR_MS)]));
    await Promise.all(
      names.flatMap((name, i) => [
        a.put(`new/${name}`, "new", { ttlMs: 60_000, token: mode === "apart" ? undefined : oldTokens[i] }),
        c.touch(`new/${name}`, HOUR_MS),
      ]),
    );
    await Promise.all(names.map((name, i) => a.put(`cart/${name}`, ["milk"], { token: tokens[i] })));
    if (mode !== "apart") await sameHash(nodes);
    await Promise.all(names.map((name, i) => c.put(`cart/${name}`, ["milk", "bread", "tea"], { token: tokens[i] })));
    cluster.heal();
    return async () => {
      // The store hash does not cover TTLs, so wait for the renewals themselves.
      const renewals = () => Promise.all([a, c].flatMap((node) => names.map((name) => node.read(`new/${name}`))));
      await waitFor("the renewals", async () => (await renewals()).every((found) => (found?.expiresInMs ?? 0) > 60_000), { nodes });
      await sameHash(nodes);
      for (const name of names) {
        for (const node of [a, c]) {
          t.is(await node.get(`out/${name}`), undefined, `out/${name}`);
          const renewed = await node.read(`new/${name}`);
          t.like(renewed, { value: "new", siblings: 1 });
          t.true(...compared(renewed!.expiresInMs!, ">", 60_000));
          t.deepEqual(((await node.get(`cart/${name}`)) as string[]).sort(), ["milk", "tea"]);
        }
      }
    };
  };
  for (const mode of ["connected", "apart"]) {
    const check = await writeConcurrently(mode);
    await check();
  }
});

test("a conditional create that got too few copies during a partition succeeds when it is retried", async (t) => {
  const cluster = await createProcessCluster(t, { count: 2, proxied: true, memory: true, Node: InProcessNode });
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await allUp(cluster.nodes);
  const store = connect(cluster.nodes[0]!.url);
  cluster.cut();
  const options = { ifAbsent: true, copies: 2 } as const;
  const refused = await t.throwsAsync<ClientError>(store.put("lock", "mine", options), { code: "too-few-copies" });
  t.regex(refused.hint ?? "", /Concord-Token/);
  await t.throwsAsync(
    connect(cluster.nodes[0]!.url).put("lock", "mine", options),
    { code: "unavailable", message: /the condition does not hold on this node/ },
    "the same call from another client fails, and one node is no quorum for a 412",
  );
  cluster.heal();
  await allUp(cluster.nodes);
  t.is((await store.put("lock", "mine", { ...options, token: refused.token })).copies, 2);
  await t.throwsAsync(store.put("lock", "mine", options), { code: "condition-failed" });

  cluster.cut();
  await t.throwsAsync(store.put("other", "mine", options), { code: "too-few-copies" });
  cluster.heal();
  await allUp(cluster.nodes);
  t.is((await store.put("other", "mine", options)).copies, 2, "the client recognises its own retry");
});

test("doctor reports only the concurrent writes that a client must resolve, in any database", async (t) => {
  const cluster = await createProcessCluster(t, { count: 2, proxied: true, timeout: 60 });
  const { nodes } = cluster;
  const extra = ["--merge=max:=max,min:=min,union:=union,fields:=fields"];
  await Promise.all(nodes.map((node) => node.start({ extra })));
  await allUp(nodes);
  const sides = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
  const apart = async (write: (side: number) => Promise<unknown>, conflicts: number): Promise<void> => {
    cluster.cut();
    for (const side of [0, 1]) await write(side);
    cluster.heal();
    await allUp(nodes);
    await sameHash(nodes);
    // A slow count ends after the response, and is then reused for a while.
    const counted = async () => (JSON.parse((await nodes[0]!.client.request("GET", "/v1/cluster")).text) as Cluster).conflicts;
    await waitFor(`${conflicts} conflicts`, async () => (await counted()) === conflicts);
  };
  const examine = async () => (await runCommand(doctor, [`--node=${nodes[0]!.url}`])).stdout;
  const send = async (side: number, ...lines: string[]): Promise<void> => {
    for (const reply of await Promise.all(lines.map((line) => sides[side]!(line)))) t.notRegex(reply, /^-/);
  };

  const mergeable = async (side: number): Promise<void> => {
    // More than one page of counters comes before the keys below.
    const operations = Array.from({ length: 600 }, (_, at) => ({ op: "increment", key: `counter${at}`, by: side + 1 }));
    t.is((await fetch(`${nodes[side]!.url}/v1/batch`, { method: "POST", body: JSON.stringify({ operations }) })).status, 200);
    await send(side, `PFADD visitors v${side}`, `HSET hash f${side} 1`, `HINCRBY hash n ${side + 1}`, `SADD set m${side}`);
    await send(side, `RPUSH list e${side}`, `ZADD zset 1 m${side}`, "SET equal same");
    const values = { "max:a": side, "min:a": side, "union:a": [side], "fields:a": { [`f${side}`]: 1 } };
    for (const [key, value] of Object.entries(values)) await nodes[side]!.client.store.put(key, JSON.stringify(value));
  };
  await apart(mergeable, 0);
  t.notRegex(await examine(), /several values/);
  const { count, keys } = await nodes[0]!.client.status();
  t.true(count - keys > 600, "the writes were concurrent");
  await apart((side) => send(side, `SET seat s${side}`), 1);
  await waitFor("the finding", async () => (await examine()).includes("One key holds several values"));
  await apart((side) => send(side, "SELECT 3", `SET seat s${side}`, side === 0 ? "SADD typed a" : "HSET typed a 1"), 3);
});
