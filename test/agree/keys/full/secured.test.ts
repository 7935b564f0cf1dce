/** Agreed keys in an existing etcd that is closed as its operator would close it. */
import test, { type ExecutionContext } from "ava";
import type { ServeOptions } from "../../../../lib/server/serve.ts";
import { startEtcd } from "../../../support/etcd.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { freePorts } from "../../../support/ports.ts";
import { certificatesFor, secretFile } from "../../../support/secrets.ts";

const merge = [{ prefix: "lock:", policy: "agreed" }] as const;

async function startWithTls(t: ExecutionContext, needsCertificate: boolean, days = 90) {
  const paths = (await certificatesFor(t, ["localhost"], { days })).paths("localhost");
  const url = `https://127.0.0.1:${(await freePorts(1))[0]}`;
  const clientFlags = needsCertificate ? ["--client-cert-auth", `--trusted-ca-file=${paths.ca}`] : [];
  const etcd = await startEtcd(["--bcrypt-cost=4", `--cert-file=${paths.cert}`, `--key-file=${paths.key}`, ...clientFlags], url);
  t.teardown(() => etcd.stop());
  return { etcd, paths, agree: { endpoints: [url], caFile: paths.ca } };
}

/** Uses every kind of etcd request that keys need: ranges, transactions, leases and a watch. */
async function useKeys(t: ExecutionContext, agree: NonNullable<ServeOptions["agree"]>): Promise<void> {
  const node = await startTestNode(t, { agree, merge });
  await until("the prefix", async () => (await node.command("GET lock:a")) === "(nil)", [node]);
  const events: string[] = [];
  t.teardown(node.keys.watch("lock:", { onEvent: ({ kind, key }) => void events.push(`${kind} ${key}`), onGap: () => undefined }));
  const replies: string[] = [];
  for (const line of ["INCR lock:a", "KEYS lock:*", "DEL lock:a", "SET lock:b 1 NX PX 1500"]) replies.push(await node.command(line));
  t.deepEqual(replies, ["(integer) 1", '1) "lock:a"', "(integer) 1", "OK"]);
  await until("the expiry", () => events.length === 4);
  t.deepEqual(events, ["put lock:a", "delete lock:a", "put lock:b", "expire lock:b"]);
}

test("a user who may use only the namespace is enough, and another namespace is refused with the reason", async (t) => {
  const { etcd, agree } = await startWithTls(t, false);
  const setup: readonly (readonly [string, object])[] = [
    ...["root", "shop"].map((name) => ["user/add", { name, password: "secret" }] as const),
    ["role/add", { name: "shop" }],
    ["role/grant", { name: "shop", perm: { permType: "READWRITE", key: btoa("shop/"), range_end: btoa("shop0") } }],
    ...["root", "shop"].map((user) => ["user/grant", { user, role: user }] as const),
    ["enable", {}],
  ];
  for (const [path, body] of setup)
    t.true((await fetch(`${etcd.url}/v3/auth/${path}`, { method: "POST", body: JSON.stringify(body) })).ok, path);
  const loginFile = await secretFile(t, "shop:secret\n");
  await useKeys(t, { ...agree, loginFile, namespace: "shop/" });
  await t.throwsAsync(startTestNode(t, { agree: { ...agree, loginFile }, merge }), { message: /permission denied.*"concord\/"/ });
});

test("a client certificate is sent, and without one the node says why it cannot serve", async (t) => {
  const { paths, agree } = await startWithTls(t, true);
  await useKeys(t, { ...agree, certFile: paths.cert, keyFile: paths.key });
  const stranger = await startTestNode(t, { agree, merge });
  t.regex(await stranger.command("GET lock:a"), /UNAVAILABLE.*certificate/s);
});

test("a client certificate needs attention a month before it expires", async (t) => {
  const { paths, agree } = await startWithTls(t, true, 2);
  const node = await startTestNode(t, { agree: { ...agree, certFile: paths.cert, keyFile: paths.key }, merge });
  t.regex(await (await fetch(`${node.url}/status`)).text(), /"--agree-cert or its CA is valid only until /);
});
