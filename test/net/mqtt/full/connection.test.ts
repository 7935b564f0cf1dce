/** The broker connection: URL, optional packages, certificates, message splitting and signatures. */
import { execFile } from "node:child_process";
import { createSecretKey } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { readBrokerAddress } from "../../../../lib/net/mqtt/broker-address.ts";
import { Exchanges, type ExchangesDeps } from "../../../../lib/net/mqtt/exchanges.ts";
import { PIECE_BYTES, piecesOf, Reassembler } from "../../../../lib/net/mqtt/pieces.ts";
import { checkNodeOptions } from "../../../../lib/server/options.ts";
import { openProxy } from "../../../support/proxy.ts";
import { moduleUrl, ROOT } from "../../../support/launch.ts";
import { freePort, freePorts } from "../../../support/ports.ts";
import { certificatesFor } from "../../../support/secrets.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { allHold, externalStore, openBroker, put, startAt } from "../support.ts";
import { someOf } from "../../../support/explained.ts";

test("broker URLs are parsed, and invalid ones get a helpful error", (t) => {
  const shown = (given: string) => {
    const { host, port, username, password, prefix, shown: text } = readBrokerAddress(given);
    return [host, port, username, password, prefix, text];
  };
  t.deepEqual(shown("mqtt://localhost"), ["localhost", 1883, undefined, undefined, "", "mqtt://localhost:1883"]);
  t.deepEqual(shown("mqtts://me:a%40b@b.example:99/shop/"), ["b.example", 99, "me", "a@b", "shop/", "mqtts://b.example:99/shop"]);
  t.deepEqual(shown("embedded"), ["127.0.0.1", 1883, undefined, undefined, "", "mqtt://127.0.0.1:1883"]);
  t.deepEqual(shown("embedded:1884").slice(0, 2), ["127.0.0.1", 1884]);
  const refusals: readonly (readonly [given: string, message: RegExp])[] = [
    ["localhost:1883", /write mqtt:\/\/localhost:1883$/],
    ["http://localhost", /is not the URL of a broker/],
    ["mqtt://me:se/cret@host", /"mqtt:\/\/…@host" .*%2F for \//],
    ["mqtt://me:se#cret@host", /"mqtt:\/\/…@host"/],
    ["me:secret@host", /"…@host"/],
    ["mqtt://host/a/#", /is not the URL/],
    ["embedded://0.0.0.0", /needs a password, .*embedded:\/\/NAME:PASSWORD@/],
    ["", /is not the URL/],
  ];
  t.throws(() => checkNodeOptions({ peers: [], memory: true, mqtt: "mqtt://broker.example" }), {
    message: /^anyone who can reach the broker at broker.example could/,
  });
  for (const mqtt of ["mqtts://me:word@broker.example", "mqtt://[::1]", "mqtt://127.0.0.2"])
    t.notThrows(() => checkNodeOptions({ peers: [], memory: true, mqtt }));
  t.notThrows(() => checkNodeOptions({ peers: [], memory: true, mqtt: "mqtt://broker.example", insecure: true }));
  for (const [given, message] of refusals) {
    const error = t.throws(() => readBrokerAddress(given), { code: "invalid", message }, given);
    t.notRegex(error.message, /cret/);
  }
});

test("messages are split into pieces, and incomplete ones are dropped", (t) => {
  const head = { kind: "ask", number: 7, from: "mqtt:a/1", at: "1" } as const;
  const body = Buffer.alloc(3 * PIECE_BYTES + 5, "abcdefg");
  const pieces = [...piecesOf(head, body)];
  t.deepEqual([pieces.length, Math.max(...pieces.map(({ length }) => length)) < 70_000], [4, true]);
  const wholes = (...order: readonly number[]) => {
    const puzzle = new Reassembler();
    return order.flatMap((i) => {
      const come = puzzle.add(pieces[i]!, 0);
      return come !== undefined && "body" in come ? [Buffer.compare(come.body, body)] : [];
    });
  };
  t.deepEqual(
    [wholes(0, 1, 2, 3), wholes(0, 1, 0, 1, 2, 3), wholes(0, 2, 3), wholes(1, 2, 3), wholes(0, 1, 1, 2, 3)],
    [[0], [0], [], [], []],
  );
  for (const nonsense of ["", "\n", "{}\n", "null\n", '{"kind":"ask"}\n', "x".repeat(10_000)])
    t.is(new Reassembler().add(Buffer.from(nonsense), 0), undefined);
  t.deepEqual(new Reassembler().add([...piecesOf(head, Buffer.from("x"))][0]!, 0), {
    head: { ...head, status: undefined, sign: undefined },
    body: Buffer.from("x"),
  });
});

test("a signed request is served once, only by its addressee, and only with the right key", async (t) => {
  const key = createSecretKey(Buffer.alloc(32, 1));
  const wire: { to: string; payload: Uint8Array }[] = [];
  const requests: string[] = [];
  const nodes = new Map<string, Exchanges>();
  const open = (name: string, keys: ExchangesDeps["keys"]): void => {
    const publish = (to: string, payload: Uint8Array): void => {
      wire.push({ to, payload });
      queueMicrotask(() => void nodes.get(to)?.receive(payload));
    };
    const answer = async (from: string, body: Uint8Array) => (
      requests.push(`${name} by ${from}: ${Buffer.from(body).toString()}`),
      { status: 200, body }
    );
    const self = () => ({ from: `mqtt:${name}`, at: name });
    nodes.set(name, new Exchanges({ publish, self, keys, timeoutMs: 60_000, handleRequest: answer, onRefused: () => undefined }));
  };
  for (const name of ["a", "b", "c"]) open(name, () => [key]);
  open("stranger", undefined);
  t.teardown(() => nodes.forEach((node) => node.close()));
  const ask = async (from: string, to: string, body: string) => {
    const response = await nodes.get(from)!.request(to, Buffer.from(body), () => undefined);
    return `${response.status} ${Buffer.from(response.body).toString().slice(0, 20)}`;
  };
  t.is(await ask("a", "b", "one"), "200 one");
  const sent = wire.filter(({ to }) => to === "b").at(-1)!;
  await nodes.get("b")!.receive(sent.payload);
  await nodes.get("c")!.receive(sent.payload);
  const changed = Buffer.from(sent.payload);
  changed[changed.length - 1]! ^= 1;
  await nodes.get("b")!.receive(changed);
  t.is(await ask("stranger", "b", "two"), "401 it is not signed wit");
  await t.throwsAsync(ask("a", "stranger", "three"), { code: "peer-failed", message: /not signed with the cluster key/ });
  t.deepEqual(
    requests.filter((line) => !line.startsWith("stranger")),
    ["b by mqtt:a: one"],
  );
});

test("an embedded broker serves other clients, and reports a port that is in use", async (t) => {
  const port = await freePort();
  const nodes = [await startAt(t, `embedded:${port}`), await startAt(t, `mqtt://127.0.0.1:${port}`)];
  await put(nodes[1]!, "hello", "world");
  await allHold(nodes, { hello: "world" });
  await t.throwsAsync(startAt(t, `embedded:${port}`), {
    code: "invalid",
    message: new RegExp(`port ${port} is in use: use .* --mqtt=mqtt://`),
  });
});

test("a rejected login does not stop the node, and the password is never shown", async (t) => {
  const broker = await openBroker(t, { password: "se/cret" });
  const at = (password: string): string => broker.url.replace("//", `//me:${password}@`);
  const refused = await startAt(t, at("wrong-cret"));
  await put(refused, "hello", "world");
  await waitFor("the rejection", () => refused.lines.some((line) => /^Broker .* is down: it rejected the name and password$/.test(line)));
  const right = await startAt(t, at("se%2Fcret"));
  await waitFor("the other to be let in", () => right.lines.some((line) => /^Broker .* is up$/.test(line)));
  const response = await Promise.all([refused, right].map(async ({ url }) => (await fetch(`${url}/status`)).text()));
  t.notRegex([...refused.lines, ...right.lines, ...response].join("\n"), /cret/);
  const metrics = await Promise.all([refused, right].map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  t.deepEqual(
    metrics.map((text) => /^concord_mqtt_up (.*)$/m.exec(text)?.[1]),
    ["0", "1"],
  );
});

test("an mqtts broker is verified against its CA", async (t) => {
  const made = await certificatesFor(t, ["127.0.0.1"]);
  const tls = made.paths("127.0.0.1");
  const { url } = await openBroker(t, { tls });
  const unknown = await startAt(t, url);
  const nodes = await Promise.all([startAt(t, url, { mqttCaFile: tls.ca }), startAt(t, url, { mqttCaFile: tls.ca })]);
  await put(nodes[0], "hello", "world");
  await allHold(nodes, { hello: "world" });
  await waitFor("the other to refuse", () => unknown.lines.some((line) => /^Broker .* is down: .*certificate/.test(line)));
  await t.throwsAsync(startAt(t, "mqtt://localhost", { mqttCaFile: tls.ca }), { code: "invalid", message: /requires an mqtts/ });
});

test("a value over the broker's limit is not bridged, but reaches other nodes in pieces", async (t) => {
  const { url } = await openBroker(t, { bytesMax: 100_000 });
  const other = await externalStore(t, url);
  const nodes = await Promise.all([startAt(t, url), startAt(t, url)]);
  const large = "x".repeat(300_000);
  await put(nodes[0], "large", large);
  await put(nodes[0], "small", 1);
  await allHold(nodes, { large, small: 1 });
  await other.receives("small", "1");
  await waitFor("the warning", () =>
    nodes.some(({ lines }) => lines.some((line) => line.includes("closes the connection on a message of 300"))),
  );
  await put(nodes[1], "more", 1);
  await other.receives("more", "1");
  t.false(...someOf(other.received, ({ Key }) => Key === "large"));
});

test("nodes fail over to the broker when their direct connection breaks", async (t) => {
  const { url } = await openBroker(t);
  const ports = (await freePorts(2)) as [number, number];
  const proxies = await Promise.all(ports.map((port) => openProxy(t, port)));
  const start = (i: 0 | 1) => startAt(t, url, { port: ports[i], address: proxies[i]!.url, peers: [proxies[1 - i]!.url] });
  const nodes = await Promise.all([start(0), start(1)]);
  await put(nodes[0], "before", 1);
  await allHold(nodes, { before: 1 });
  await waitFor("each to be one peer", () =>
    nodes.every(({ kv }) => kv.status().peers.length === 1 && kv.status().peers[0]!.address.startsWith("http")),
  );
  for (const proxy of proxies) proxy.begin({ kind: "refuse" });
  await put(nodes[0], "a", 1);
  await put(nodes[1], "b", 1);
  await allHold(nodes, { before: 1, a: 1, b: 1 });
  t.deepEqual(
    nodes.map(({ kv }) => kv.status().peers.map(({ status }) => status)),
    [["alive"], ["alive"]],
  );
});

test("a missing package is reported with the command that installs it", async (t) => {
  // Resolve the packages from a folder that has none.
  const folder = await temporaryFolder(t);
  const hooks = `export const resolve = (name, about, next) =>
    next(name, /^(mqtt|aedes)$/.test(name) ? { ...about, parentURL: "file:///nowhere/x.js" } : about);`;
  await writeFile(join(folder, "hooks.mjs"), hooks);
  await writeFile(join(folder, "register.mjs"), 'import { register } from "node:module"; register("./hooks.mjs", import.meta.url);');
  const program = `
    const { loadClient, loadBroker } = await import("${moduleUrl("lib/net/mqtt/packages.ts")}");
    for (const load of [() => loadClient(false), () => loadClient(true), loadBroker]) await load().catch(({ code, message }) => console.log(code, message));`;
  const argv = [`--import=${join(folder, "register.mjs")}`, "--input-type=module", "-e", program];
  const { stdout } = await promisify(execFile)(process.execPath, argv, { cwd: ROOT });
  t.deepEqual(stdout.trim().split("\n"), [
    "invalid --mqtt needs the package mqtt, which is not installed: npm install mqtt",
    "invalid --mqtt needs the package mqtt, which is not installed: npm install mqtt aedes",
    "invalid --mqtt needs the package aedes, which is not installed: npm install aedes",
  ]);
});
