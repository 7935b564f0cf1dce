/** The bridge against a real mosquitto, whose queue and size limits aedes does not have. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { connectAsync, type MqttClient } from "mqtt";
import { freePort } from "../../../support/ports.ts";
import { NodeProcess } from "../../../support/processes.ts";
import { clusterKeyFile, tokenFile } from "../../../support/secrets.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { needTool } from "../../../torture/tools.ts";
import { allHold, entry, externalStore, put, remove, startAt, type LoggedNode } from "../support.ts";

const TOPIC = "kvstore/replication";

async function startMosquitto(t: ExecutionContext, ...settings: string[]): Promise<{ readonly url: string; readonly log: () => string }> {
  needTool("mosquitto");
  const port = await freePort();
  const file = join(await temporaryFolder(t), "mosquitto.conf");
  await writeFile(file, [`listener ${port} 127.0.0.1`, "allow_anonymous true", ...settings, ""].join("\n"));
  const child = spawn("mosquitto", ["-c", file], { stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(child, "exit");
  t.teardown(async () => void (await (child.kill() && exited)));
  let log = "";
  child.stderr.on("data", (text: Buffer) => (log += String(text)));
  await waitFor("mosquitto to run", () => log.includes(" running"));
  return { url: `mqtt://127.0.0.1:${port}`, log: () => log };
}

async function connectClient(t: ExecutionContext, url: string): Promise<MqttClient> {
  const client = await connectAsync(url, { reconnectPeriod: 0 });
  t.teardown(() => client.endAsync(true));
  return client;
}

let marks = 0;

/** Resolves when the node has subscribed, and has handled a message that was published after that. */
async function caughtUp(node: LoggedNode, client: MqttClient): Promise<void> {
  const value = `${++marks}`;
  await waitFor("the node to take a message", async () => {
    await client.publishAsync(TOPIC, JSON.stringify(entry("mark", { value, clock: { n1: marks } })), { qos: 1 });
    return node.value("mark") === value;
  });
}

test.serial("a burst of several times the broker's queue is stored completely, and in order for each key", async (t) => {
  const { url } = await startMosquitto(t);
  const node = await startAt(t, url, { folder: await temporaryFolder(t) });
  const client = await connectClient(t, url);
  await caughtUp(node, client);
  const wanted: Record<string, unknown> = { mark: node.value("mark") };
  const messages = Array.from({ length: 3_000 }, (_, i) => {
    const key = i % 100 < 3 ? "hot" : `key${i}`;
    wanted[key] = `${i}`;
    return { Key: key, Versions: [{ value: `${i}` }] };
  });
  await Promise.all(messages.map((message) => client.publishAsync(TOPIC, JSON.stringify(message), { qos: 1 })));
  await allHold([node], wanted);
  t.is(node.kv.siblings("hot").length, 1);
});

test.serial("the broker keeps messages for a stopped node, and does not repeat those that were stored", async (t) => {
  const { url } = await startMosquitto(t);
  const folder = await temporaryFolder(t);
  const client = await connectClient(t, url);
  const publish = (key: string): Promise<unknown> =>
    client.publishAsync(TOPIC, `{"Key":"${key}","Versions":[{"value":"theirs"}]}`, { qos: 1 });
  const first = await startAt(t, url, { folder });
  await caughtUp(first, client);
  await publish("before");
  await caughtUp(first, client);
  await remove(first, "before");
  await caughtUp(first, client);
  await first.stop();
  await publish("meanwhile");
  const second = await startAt(t, url, { folder });
  await caughtUp(second, client);
  t.deepEqual([second.value("before"), second.value("meanwhile")], [undefined, "theirs"]);
});

test.serial("a retained message without a clock is applied once: an overwrite and a deletion survive restarts", async (t) => {
  const { url } = await startMosquitto(t);
  const folder = await temporaryFolder(t);
  const client = await connectClient(t, url);
  await client.publishAsync(TOPIC, '{"Key":"k","Versions":[{"value":"retained"}]}', { qos: 1, retain: true });
  let node = await startAt(t, url, { folder });
  await waitFor("the retained value", () => node.value("k") === "retained");
  for (const value of ["ours", undefined]) {
    await (value === undefined ? remove(node, "k") : put(node, "k", value));
    await node.stop();
    node = await startAt(t, url, { folder });
    // The second mark follows the retained message even if the broker had queued the first.
    await caughtUp(node, client);
    await caughtUp(node, client);
    t.deepEqual([node.value("k"), node.kv.siblings("k").length], [value, value === undefined ? 0 : 1]);
  }
});

test.serial("a value over message_size_limit holds up no other write, and reaches the other node by repair", async (t) => {
  const { url } = await startMosquitto(t, "message_size_limit 70000");
  const other = await externalStore(t, url);
  const first = await startAt(t, url);
  const large = "x".repeat(300_000);
  await put(first, "large", large);
  await put(first, "small", 1);
  await other.receives("small", "1");
  t.deepEqual(
    other.received.map(({ Key }) => Key),
    ["small"],
  );
  await allHold([first, await startAt(t, url)], { large, small: 1 });
});

test.serial("without the bridge, nodes replicate through the broker and ignore the open topic", async (t) => {
  const { url, log } = await startMosquitto(t);
  const other = await externalStore(t, url);
  const options = { mqttBridge: false, clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) };
  const nodes = await Promise.all([startAt(t, url, options), startAt(t, url, options)]);
  await put(nodes[0], "k", "ours");
  await allHold(nodes, { k: "ours" });
  await other.publish(entry("k", { value: "theirs", clock: { n1: 1 } }));
  await other.publish(entry("new", { value: "theirs", clock: { n1: 1 } }));
  await other.receives("new", "theirs");
  await put(nodes[1], "later", 1);
  await allHold(nodes, { k: "ours", later: 1 });
  t.deepEqual(
    other.received.map(({ Versions }) => Versions[0]!["value"]),
    ["theirs", "theirs"],
  );
  t.notRegex(log(), / as concord-\w+-(kv|out) /, "the bridge's clients never connect");
});

test.serial("on the command line the bridge is on, unless --no-mqtt-bridge is given", async (t) => {
  const { url, log } = await startMosquitto(t);
  const connected = (suffix: string): number => log().match(new RegExp(` as concord-\\w+${suffix} `, "g"))?.length ?? 0;
  for (const flags of [["--no-mqtt-bridge"], []]) {
    const port = await freePort();
    const node = new NodeProcess(t, port, { name: `node${port}`, folder: await temporaryFolder(t) });
    await node.start({ extra: [`--mqtt=${url}`, ...flags] });
    await waitFor("the broker to be up", () => node.lines.some((line) => line.includes(`Broker ${url} is up`)));
    if (flags.length > 0) t.is(connected("-kv"), 0);
  }
  await waitFor("the second node's bridge", () => connected("-kv") > 0);
  t.is(connected("-kv"), 1);
});
