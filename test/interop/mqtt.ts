/**
 * Debian's mosquitto, mosquitto_pub and mosquitto_sub with real nodes: `npm run clients -- mqtt`.
 *
 * Each check starts and stops its own broker. Missing packages are installed when running as root.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort } from "../support/ports.ts";
import { sameData, startProcessCluster } from "../support/process-clusters.ts";
import { keepLines, type NodeProcess } from "../support/processes.ts";
import { certificatesFor } from "../support/secrets.ts";
import { temporaryFolder, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import type { Section } from "./section.ts";

const TOPIC = "kvstore/replication";

interface Mosquitto {
  readonly port: number;
  /** Kills the broker. */
  kill(): Promise<void>;
  start(): Promise<void>;
  /** Collects the lines that mosquitto_sub prints from now on. */
  listen(): Promise<readonly string[]>;
  /** Resolves when this many nodes have subscribed to the topic. The broker keeps nothing for a node before that. */
  subscribed(count: number): Promise<unknown>;
  publish(message: unknown): void;
}

type Check = (t: Teardown) => Promise<void>;

export const checks: Readonly<Record<string, Check>> = {
  "an HTTP write reaches mosquitto_sub, and a mosquitto_pub message reaches all nodes": async (t) => {
    const broker = await openMosquitto(t);
    const received = await broker.listen();
    const nodes = await startNodes(t, 2, `--mqtt=mqtt://127.0.0.1:${broker.port}`);
    await broker.subscribed(2);
    await nodes[0]!.client.put("hello", "world");
    await waitFor("the write to be published", () => received.some((line) => /^\{"Key":"hello",.*"value":"world"/.test(line)));
    broker.publish({ Key: "town", Versions: [{ value: "Bern", vector_clock: { entries: [{ node_id: "n1", counter: 2 }] } }] });
    assert.deepEqual({ ...(await sameData(nodes, 2)) }, { hello: "world", town: "Bern" });
    broker.publish({
      Key: "town",
      Versions: [{ Value: "Basel", VectorClock: { n1: 1 }, Timestamp: Date.now() * 1e6, WriterNodeID: "n1" }],
    });
    broker.publish({ Key: "last", Versions: [{ value: "1" }] });
    assert.deepEqual({ ...(await sameData(nodes, 3)) }, { hello: "world", town: "Bern", last: "1" });
  },

  "a late joiner catches up, and killing the broker loses nothing": async (t) => {
    const broker = await openMosquitto(t);
    const nodes = await startNodes(t, 2, `--mqtt=mqtt://127.0.0.1:${broker.port}`);
    await nodes[0]!.client.put("first", 1);
    await sameData(nodes, 1);
    await broker.kill();
    await nodes[0]!.client.put("second", "x".repeat(500_000));
    await nodes[1]!.client.put("third", 3);
    await nodes[1]!.client.delete("first");
    await broker.start();
    const received = await broker.listen();
    const late = await startNodes(t, 1, `--mqtt=mqtt://127.0.0.1:${broker.port}`);
    await sameData([...nodes, ...late], 2);
    await waitFor("the writes from the outage to be published", () => received.some((line) => line.startsWith('{"Key":"third"')));
  },

  "the broker keeps mosquitto_pub messages while all nodes are down": async (t) => {
    const broker = await openMosquitto(t);
    const flag = `--mqtt=mqtt://127.0.0.1:${broker.port}`;
    const nodes = await startNodes(t, 2, flag);
    await broker.subscribed(2);
    broker.publish({ Key: "k", Versions: [{ value: "one", vector_clock: { entries: [{ node_id: "n1", counter: 1 }] } }] });
    await sameData(nodes, 1);
    await Promise.all([nodes[0]!.end("SIGTERM"), nodes[1]!.end("SIGKILL")]);
    for (const [key, counter] of [
      ["k", 2],
      ["k", 1],
      ["new", 1],
    ] as const) {
      broker.publish({ Key: key, Versions: [{ value: `${key} ${counter}`, vector_clock: { entries: [{ node_id: "n1", counter }] } }] });
    }
    await Promise.all(nodes.map((node) => node.start({ extra: [flag] })));
    assert.deepEqual({ ...(await sameData(nodes, 2)) }, { k: "k 2", new: "new 1" });
  },

  "with a password, an access list and TLS": async (t) => {
    const made = await certificatesFor(t, ["127.0.0.1"]);
    const { cert, key, ca } = made.paths("127.0.0.1");
    const folder = await temporaryFolder(t);
    const [passwords, access] = [join(folder, "passwords"), join(folder, "access")];
    await writeFile(passwords, "");
    const { status, stderr } = spawnSync("mosquitto_passwd", ["-b", passwords, "concord", "se/cret"], { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    await writeFile(access, `user concord\ntopic readwrite shop/concord/#\ntopic readwrite shop/${TOPIC}\n`);
    const lines = [`certfile ${cert}`, `keyfile ${key}`, `password_file ${passwords}`, `acl_file ${access}`, "allow_anonymous false"];
    const broker = await openMosquitto(t, lines);
    const flags = [`--mqtt=mqtts://concord:se%2Fcret@127.0.0.1:${broker.port}/shop`, `--mqtt-ca=${ca}`];
    const nodes = await startNodes(t, 2, ...flags);
    await nodes[0]!.client.put("hello", "world");
    await sameData(nodes, 1);
    const refused = await startNodes(t, 1, `--mqtt=mqtts://concord:wrong@127.0.0.1:${broker.port}/shop`, `--mqtt-ca=${ca}`);
    await waitFor("the rejection", () => refused[0]!.lines.some((line) => line.includes("is down: it rejected the name and password")));
    assert.ok([...nodes, ...refused].every((node) => !/se\/cret|se%2Fcret|wrong/.test(node.lines.join("\n"))));
  },

  "large values pass between nodes through a broker with a size limit": async (t) => {
    const broker = await openMosquitto(t, ["max_packet_size 100000"]);
    const nodes = await startNodes(t, 2, `--mqtt=mqtt://127.0.0.1:${broker.port}`);
    await nodes[0]!.client.put("large", "x".repeat(900_000));
    await nodes[1]!.client.put("small", 1);
    await sameData(nodes, 2);
  },
};

async function openMosquitto(t: Teardown, lines: readonly string[] = ["allow_anonymous true"]): Promise<Mosquitto> {
  const port = await freePort();
  const folder = await temporaryFolder(t);
  await mkdir(join(folder, "data"));
  const config = join(folder, "mosquitto.conf");
  // Started as root, it would switch to the user mosquitto, which cannot read the test's files.
  const usual = ["user root", `listener ${port} 127.0.0.1`, "persistence true", `persistence_location ${folder}/data/`];
  const open = lines.some((line) => line.startsWith("allow_anonymous")) ? [] : ["allow_anonymous true"];
  await writeFile(config, [...usual, ...lines, ...open, ""].join("\n"));
  const output: string[] = [];
  const launch = (program: string, argv: readonly string[], into: string[]): ChildProcess => {
    const child = spawn(program, argv, { stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [child.stdout, child.stderr]) keepLines(stream, into);
    t.teardown(() => endOf(child));
    return child;
  };
  let broker: ChildProcess | undefined;
  const at = ["-h", "127.0.0.1", "-p", String(port), "-t", TOPIC, "-q", "1"];
  const mosquitto: Mosquitto = {
    port,
    async kill() {
      if (broker !== undefined) await endOf(broker);
    },
    async start() {
      const before = output.length;
      broker = launch("mosquitto", ["-v", "-c", config], output);
      await waitFor("mosquitto to run", () => output.slice(before).some((line) => line.includes(" running")) || undefined).catch(
        (error: unknown) => {
          throw new Error(`${String(error)}\n${output.join("\n")}`);
        },
      );
    },
    async listen() {
      const received: string[] = [];
      const before = output.length;
      // Its output to a pipe is block-buffered by default.
      launch("stdbuf", ["-oL", "mosquitto_sub", ...at], received);
      await waitFor("mosquitto_sub to listen", () => output.slice(before).some((line) => line.includes("SUBACK to auto-")));
      return received;
    },
    subscribed: (count) =>
      waitFor("the nodes to subscribe", () => output.filter((line) => /SUBACK to concord-\w+-kv/.test(line)).length >= count),
    publish(message) {
      const { status, stderr } = spawnSync("mosquitto_pub", [...at, "-m", JSON.stringify(message)], { encoding: "utf8" });
      assert.equal(status, 0, stderr);
    },
  };
  await mosquitto.start();
  return mosquitto;
}

async function endOf(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = new Promise((resolve) => child.once("exit", resolve));
  child.kill("SIGKILL");
  await exited;
}

let started = 0;

/** The nodes have no peers, so they find each other only through the broker. */
async function startNodes(t: Teardown, count: number, ...flags: readonly string[]): Promise<readonly NodeProcess[]> {
  return (await startProcessCluster(t, { count, flags, each: () => ({ name: `node${++started}`, peers: [] }) })).nodes;
}

/** Resolves with how many checks failed. */
async function run(print: (line: string) => void): Promise<number> {
  let failed = 0;
  for (const [name, check] of Object.entries(checks)) {
    const teardowns: (() => unknown)[] = [];
    try {
      await check({ teardown: (end) => void teardowns.unshift(end) });
      print(`  ✔ ${name}`);
    } catch (error) {
      failed++;
      print(`  ✘ ${name}\n${error instanceof Error ? error.stack : String(error)}`);
    } finally {
      for (const end of teardowns) await end();
    }
  }
  return failed;
}

export const section: Section = {
  what: "Debian's mosquitto and its clients",
  debian: {
    mosquitto: ["sh", "-c", "command -v mosquitto"],
    "mosquitto-clients": ["sh", "-c", "command -v mosquitto_pub"],
  },
  npm: {},
  run: async (print) => (await run(print)) === 0,
};
