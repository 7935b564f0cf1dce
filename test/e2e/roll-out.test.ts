/** The recipes of examples/manual/sites.md, with real processes: a hub behind nginx that ends TLS, a cluster key and tokens. */
import { randomBytes } from "node:crypto";
import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import type { Command } from "../../cmd/cli/command.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { forget, members } from "../../cmd/commands/members.ts";
import { createClusterKey } from "../../lib/net/auth/cluster-key.ts";
import { runWithStreams } from "../cmd/terminal.ts";
import { readText } from "../examples/test-lesson.ts";
import { compared } from "../support/explained.ts";
import { send } from "../support/http.ts";
import { MAIN } from "../support/launch.ts";
import { shippedConfiguration, startNginx } from "../support/nginx.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess, type ProcessOptions } from "../support/processes.ts";
import { certificatesFor, clusterKeyFile, secretFile, WRITE_TOKEN } from "../support/secrets.ts";
import { SlowLink } from "../support/slow-link.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { writeUsedStore } from "../support/used-store.ts";
import { waitFor } from "../support/wait.ts";

const MIB = 1024 * 1024;
const headers = { authorization: `Bearer ${WRITE_TOKEN}` };

const put = (node: NodeProcess, key: string, body: string | Buffer) => send(node.url, "PUT", `/v1/kv/${key}`, { body, headers });
const get = (node: NodeProcess, path: string) => send(node.url, "GET", path, { headers });
const arrival = (node: NodeProcess, key: string, withinMs?: number) =>
  waitFor(`${key} at ${node.name}`, async () => (await get(node, `/v1/kv/${key}`)).status === 200, {
    nodes: [node],
    ...(withinMs && { withinMs }),
  });

async function start(node: NodeProcess): Promise<NodeProcess> {
  await node.launch();
  await waitFor(`${node.name} to respond`, () => get(node, "/status").catch(() => undefined), { nodes: [node] });
  return node;
}

/** The shops dial the hub's nginx through `link`. They all advertise one address, as they do by default. */
async function rollOut(t: ExecutionContext, timeout = 3) {
  const [hubPort, nginxPort, sharedPort, ...shopPorts] = (await freePorts(6)) as [number, number, number, ...number[]];
  const [home, tokens, hubKey] = [await temporaryFolder(t), await secretFile(t, `rw ${WRITE_TOKEN}\n`), await clusterKeyFile(t)];
  const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const link = await SlowLink.open(t, nginxPort);
  const address = `https://127.0.0.1:${link.port}`;
  const site = (await shippedConfiguration("nginx-hub.conf"))
    .replace("127.0.0.1:8001", `127.0.0.1:${hubPort}`)
    .replace("443 ssl", `127.0.0.1:${nginxPort} ssl`)
    .replace("/etc/concord/hub.crt", tls.cert)
    .replace("/etc/concord/hub.key", tls.key);
  const flagsWith = (key: string) => ["--cluster=shops", `--cluster-key-file=${key}`, `--token-file=${tokens}`];
  const hub = new NodeProcess(t, hubPort, { name: "hub", folder: join(home, "hub"), address, timeout, flags: flagsWith(hubKey) });
  const keyOf = (name: string) => join(home, `${name}.key`);
  const shop = async (name: string, options: ProcessOptions = {}) => {
    await cp(hubKey, keyOf(name));
    const flags = [...flagsWith(keyOf(name)), `--join=${address}`, ...(options.flags ?? [])];
    const wrap = ["env", `NODE_EXTRA_CA_CERTS=${tls.ca}`];
    const place = { name, folder: join(home, name), address: `http://localhost:${sharedPort}` };
    return new NodeProcess(t, shopPorts.shift()!, { ...place, timeout, wrap, ...options, flags });
  };
  const run = async (command: Command, node: NodeProcess, ...argv: string[]) => {
    const result = await runWithStreams(command, [...argv, `--node=${node.url}`, `--token-file=${tokens}`]);
    return { ...result, stdout: result.stdout.replaceAll(/\s+/g, " ") };
  };
  const shows = (command: Command, node: NodeProcess, text: RegExp) =>
    waitFor(`${text} at ${node.name}`, async () => text.test((await run(command, node)).stdout), { nodes: [node] });
  const proxy = (change = (text: string) => text) => startNginx(t, change(site), nginxPort);
  return { hub, hubKey, keyOf, shop, link, proxy, run, shows, tls, home };
}

test.serial("behind the shipped configuration, shops exchange writes, and the largest value crosses a slow link once", async (t) => {
  const { hub, shop, link, proxy, shows } = await rollOut(t, 15);
  await proxy();
  await start(hub);
  const [first, second] = [await start(await shop("shop1")), await start(await shop("shop2"))];
  await shows(members, second, /shop1 .* up via hub/);
  await put(first, "small", "1");
  await arrival(second, "small");
  await shows(doctor, hub, /No problems found/);

  await second.end("SIGTERM");
  link.cut();
  await shows(members, first, /hub .* down/);
  t.is((await put(first, "large", randomBytes(MIB))).status, 200);
  // That takes longer than a signature lasts, and than the hub waits for a silent repair.
  link.open({ kilobits: 200, roundTripMs: 300 });
  await arrival(hub, "large", 300_000);
  t.true(...compared(link.counts.up, "<", 1.5 * MIB));
});

test.serial("both ends name a proxy's limit, until it is raised", async (t) => {
  const { hub, shop, proxy, shows, run } = await rollOut(t);
  const stop = await proxy((site) => site.replace("client_max_body_size 16m;", ""));
  await start(hub);
  const spoke = await start(await shop("shop1"));
  await shows(members, hub, /shop1 .* in sync/);
  await put(spoke, "large", randomBytes(MIB));
  for (const command of [doctor, members])
    await shows(command, hub, /A proxy refuses large requests from shop1.* 413 .*client_max_body_size/);
  t.is((await run(doctor, hub)).exitCode, 1);
  t.regex((await run(doctor, spoke)).stdout, /A proxy in front of \S+ has refused a request of \d+ bytes with 413/);
  t.is(spoke.lines.filter((line) => line.includes("A proxy in front of")).length, 1);
  await stop();
  await proxy();
  await arrival(hub, "large");
  for (const node of [hub, spoke]) await shows(doctor, node, /No problems found/);
});

test.serial("a shop names a proxy that buffers its slow uploads, until that is turned off", async (t) => {
  const { hub, shop, link, proxy, shows, run } = await rollOut(t, 15);
  const stop = await proxy((site) => site.replace("proxy_request_buffering off;", ""));
  await start(hub);
  const spoke = await start(await shop("shop1"));
  await shows(members, hub, /shop1 .* in sync/);
  link.open({ kilobits: 200 });
  await put(spoke, "large", randomBytes(MIB));
  // The upload takes 42 s, or twice that if the hub, which cannot see it, asks for a second copy. Polling doctor would share the link too.
  const warnings = () => spoke.lines.filter((line) => line.includes("proxy_request_buffering"));
  await waitFor("the warning", () => warnings().length > 0, { nodes: [spoke], withinMs: 300_000 });
  await shows(doctor, spoke, /A proxy in front of \S+ has held a request .* proxy_request_buffering off/);
  t.is(warnings().length, 1);
  await shows(doctor, hub, /A proxy refuses large requests from shop1/);
  t.notRegex((await run(doctor, hub)).stdout, /next pings/);
  link.open({});
  await stop();
  await proxy();
  await arrival(hub, "large");
  for (const node of [hub, spoke]) await shows(doctor, node, /No problems found/);
});

test.serial("after a theft, a new key shuts the thief out at once, and the hub names the shops that still lack it", async (t) => {
  const { hub, hubKey, keyOf, shop, proxy, shows, run } = await rollOut(t, 30);
  await proxy();
  await start(hub);
  // Its poll is held for a minute, so it is open when the key changes.
  const [honest, stolen] = [await start(await shop("shop1")), await start(await shop("shop2", { pingfreq: 60 }))];
  await shows(members, stolen, /shop1 .* up via hub/);
  await writeFile(hubKey, `${createClusterKey()}\n`);
  await waitFor("the new key", () => hub.lines.some((line) => line.includes("the cluster key has changed")), { nodes: [hub] });
  await put(hub, "secret", "1");
  await put(honest, "meanwhile", "1");
  for (const command of [doctor, members])
    await shows(command, hub, /shop1.* calls, but is refused: it is not signed with a key of this cluster/);
  await shows(members, hub, /shop2 \S+ down/);
  t.is((await run(forget, hub, "shop2")).exitCode, 0);
  await writeFile(keyOf("shop1"), await readFile(hubKey));
  await arrival(hub, "meanwhile");
  await arrival(honest, "secret");
  t.is((await get(stolen, "/v1/kv/secret")).status, 404);
  await shows(doctor, hub, /No problems found/);
});

test.serial("the hub says when each absent shop was last in contact, also after its own restart", async (t) => {
  const { hub, shop, link, proxy, shows, run } = await rollOut(t);
  await proxy();
  await start(hub);
  const shops = [await start(await shop("shop1")), await start(await shop("shop2")), await start(await shop("shop3"))];
  await shows(doctor, shops[0]!, /All four nodes are up/);
  link.cut();
  await shows(doctor, shops[0]!, /Nothing is known about shop\d and shop\d This node reaches them only through a hub/);
  for (const restarts of [false, true]) {
    if (restarts) await hub.end("SIGTERM").then(() => start(hub));
    await shows(doctor, hub, /(?:shop\d was last in contact at \d.*){3}/);
    t.notRegex((await run(doctor, hub)).stdout, /(?<!commands that it has )refused|Start it again|network split/);
  }
});

test.serial("a hub with its own certificate behind that proxy names the layout that works", async (t) => {
  const { hub, shop, proxy, shows, run, tls } = await rollOut(t);
  await proxy((site) => site.replace("proxy_pass http://concord_hub;", "proxy_pass https://concord_hub; proxy_ssl_protocols TLSv1.3;"));
  const flags = [`--tls-cert=${tls.cert}`, `--tls-key=${tls.key}`, `--tls-ca=${tls.ca}`];
  await hub.launch({ extra: flags });
  const spoke = await start(await shop("shop1"));
  await shows(doctor, spoke, /it answered 403/i);
  t.regex((await run(doctor, spoke)).stdout, /Behind a proxy that ends TLS, give all nodes a cluster key instead of --tls-cert/);
});

test.serial("a shop with the manual's memory limits copies a store that is larger than its heap", async (t) => {
  const { hub, shop, proxy } = await rollOut(t, 30);
  const limits = /NODE_OPTIONS="(.*)"/.exec(readText("examples/manual/sites.md"))![1]!.split(" ");
  await writeUsedStore(hub.options.folder!, { keys: 150_000, valueBytes: 1_000 });
  await proxy();
  await start(hub);
  const spoke = await start(await shop("shop1", { program: [...limits, ...MAIN] }));
  await waitFor("the copy", async () => (await get(spoke, "/status")).json.keys === 150_001, { nodes: [spoke], withinMs: 400_000 });
  t.log(/RssAnon.*/.exec(await readFile(`/proc/${spoke.pid}/status`, "utf8").catch(() => ""))?.[0]);
  t.is((await put(spoke, "large", randomBytes(MIB))).status, 200);
  await arrival(hub, "large");
});

test.serial("a node joins with a cluster key through round robin to two hubs", async (t) => {
  const [first, second, balancer, own] = (await freePorts(4)) as [number, number, number, number];
  const flags = [`--cluster-key-file=${await clusterKeyFile(t)}`];
  const peers = [first, second].map((port) => `http://127.0.0.1:${port}`);
  const hubs = [first, second].map((port, at) => new NodeProcess(t, port, { name: `hub${at + 1}`, address: peers[at]!, peers, flags }));
  for (const hub of hubs) await hub.start();
  const upstream = `upstream hubs { server 127.0.0.1:${first}; server 127.0.0.1:${second}; }`;
  await startNginx(
    t,
    `${upstream} server { listen 127.0.0.1:${balancer}; location / { proxy_pass http://hubs; proxy_set_header Host $http_host; } }`,
    balancer,
  );
  await put(hubs[0]!, "a", "1");
  const joins = [...flags, `--join=http://127.0.0.1:${balancer}`];
  const spoke = await new NodeProcess(t, own, { name: "shop", address: "http://localhost:1", flags: joins }).start();
  await arrival(spoke, "a");
  t.is((await put(spoke, "b", "1")).status, 200);
  for (const hub of hubs) await arrival(hub, "b");
});
