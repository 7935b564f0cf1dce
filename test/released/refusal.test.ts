/** A node that is older than the last release gets no key and gives none. Both sides name the cure. */
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import { runCommand } from "../cmd/terminal.ts";
import { someOf } from "../support/explained.ts";
import { send } from "../support/http.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { contentOf, createProcessCluster, sameData } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { createStar } from "../support/star.ts";
import { waitFor } from "../support/wait.ts";
import { releasedProgram, THIRTEENTH } from "./releases.ts";

/** Two nodes with today's program, which are not started. The first is replaced by the old one. */
type Pair = (t: ExecutionContext) => Promise<readonly NodeProcess[]>;

const peers: Pair = async (t) => (await createProcessCluster(t, { count: 2 })).nodes;
const signedPeers: Pair = async (t) => (await createProcessCluster(t, { count: 2, isSigned: true })).nodes;
const hubFirst: Pair = async (t) => (await createStar(t, { spokes: 1 })).nodes;
const spokeFirst: Pair = async (t) => (await hubFirst(t)).toReversed();

const atBroker: Pair = async (t) => {
  const [port, unused] = [await freePort(), await freePorts(2)];
  const brokers = [`mqtt://127.0.0.1:${port}`, `embedded:${port}`];
  const each = (at: number) => ({
    peers: [],
    address: `http://127.0.0.1:${unused[at]}`,
    flags: [`--mqtt=${brokers[at]}`, "--no-mqtt-bridge"],
  });
  return (await createProcessCluster(t, { count: 2, each })).nodes;
};

const CASES = [
  ["a peer", peers],
  ["a peer with a cluster key", signedPeers],
  ["a hub", hubFirst],
  ["a spoke", spokeFirst],
  ["a node at a broker", atBroker],
] as const;

/** A hub or a broker that nobody has called counts as alone, and may have risen to its own release. */
const CURE = /exchanges no data with \w+: it runs a version before 0\.1[45]\.0.*Upgrade (it|the other node), or/;

const logged = (node: NodeProcess, pattern: RegExp) =>
  waitFor(`${node.name} to log ${pattern}`, () => node.lines.some((line) => pattern.test(line)), { nodes: [node] });

for (const [name, createPair] of CASES)
  test.serial(`0.13.0: ${name} is refused until it is upgraded`, async (t) => {
    const [upgraded, today] = (await createPair(t)) as [NodeProcess, NodeProcess];
    const old = new NodeProcess(t, upgraded.port, { ...upgraded.options, program: await releasedProgram(t, THIRTEENTH) });
    await (await old.start()).client.put("old", 1);
    await old.end("SIGTERM");
    await (await today.start()).client.put("today", 1);
    await old.start();
    await logged(today, CURE);
    if (createPair !== atBroker && createPair !== hubFirst)
      await logged(old, /426: it works only with 0\.1[45]\.0 or newer.*: upgrade this node/);

    // A write that waits for its second copy has been pushed to every peer that is up.
    for (const node of [old, today]) await send(node.url, "PUT", `/v1/kv/${node === old ? "old" : "today"}?w=2`, { body: "2" });
    // A spoke that has not joined its hub lists no keys, but its status counts them.
    const { keys, peers: seen } = await today.client.status();
    t.deepEqual([Object.keys(await contentOf(old)), keys], [["old"], 1]);
    t.false(...someOf(seen, ({ status }) => status === "alive"));
    const { stdout, exitCode } = await runCommand(doctor, [`--node=${today.url}`]);
    t.regex(stdout.replaceAll(/\s+/g, " "), CURE);
    t.is(exitCode, 1);

    await old.end("SIGTERM");
    await sameData([await upgraded.start(), today], 2);
    t.notRegex(String((await today.client.status()).attention), CURE);
  });
