/** One site changes an order's address while another packs it. A client that saves the order must not erase the address that it never saw. */
import test from "ava";
import type { Connection } from "../../lib/client/sdk/connect.ts";
import { featuresOf } from "../../lib/storage/folder.ts";
import { resolve } from "../../cmd/commands/conflicts.ts";
import { put } from "../../cmd/commands/keys/kv.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { connect } from "../support/patience.ts";
import { allDown, primaryOf, sameHash, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";

const ORDER = { address: "old", state: "new" };
const MOVED = { ...ORDER, address: "new" };
const PACKED = { ...ORDER, state: "packed" };
const SENT = { ...ORDER, state: "sent" };

/** Each reads the order, and saves it as sent. */
const WAYS: Record<string, (store: Connection, key: string, url: string) => Promise<unknown>> = {
  token: async (store, key) => store.put(key, SENT, { token: (await store.read(key))!.token }),
  ifMatch: async (store, key) => store.put(key, SENT, { ifMatch: (await store.read(key))!.etag }),
  typed: async (store, key) => store.put(key, SENT, { type: "string", ifMatch: (await store.read(key))!.etag }),
  async session(store, key) {
    const session = store.session();
    await session.get(key);
    await session.put(key, PACKED);
    await session.put(key, SENT);
  },
  async batch(store, key) {
    const { token } = (await store.read(key))!;
    const [saved] = await store.batch([{ op: "put", key, value: PACKED, token }]);
    await store.batch([{ op: "put", key, value: SENT, ifMatch: saved!.etag! }]);
  },
  async keptTtl(store, key, url) {
    const headers = { "content-type": "application/json", "if-match": (await store.read(key))!.etag };
    await send(url, "PUT", `/v1/kv/${key}?ttl=keep`, { body: JSON.stringify(SENT), headers });
  },
  command: async (store, key, url) =>
    runCommand(put, [key, JSON.stringify(SENT), `--if-match=${(await store.read(key))!.etag}`, `--node=${url}`]),
};

const CASES = ["latest", "siblings"].flatMap((policy) => Object.entries(WAYS).map(([way, save]) => ({ key: `${policy}:${way}`, save })));
const RULE = "--merge=siblings:=siblings";

const valuesOf = async (store: Connection, key: string): Promise<unknown[]> =>
  (await store.siblings(key)).map((sibling: { readonly value: unknown }) => sibling.value);

/** New nodes learn from their first pings that none of them runs the last release. */
async function upgraded(nodes: readonly NodeProcess[]): Promise<void> {
  for (const { options } of nodes)
    await waitFor("the level to rise", async () => (await featuresOf(options.folder!)).isLevelCurrent, { nodes });
}

test.serial("after a split, every way to save the order leaves the new address as a conflict on all nodes", async (t) => {
  const cluster = await startProcessCluster(t, { count: 2, proxied: true, flags: [RULE] });
  const { nodes } = cluster;
  await upgraded(nodes);
  const [a, b] = nodes.map(({ url }) => connect(url)) as [Connection, Connection];
  for (const { key } of CASES) await a.put(key, ORDER, { copies: 2 });
  cluster.cut();
  await allDown(nodes);
  for (const { key } of CASES) await a.put(key, MOVED);
  for (const { key } of CASES) await b.put(key, PACKED);
  cluster.heal();
  await sameHash(nodes);
  // Timestamps decide which value is hidden, and the two nodes' times may differ.
  const hidden = await Promise.all(CASES.map(async ({ key }) => (await valuesOf(b, key))[1]));

  for (const { key, save } of CASES) await save(b, key, nodes[1]!.url);
  await sameHash(nodes);
  for (const [at, { key }] of CASES.entries()) for (const store of [a, b]) t.deepEqual(await valuesOf(store, key), [SENT, hidden[at]], key);

  for (const { key } of CASES) await a.resolve(key, () => ({ ...SENT, address: "new" }));
  await sameHash(nodes);
  t.deepEqual(await Array.fromAsync(b.conflicts()), []);
});

for (const flag of ["--primary", "--voters=node1,node2,node3", "--copies=1"])
  test.serial(`with ${flag}, a value that an outdated token has left stays too, through every node`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, flags: [flag, RULE], timeout: 15 });
    await upgraded(nodes);
    if (flag !== "--copies=1") await primaryOf(nodes);
    for (const [at, { url }] of nodes.entries()) {
      const store = connect({ nodes: [url], direct: false });
      await waitFor("the node to be ready", async () => (await send(url, "GET", "/readyz")).status === 200, { nodes });
      for (const { key, save } of CASES.filter((_, i) => i % nodes.length === at)) {
        const { token } = await store.put(key, ORDER);
        for (const value of [MOVED, PACKED]) await store.put(key, value, { token });
        await save(store, key, url);
        t.deepEqual(await valuesOf(store, key), [SENT, MOVED], key);
        await runCommand(resolve, [key, "--latest", `--node=${url}`]);
        t.like(await store.read(key), { value: SENT, siblings: 1 }, key);
      }
    }
  });
