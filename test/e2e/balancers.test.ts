/** Our client behind proxies that we do not ship: HAProxy with round robin or least connections, and an nginx that rewrites paths. */
import { spawn } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import test, { type ExecutionContext } from "ava";
import type { Mirror } from "../../lib/client/sdk/connect.ts";
import { isListening, startNginx } from "../support/nginx.ts";
import { connect } from "../support/patience.ts";
import { freePort } from "../support/ports.ts";
import { contentOf, sameHash, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { openProxy } from "../support/proxy.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";

async function balance(t: ExecutionContext, mode: string, rule: string, nodes: readonly NodeProcess[]): Promise<string> {
  const [file, port] = [join(await temporaryFolder(t), "haproxy.cfg"), await freePort()];
  const settings = [`bind 127.0.0.1:${port}`, `mode ${mode}`, `balance ${rule}`, "option redispatch 1"];
  const timeouts = ["connect", "client", "server"].map((name) => `timeout ${name} 2m`);
  const servers = nodes.map((node) => `server ${node.name} 127.0.0.1:${node.port} check inter 300ms`);
  await writeFile(file, ["listen nodes", ...settings, ...timeouts, ...servers, ""].join("\n"));
  const haproxy = spawn(needTool("haproxy"), ["-db", "-f", file], { stdio: "ignore" });
  t.teardown(() => haproxy.kill("SIGKILL"));
  await waitFor("HAProxy", () => isListening(port));
  return `http://127.0.0.1:${port}`;
}

const shown = (mirror: Mirror<unknown>): Record<string, unknown> => Object.fromEntries(mirror);

for (const [rule, mode] of ["roundrobin", "leastconn"].flatMap((one) => ["http", "tcp"].map((other) => [one, other] as const)))
  test.serial(`behind ${rule} in mode ${mode}, live mirrors equal their nodes through a cut, a death and a restart`, async (t) => {
    const cluster = await startProcessCluster(t, { count: 2, proxied: true, flags: ["--insecure"] });
    const { nodes } = cluster;
    const [a, b] = nodes as [NodeProcess, NodeProcess];
    const url = await balance(t, mode, rule, nodes);
    const allShow = async (what: string, node: NodeProcess): Promise<void> => {
      const content = { ...(await contentOf(node)) };
      await waitFor(what, () => mirrors.every((mirror) => mirror.state !== "reconnecting" && isDeepStrictEqual(shown(mirror), content)));
    };
    await a.client.put("flag", "old");
    await sameHash(nodes);

    cluster.cut();
    await a.client.put("flag", "new");
    // The last ones share a stream.
    const [store, mirrors] = [connect(url), [] as Mirror<unknown>[]];
    t.teardown(() => mirrors.forEach((mirror) => mirror.close()));
    for (let i = 0; i < 10; i++) await mirrors[mirrors.push((i < 4 ? connect(url) : store).mirror()) - 1]!.ready;
    cluster.heal();
    await sameHash(nodes);
    await allShow("the new flag", a);

    await connect(b.url).put("service", "b", { ttlMs: 8_000, copies: 2 });
    await b.end("SIGKILL");
    await waitFor("the service to expire", async () => (await a.client.get("service")) === undefined);
    await allShow("the service to be gone", a);

    await a.client.put("flag", "newer");
    await a.end("SIGKILL");
    await b.start();
    await allShow("what the lagging node has", b);
    await a.start();
    await sameHash(nodes);
    await allShow("the newer flag", a);
    await waitFor("live mirrors", () => mirrors.every(({ state }) => state === "live"));
    t.deepEqual(shown(mirrors[0]!), { flag: "newer" });
  });

test.serial("a mirror whose listing always comes from another node fails, and names the cause", async (t) => {
  const cluster = await startProcessCluster(t, { count: 2, proxied: true, flags: ["--insecure"] });
  const [a, b] = cluster.nodes as [NodeProcess, NodeProcess];
  await a.client.put("flag", "old");
  await sameHash([a, b]);
  cluster.cut();
  await a.client.put("flag", "new");
  const [port, listed] = [await freePort(), await openProxy(t, b.port)];
  const routes = `location /v1/watch { proxy_pass ${a.url}; proxy_buffering off; } location / { proxy_pass ${listed.url}; }`;
  await startNginx(t, `server { listen 127.0.0.1:${port}; ${routes} }`, port);
  const store = connect(`http://127.0.0.1:${port}`);
  await t.throwsAsync(store.mirror().ready, { code: "invalid", message: /keep each client on one node/ });
  listed.targetPort = a.port;
  const mirror = store.mirror();
  t.teardown(() => mirror.close());
  await mirror.ready;
  t.deepEqual(shown(mirror), { flag: "new" });
});

test.serial("a key that a proxy would turn into another is refused, and others pass", async (t) => {
  const node = (await startProcessCluster(t, { count: 1, flags: ["--insecure"] })).nodes[0]!;
  const port = await freePort();
  await startNginx(t, `server { listen 127.0.0.1:${port}; location /kv/ { proxy_pass ${node.url}/; } }`, port);
  const [direct, proxied] = [connect(node.url), connect(`http://127.0.0.1:${port}/kv`)];
  await direct.put("config/db", "right");
  const refusal = { code: "invalid", message: /a proxy has changed the path .* proxy_pass/ };
  for (const key of ["/config/db", "config//db", "config/./db", "x/../config/db"]) {
    await t.throwsAsync(proxied.put(key, "wrong"), refusal);
    await t.throwsAsync(proxied.get(key), refusal);
    await t.throwsAsync(proxied.delete(key), refusal);
    await t.throwsAsync(proxied.changeMembers(key, { type: "set", set: [{ name: "a" }] }), refusal);
    await direct.put(key, key);
    t.is(await direct.get(key), key);
  }
  for (const key of ["a/b", "a/", "a/.b", "a b?c#d%2F+é"]) {
    await proxied.put(key, key);
    t.is(await direct.get(key), key);
  }
  t.is(await proxied.get("config/db"), "right");
});
