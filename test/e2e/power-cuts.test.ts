/** Whole clusters reboot with wrong clocks. They keep one time, return to the right one, and tell their operator what to do. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import type { Command } from "../../cmd/cli/command.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { forget } from "../../cmd/commands/members.ts";
import { primary } from "../../cmd/commands/primary.ts";
import { status } from "../../cmd/commands/status.ts";
import { TIME_FILE } from "../../lib/server/node-time.ts";
import { runCommand } from "../cmd/terminal.ts";
import { NEWEST, releasedProgram } from "../released/releases.ts";
import { compared } from "../support/explained.ts";
import { send } from "../support/http.ts";
import { MAIN } from "../support/launch.ts";
import { freePort } from "../support/ports.ts";
import { allUp, createProcessCluster, pairs, primaryOf, sameHash, type ClusterOptions } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { clockOf, createMachines, savedTimeOf } from "../support/reboots.ts";
import { certificatesFor } from "../support/secrets.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

type Pair = readonly [NodeProcess, NodeProcess];

async function createCluster(t: ExecutionContext, options: ClusterOptions) {
  const machines = await createMachines(t);
  const cluster = await createProcessCluster(t, { ...options, each: (at) => machines.optionsOf(`node${at + 1}`) });
  const { nodes } = cluster;
  const haveError = async (minutes: number) => (await machines.errorsOf(nodes)).every((error) => error === minutes);
  return { ...machines, ...cluster, haveError, untilError: (minutes: number) => waitFor("one time", () => haveError(minutes), { nodes }) };
}

/** Its time is two days old. */
async function startOldCluster(t: ExecutionContext, options: ClusterOptions) {
  const cluster = await createCluster(t, options);
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await send(cluster.nodes[0]!.url, "PUT", "/v1/kv/kept", { body: "1" });
  await cluster.untilConfirmed(cluster.nodes);
  await cluster.leap(2 * DAY_MS);
  for (const node of cluster.nodes) await waitFor("the time to be saved", async () => (await savedTimeOf(node)).told.ageMs > DAY_MS);
  await allUp(cluster.nodes);
  return cluster;
}

/** The output has no line breaks, so that a pattern may span them. */
async function report(command: Command, { url }: Pick<NodeProcess, "url">, ...words: string[]) {
  const { stdout, exitCode } = await runCommand(command, [...words, `--node=${url}`]);
  return { text: stdout.replaceAll(/\s+/g, " "), code: exitCode };
}

async function untilDoctorSays(node: NodeProcess, pattern: RegExp) {
  const output = { name: "doctor", port: node.port, lines: [""] };
  const ask = async () => {
    const said = await report(doctor, node);
    output.lines = [said.text];
    return pattern.test(said.text) && said;
  };
  return waitFor(`doctor to say ${pattern.source}`, ask, { nodes: [node, output] });
}

const lock = ({ url }: NodeProcess, holder: string, ttl = 60) => send(url, "PUT", `/v1/locks/job?holder=${holder}&ttl=${ttl}`);

function putMany({ url }: NodeProcess, count: number, ttl?: number) {
  const operations = pairs("key", count).map((pair) => ({ op: "put", ...pair, ttl }));
  return send(url, "POST", "/v1/batch", { body: JSON.stringify({ operations }) });
}

/** Creates carts of half an hour at one node, and adds an item to each at the other. Resolves with the number that has both. */
async function wholeCarts(t: ExecutionContext, [adder, creator]: Pair): Promise<number> {
  const [there, here] = [creator, adder].map(({ port }) => new Redis({ port, retryStrategy: null }).on("error", () => undefined));
  t.teardown(() => [here!, there!].forEach((redis) => redis.disconnect()));
  const carts = pairs(`cart${Math.round(performance.now())}:`, 100).map(({ key }) => key);
  await Promise.all(carts.flatMap((cart) => [there!.hset(cart, "first", 1), there!.expire(cart, 1_800)]));
  await sameHash([adder, creator]);
  await Promise.all(carts.map((cart) => here!.hset(cart, "second", 1)));
  await sameHash([adder, creator]);
  return (await Promise.all(carts.map((cart) => there!.hlen(cart)))).filter((items) => items === 2).length;
}

test.serial("voters that reboot with clocks 0, 20 and 90 s ahead give a lock one owner, whoever is the primary", async (t) => {
  const { nodes, cutPower, leap, untilConfirmed } = await startOldCluster(t, { count: 3, flags: ["--voters=node1,node2,node3"] });
  await cutPower(nodes, MINUTE_MS, [0, 20_000, 90_000]);
  await untilConfirmed(nodes);
  await leap(12 * MINUTE_MS);
  const handOver = async (to: NodeProcess) => {
    await report(primary, await primaryOf(nodes), to.name);
    t.is(await primaryOf(nodes), to);
  };
  await handOver(nodes[0]!);
  const startedMs = performance.now();
  t.is((await lock(nodes[0]!, "first", 600)).status, 200);
  await handOver(nodes[2]!);
  const { status: code, text } = await lock(nodes[2]!, "second");
  t.is(code, 412);
  t.true(...compared(Number(/expires in (\d+) s/.exec(text)![1]), ">=", 597 - (performance.now() - startedMs) / 1_000));
});

test.serial("a node whose clock was two hours ahead boots with the right time, and fresh carts keep their items", async (t) => {
  const { nodes, setClock, cutPower, untilError, leap, untilConfirmed } = await startOldCluster(t, { count: 2 });
  await setClock(nodes[1]!, 2 * HOUR_MS);
  await leap(11 * MINUTE_MS);
  await untilDoctorSays(nodes[0]!, /The clock of node2 is (2 h|1[12]\d min) ahead of the cluster time/);
  await cutPower(nodes, 12 * HOUR_MS, [0, 0]);
  await untilConfirmed(nodes);
  await untilError(0);
  t.is(await wholeCarts(t, nodes as Pair), 100);
});

test.serial("two nodes share a wrong guess, and leave it when the clock is set while its node is stopped", async (t) => {
  const { nodes, setClock, cutPower, untilError, leap } = await startOldCluster(t, { count: 2 });
  const [right, behind] = nodes as Pair;
  await cutPower(nodes, 12 * HOUR_MS, [0, -2 * HOUR_MS]);
  await untilError(-120);
  await leap(2 * MINUTE_MS);
  t.is(await wholeCarts(t, [right, behind]), 100);
  const { text } = await untilDoctorSays(right, /time of node1 and node2 is a guess/);
  t.regex(text, /The clock of node1 is [^.]* ahead of the cluster time Either may be wrong/);
  t.regex((await report(status, right)).text, /The cluster time is a guess/);
  t.regex((await send(right.url, "GET", "/metrics")).text, /^concord_time_guessed 1$/m);
  await behind.end("SIGTERM");
  await setClock(behind, 0);
  await behind.start();
  await untilError(0);
  t.is(await wholeCarts(t, [right, behind]), 100);
  t.is((await untilDoctorSays(right, /No problems found/)).code, 0);
});

test.serial("two new nodes meet only after a clock that was three days behind is corrected", async (t) => {
  const cluster = await createCluster(t, { count: 2, proxied: true });
  const { nodes, setClock, leap, untilConfirmed, errorsOf } = cluster;
  cluster.cut();
  await setClock(nodes[0]!, -3 * DAY_MS);
  await nodes[0]!.start();
  await leap(15 * MINUTE_MS);
  await nodes[1]!.start();
  await leap(15 * MINUTE_MS);
  await setClock(nodes[0]!, 0);
  cluster.heal();
  await untilConfirmed(nodes);
  t.deepEqual(await errorsOf(nodes), [0, 0]);
});

test.serial("two nodes boot at the time of their shutdown, and follow NTP when it comes", async (t) => {
  const { nodes, setClock, cutPower, leap, untilConfirmed, errorsOf, passUntil, haveError } = await startOldCluster(t, { count: 2 });
  await cutPower(nodes, 8 * HOUR_MS, [-8 * HOUR_MS, -8 * HOUR_MS]);
  await untilConfirmed(nodes);
  t.deepEqual(await errorsOf(nodes), [-480, -480]);
  await leap(2 * MINUTE_MS);
  await Promise.all(nodes.map((node) => setClock(node, 0)));
  await passUntil("the right time", nodes, () => haveError(0));
});

for (const flags of [[], ["--voters=node1,node2,node3"]])
  test.serial(`NTP corrects a boot two hours behind, and ${flags.length > 0 ? "locks of voters" : "sessions"} last`, async (t) => {
    const { nodes, setClock, cutPower, leap, errorsOf, untilError } = await startOldCluster(t, { count: 3, flags });
    const [first, second] = nodes as Pair;
    const pass = async (minutes: number) => {
      await leap(minutes * MINUTE_MS);
      await untilError(0);
      if (flags.length > 0) await primaryOf(nodes);
    };
    const knowsOfRightClocks = async (node: NodeProcess) => {
      const [clock, [errorMinutes]] = await Promise.all([clockOf(node), errorsOf([node])]);
      const aheadMs = [clock.aheadMs, ...Object.values(clock.peersAheadMs)];
      return aheadMs.length === nodes.length && aheadMs.every((ms) => Math.abs(ms + errorMinutes! * MINUTE_MS) < HOUR_MS);
    };
    await cutPower(nodes, 8 * HOUR_MS, [-2 * HOUR_MS, -2 * HOUR_MS, -2 * HOUR_MS]);
    await untilError(-120);
    for (const node of nodes) await waitFor("a confirmed time", async () => !(await clockOf(node)).isGuessed, { nodes });
    if (flags.length > 0) await primaryOf(nodes);
    t.is((await putMany(first, 100, 1_800)).status, 200);
    if (flags.length > 0) t.is((await lock(first, "first", 1_800)).status, 200);
    await Promise.all(nodes.map((node) => setClock(node, 0)));
    for (const node of nodes) await waitFor("news of the clocks", () => knowsOfRightClocks(node), { nodes });
    // A leap would end the lease of the primary, which must be there to move the deadlines. So voters wait out the 30 s before the step.
    await (flags.length > 0 ? untilError(0) : pass(1));
    await sameHash(nodes);
    await pass(6);
    for (const { url } of nodes) {
      const replies = await Promise.all(pairs("key", 100).map(({ key }) => send(url, "GET", `/v1/kv/${key}`)));
      t.is(replies.filter((reply) => reply.status === 200).length, 100);
    }
    if (flags.length > 0) t.is((await lock(second, "second")).status, 412);
  });

test.serial("the fencing numbers of a single node rise after its clock has been corrected backwards", async (t) => {
  const { nodes, setClock, cutPower, untilError } = await startOldCluster(t, { count: 1 });
  const node = nodes[0]!;
  await cutPower(nodes, MINUTE_MS, [2 * HOUR_MS]);
  await putMany(node, 1);
  await setClock(node, 0);
  await untilError(0);
  let fence = 0;
  for (let owner = 0; owner < 20; owner++) {
    t.is((await putMany(node, 500)).status, 200);
    const granted = (JSON.parse((await lock(node, `owner${owner}`)).text) as { fence: number }).fence;
    t.true(...compared(granted, ">", fence));
    fence = granted;
    await send(node.url, "DELETE", `/v1/locks/job?holder=owner${owner}`);
  }
});

test.serial("beside a dead peer, doctor says how far removal lags and whom to forget, which frees the values", async (t) => {
  const { nodes, cutPower, leap, passUntil } = await startOldCluster(t, { count: 2 });
  const [node, dead] = nodes as Pair;
  await dead.end("SIGKILL");
  for (let day = 0; day < 2; day++) {
    await putMany(node, 200, 12 * 3_600);
    await cutPower([node], 14 * HOUR_MS, [0]);
    await leap(11 * MINUTE_MS);
  }
  const { code } = await untilDoctorSays(node, /removal of expired values lags by 2[89] h, .* run: concord forget node2/);
  t.is(code, 1);
  t.regex((await send(node.url, "GET", "/metrics")).text, /^concord_removal_lag_seconds 10\d{4}\b/m);
  t.is((await report(forget, node, "node2")).code, 0);
  await passUntil("the sessions to go", [node], async () => (await node.client.status()).keys === 1);
});

test.serial("containers that have joined under other names do not keep the time a guess", async (t) => {
  const { nodes, optionsOf, cutPower, untilConfirmed, errorsOf } = await startOldCluster(t, { count: 1 });
  const [hub, home] = [nodes[0]!, await temporaryFolder(t)];
  let container: NodeProcess | undefined;
  for (const name of ["first", "second", "third"]) {
    await container?.end("SIGKILL");
    container = new NodeProcess(t, await freePort(), {
      ...(await optionsOf(name)),
      folder: join(home, name),
      flags: [`--join=${hub.url}`],
    });
    await container.start();
    await untilConfirmed([container]);
    await sameHash([hub, container]);
  }
  await cutPower([hub, container!], HOUR_MS, [0, 0]);
  await untilConfirmed([hub, container!]);
  t.false((await hub.client.status()).clock.isGuessed);
  t.deepEqual(await errorsOf([hub, container!]), [0, 0]);
});

test.serial("setting the clocks of an old cluster changes no TTL, and doctor's steps set its time", async (t) => {
  const { nodes, setClock, leap, errorsOf, untilError } = await startOldCluster(t, { count: 2 });
  await Promise.all(nodes.map((node) => setClock(node, 2 * HOUR_MS)));
  for (let minutes = 0; minutes < 16; minutes += 2) await leap(2 * MINUTE_MS);
  t.deepEqual(await errorsOf(nodes), [0, 0]);
  const { text } = await untilDoctorSays(nodes[0]!, /The cluster time is [^.]* behind the clocks of all running nodes/);
  t.regex(text, /stop all nodes, delete \.concord-time\.json from every data folder, and start them/);
  t.notRegex(text, /The clock of/);
  await Promise.all(nodes.map((node) => node.end("SIGTERM")));
  await Promise.all(nodes.map(({ options }) => rm(join(options.folder!, TIME_FILE))));
  await Promise.all(nodes.map((node) => node.start()));
  await untilError(120);
  await untilDoctorSays(nodes[0]!, /No problems found/);
});

for (const [aheadMs, side] of [
  [3_000 * DAY_MS, "ahead of"],
  [-30 * DAY_MS, "behind"],
] as const)
  test.serial(`doctor names a clock that is so far ${side} the others that it rejects their certificates`, async (t) => {
    const [{ optionsOf, setClock }, certificates] = [await createMachines(t), await certificatesFor(t, ["localhost"])];
    const { cert, key, ca } = certificates.paths("localhost");
    const ports = [await freePort(), await freePort()];
    const peers = ports.map((port) => `https://localhost:${port}`);
    const flags = [`--tls-cert=${cert}`, `--tls-key=${key}`, `--tls-ca=${ca}`];
    for (const [at, port] of ports.entries()) {
      const node = new NodeProcess(t, port, { ...(await optionsOf(`node${at + 1}`)), address: peers[at]!, peers, flags });
      await setClock(node, at * aheadMs);
      await node.launch();
    }
    for (const url of peers) {
      const ask = () => report(doctor, { url }, `--tls-ca=${ca}`).then((said) => said.text.includes("The clock of") && said);
      const { text, code } = await waitFor("doctor to name a clock", () => ask().catch(() => false as const));
      const named = Array.from(text.matchAll(/The clock of (\S+) is \d+ d (ahead of|behind) this machine's/g), (match) => match.slice(1));
      t.true(isDeepStrictEqual(named, [["node2", side]]) || isDeepStrictEqual(named, [[peers[1], side]]), text);
      t.is(code, 1);
    }
  });

test.serial("nodes of the last release work beside these through an upgrade, a power cut and the way back", async (t) => {
  const { optionsOf, setClock, cutPower, untilConfirmed, errorsOf, passUntil } = await createMachines(t);
  const older = await releasedProgram(t, NEWEST);
  const { nodes: before } = await createProcessCluster(t, { count: 2, each: (at) => optionsOf(`node${at + 1}`, older) });
  const [stays, old] = before as Pair;
  const upgraded = new NodeProcess(t, old.port, { ...old.options, program: [old.options.program![0]!, ...MAIN] });
  const expectRightTime = async (nodes: Pair) => {
    await passUntil("the right time", nodes, async () => isDeepStrictEqual(await errorsOf(nodes), [0, 0]));
    await untilConfirmed(nodes);
    await allUp(nodes);
    t.is(await wholeCarts(t, nodes), 100);
  };
  await Promise.all(before.map((node) => node.start()));
  await expectRightTime([stays, old]);
  await old.end("SIGTERM");
  await upgraded.start();
  await expectRightTime([stays, upgraded]);
  await cutPower([stays, upgraded], 8 * HOUR_MS, [0, -2 * HOUR_MS]);
  await setClock(upgraded, 0);
  await expectRightTime([stays, upgraded]);
  await upgraded.end("SIGTERM");
  await old.start();
  await expectRightTime([stays, old]);
});
