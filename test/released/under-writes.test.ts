/** A cluster of the last release is upgraded node by node while clients write at every node, and one node goes back on the way. */
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { featuresOf, formatOf } from "../../lib/storage/folder.ts";
import { compared, someOf } from "../support/explained.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { createProcessCluster } from "../support/process-clusters.ts";
import { NodeProcess, type ProcessOptions } from "../support/processes.ts";
import { certificatesFor, clusterKeyFile } from "../support/secrets.ts";
import { createStar } from "../support/star.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram, THIRTEENTH } from "./releases.ts";
import { createClient, type Client } from "../support/patience.ts";

interface Setup {
  /** With today's program, and not started. */
  readonly nodes: readonly NodeProcess[];
  readonly ca?: string;
}

const TIMEOUT = { timeout: 15 };

function cluster(t: ExecutionContext, flags: readonly string[], each: (at: number) => ProcessOptions = () => ({})): Promise<Setup> {
  return createProcessCluster(t, { count: 3, flags, each, ...TIMEOUT });
}

const SETUPS: Readonly<Record<string, (t: ExecutionContext) => Promise<Setup>>> = {
  "the default mode": (t) => cluster(t, []),
  "a ring": (t) => cluster(t, ["--copies=2", "--partitions=8"]),
  "a primary": (t) => cluster(t, ["--primary", "--failover=15"]),
  voters: (t) => cluster(t, ["--voters=node1,node2,node3", "--failover=15"]),
  "a hub with a cluster key": async (t) =>
    createStar(t, { spokes: 2, flags: [`--cluster-key-file=${await clusterKeyFile(t)}`], ...TIMEOUT }),
  async "a broker"(t) {
    const [port, unused] = [await freePort(), await freePorts(3)];
    const brokerOf = (at: number) => (at === 0 ? `embedded:${port}` : `mqtt://127.0.0.1:${port}`);
    return cluster(t, [], (at) => ({ peers: [], address: `http://127.0.0.1:${unused[at]}`, flags: [`--mqtt=${brokerOf(at)}`] }));
  },
  async "TLS and a cluster key"(t) {
    const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
    const flags = [`--tls-cert=${cert}`, `--tls-key=${key}`, `--tls-ca=${ca}`, `--cluster-key-file=${await clusterKeyFile(t)}`];
    const star = await createStar(t, { hubs: 3, spokes: 0, scheme: "https", flags, ...TIMEOUT });
    return { nodes: star.nodes, ca: await readFile(ca, "utf8") };
  },
};

/** Each round writes two keys, deletes one of them, and increments a counter that all writers share. */
class Writer {
  readonly kept: string[] = [];
  readonly deleted: string[] = [];
  increments = 0;
  rounds = 0;
  #isStopped = false;
  readonly #ended: Promise<void>;

  constructor(client: Client, name: string) {
    this.#ended = this.#run(client, name);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#ended;
  }

  async #run({ store }: Client, name: string): Promise<void> {
    while (!this.#isStopped) {
      const key = `${name}/${this.rounds++}`;
      try {
        await store.put(key, "1");
        this.kept.push(key);
        await store.put(`${key}/deleted`, "1");
        // A ring's holder that has just returned may not have the key yet.
        if (await store.delete(`${key}/deleted`)) this.deleted.push(`${key}/deleted`);
        await store.increment("count", 1);
        this.increments++;
      } catch {
        // Its node, or the key's, is restarting.
      }
      await sleep(50);
    }
  }
}

async function keysAt({ store }: Client): Promise<Set<string>> {
  const keys = new Set<string>();
  for await (const { key } of store.list()) keys.add(key);
  return keys;
}

/** `isHeldBack`: the cluster begins with 0.13.0, and its third node skips 0.14.0. The others then have not raised their level. */
const CASES = [
  ...Object.keys(SETUPS).map((name) => ({ name, isHeldBack: false })),
  ...["the default mode", "a ring", "a primary", "voters"].map((name) => ({ name, isHeldBack: true })),
];

for (const { name, isHeldBack } of CASES)
  test.serial(`${name}${isHeldBack ? ", whose level had not risen" : ""}: no acknowledged write is lost, doubled or undone`, async (t) => {
    const [{ nodes: today, ca }, program] = [await SETUPS[name]!(t), await releasedProgram(t, NEWEST)];
    const released = today.map(({ port, options }) => new NodeProcess(t, port, { ...options, program }));
    const older = isHeldBack ? await releasedProgram(t, THIRTEENTH) : undefined;
    const nodes =
      older === undefined ? [...released] : today.map(({ port, options }) => new NodeProcess(t, port, { ...options, program: older }));
    const clients = nodes.map(({ port, client }) => (ca === undefined ? client : createClient({ node: `https://127.0.0.1:${port}`, ca })));
    t.teardown(() => clients.forEach((client) => client.close()));
    const isWhole = async (client: Client) => {
      const { ready, peers, partitions, moves = [], primary } = await client.status();
      const hasCopies = (partitions?.short.length ?? 0) + moves.length === 0 && (primary?.voters?.spare ?? 1) === 1;
      return ready && hasCopies && peers.filter(({ status }) => status === "alive").length === 2;
    };
    const untilWhole = async () => {
      for (const client of clients) await waitFor("a whole cluster", () => isWhole(client).catch(() => false), { nodes });
    };
    for (const node of nodes) await node.launch();
    await untilWhole();
    const writers = clients.map((client, at) => new Writer(client, `writer${at}`));
    t.teardown(() => Promise.all(writers.map((writer) => writer.stop())).then(() => undefined));

    const withWayBack = [today[1]!, today[0]!, released[1]!, today[2]!, today[1]!];
    for (const next of isHeldBack ? [released[0]!, released[1]!, ...today.toReversed()] : withWayBack) {
      if (isHeldBack && next === today[2]) t.true(...compared((await formatOf(today[0]!.options.folder!))!, "<=", 20));
      const at = nodes.findIndex(({ port }) => port === next.port);
      await nodes[at]!.end("SIGTERM");
      nodes[at] = next;
      await next.launch();
      await untilWhole();
      const wanted = writers.map(({ increments }) => increments + 5);
      await waitFor("writes at every node", () => writers.every(({ increments }, i) => increments >= wanted[i]!), { nodes });
    }

    for (const { options } of today)
      await waitFor("the new level", async () => (await featuresOf(options.folder!)).isLevelCurrent, { nodes });
    await Promise.all(writers.map((writer) => writer.stop()));
    await waitFor("equal hashes", async () => new Set(await Promise.all(clients.map((client) => client.hash()))).size === 1, { nodes });
    const sum = (field: "increments" | "rounds") => writers.reduce((all, writer) => all + writer[field], 0);
    for (const client of clients) {
      const [keys, count] = [await keysAt(client), Number(await client.store.get("count"))];
      for (const { kept, deleted } of writers) {
        t.false(...someOf(kept, (key) => !keys.has(key)));
        t.false(...someOf(deleted, (key) => keys.has(key)));
      }
      t.true(...compared(count, ">=", sum("increments")));
      t.true(...compared(count, "<=", sum("rounds")));
    }
    for (const { lines } of [...today, ...released]) t.false(...someOf(lines, (line) => /exchanges no data|last ran|426:/.test(line)));
  });
