/** Operating a ring of real processes: zones, a leave below the number of copies, a disk that is too small, and the pace of moves. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import { leave } from "../../cmd/commands/members.ts";
import { ring } from "../../cmd/commands/ring.ts";
import type { Preview } from "../../lib/core/interface/preview.ts";
import { runCommand } from "../cmd/terminal.ts";
import { testWithSmallDisk, withSmallDisk } from "../support/conditions.ts";
import { send } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { contentOf, pairs } from "../support/process-clusters.ts";
import { NodeProcess, type ProcessOptions } from "../support/processes.ts";
import { isRingSettled, ringReport } from "../support/rings.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { compared } from "../support/explained.ts";

const MIB = 1024 * 1024;

interface NodeOptions extends ProcessOptions {
  readonly diskBytes?: number;
}

/** Each node joins the first one. */
class Ring {
  readonly nodes: NodeProcess[] = [];
  readonly #t: ExecutionContext;
  readonly #copies: number;

  constructor(t: ExecutionContext, copies: number) {
    this.#t = t;
    this.#copies = copies;
  }

  async add(name: string, flags: readonly string[] = [], { diskBytes, ...options }: NodeOptions = {}): Promise<NodeProcess> {
    const home = await temporaryFolder(this.#t);
    await mkdir(home, { recursive: true });
    // A busy machine must not make a member look dead.
    const node = new NodeProcess(this.#t, await freePort(), { name, folder: join(home, "data"), timeout: 20, ...options });
    const joins = this.nodes.length === 0 ? [] : [`--join=${this.nodes[0]!.url}`];
    this.nodes.push(node);
    return node.start({ extra: [...this.flags, ...joins, ...flags], wrap: diskBytes === undefined ? [] : withSmallDisk(home, diskBytes) });
  }

  get flags(): string[] {
    return [`--copies=${this.#copies}`, "--partitions=16"];
  }

  async settle(nodes: readonly NodeProcess[] = this.nodes): Promise<void> {
    const statuses = () => Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
    await waitFor("the partitions to be on their holders", async () => isRingSettled(await statuses()), { nodes });
  }
}

async function write({ url }: NodeProcess, entries: readonly object[], copies: number): Promise<void> {
  for (let from = 0; from < entries.length; from += 50) {
    const { status, text } = await send(url, "POST", `/store?w=${copies}`, { body: JSON.stringify(entries.slice(from, from + 50)) });
    if (status !== 200) throw new Error(text);
  }
}

async function metricAt({ url }: NodeProcess, name: string): Promise<number> {
  return Number(new RegExp(`^${name} (.+)$`, "m").exec((await send(url, "GET", "/metrics")).text)?.[1]);
}

const at = ({ url }: NodeProcess): string => `--node=${url}`;
const oneLine = (text: string): string => text.replace(/\s+/g, " ");

test.serial("with zones, all keys outlive a whole zone, also after a node without a zone has joined and left", async (t) => {
  const cluster = new Ring(t, 2);
  const nodes: NodeProcess[] = [];
  for (const name of ["b1", "b2", "a1", "a2"]) nodes.push(await cluster.add(name, [`--zone=${name[0]}`]));
  const [b1, b2, a1, a2] = nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess];
  await cluster.settle();
  await write(a1, pairs("k", 200), 2);
  const isSafe = async () => (await ringReport(b1)).zones?.every(({ atRisk }) => atRisk.length === 0);

  const old = await cluster.add("old");
  await cluster.settle();
  t.true(await isSafe());
  t.deepEqual((await ringReport(old)).partitions, (await ringReport(b1)).partitions);
  t.regex((await runCommand(ring, [at(b1)])).stdout, /ZONE.*\na2 +\S+ +a +up .*old has no zone/s);
  t.like(await runCommand(leave, [at(old)]), { exitCode: 0 });
  await cluster.settle(nodes);
  t.true(await isSafe());

  await Promise.all([a1.end("SIGKILL"), a2.end("SIGKILL")]);
  for (const node of [b1, b2]) t.is(Object.keys(await contentOf(node)).length, 200);
  await waitFor("the loss to be noticed", async () => (await b1.status())?.peers.filter(({ status }) => status === "dead").length === 2);
  t.regex(oneLine((await runCommand(doctor, [at(b1)])).stdout), /! Losing zone b would take out 16 partitions All complete copies of 0-15/);
});

test.serial("a leave that leaves fewer nodes than copies warns, and the metric counts all partitions as short", async (t) => {
  const cluster = new Ring(t, 3);
  const [n1, n2] = [await cluster.add("n1"), await cluster.add("n2"), await cluster.add("n3")];
  await cluster.settle();
  t.is(await metricAt(n1, "concord_ring_partitions_short"), 0);
  const warning = /^warning: 3 copies need 3 nodes, so each key is then stored only 2 times/m;
  const [dryRun, left] = [await runCommand(leave, ["n3", "--dry-run", at(n1)]), await runCommand(leave, ["n3", at(n1)])];
  t.deepEqual([dryRun.exitCode, left.exitCode], [1, 0]);
  t.regex(dryRun.stdout, warning);
  t.regex(left.stdout, warning);
  await cluster.settle([n1, n2]);
  t.is(await metricAt(n1, "concord_ring_partitions_short"), 16);
});

testWithSmallDisk("moves to a disk that is too small are previewed and shown as stuck, and other moves go on", async (t) => {
  const cluster = new Ring(t, 1);
  const n1 = await cluster.add("n1");
  await cluster.settle();
  const dataBytes = 600 * 50_000;
  await write(
    n1,
    pairs("k", 600, () => "x".repeat(50_000)),
    1,
  );
  const small = await cluster.add("small", [], { diskBytes: 10 * MIB });
  const movesAtN1 = async () => (await ringReport(n1)).moves;
  await waitFor("the moves to be stuck", async () => (await movesAtN1()).some(({ stuck }) => stuck !== undefined), cluster);
  const finding = /partitions cannot move, because the disk of small is full/;
  const [shown, examined] = [await runCommand(ring, [at(n1)]), await runCommand(doctor, [at(n1)])];
  t.regex(shown.stdout, /to small +stuck: the disk of small is full/);
  t.regex(shown.stdout, finding);
  t.regex(oneLine(examined.stdout), finding);
  t.is(examined.exitCode, 1);

  const preview = (await send(n1.url, "GET", "/v1/preview?leave=n1")).json as Preview;
  const { bytes = 0, values, fits } = preview.nodes.find(({ name }) => name === "small")!;
  t.false(fits);
  t.true(values > 400 && bytes > (values / 600) * dataBytes && bytes < 1.25 * dataBytes, `${values} values in ${bytes} bytes`);
  t.regex(preview.warnings.join(), /The partitions for small do not fit/);

  const n3 = await cluster.add("n3");
  const areOthersDone = async () => {
    const { nodes, moves } = await ringReport(n1);
    return nodes.some(({ name, partitions }) => name === "n3" && partitions.length > 0) && moves.every(({ stuck }) => stuck !== undefined);
  };
  await waitFor("all other moves to end", areOthersDone, cluster);
  t.like(await runCommand(leave, [at(small)]), { exitCode: 0 });
  await cluster.settle([n1, n3]);
  t.is((await ringReport(n3)).keys, 600);
});

test.serial("a move rests only beside clients", async (t) => {
  const cluster = new Ring(t, 1);
  const n1 = await cluster.add("n1");
  await cluster.settle();
  await write(
    n1,
    pairs("k", 400, () => "x".repeat(25_000)),
    1,
  );
  // A node that has just started has had no clients.
  await n1.end("SIGTERM");
  await n1.start({ extra: cluster.flags });
  const n2 = await cluster.add("n2");
  await cluster.settle();
  t.is(await metricAt(n2, "concord_ring_move_rest_seconds_total"), 0);

  let isDone = false;
  const body = JSON.stringify({ keys: pairs("none", 200).map(({ key }) => key) });
  const client = (async () => {
    while (!isDone) t.is((await send(n1.url, "POST", "/v1/read", { body })).status, 200);
  })();
  const n3 = await cluster.add("n3");
  await cluster.settle().finally(() => (isDone = true));
  await client;
  t.true(...compared(await metricAt(n3, "concord_ring_move_rest_seconds_total"), ">", 0));
});
