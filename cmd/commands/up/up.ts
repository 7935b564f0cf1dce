/**
 * `concord up` (also `npm start`): runs a cluster on this machine, with one process and one folder per node.
 *
 * It is meant for experiments and development. It pings more often than `concord serve`, so that a killed node is reported as down within
 * seconds.
 */
import { readClusterKeys } from "../../../lib/net/auth/cluster-key.ts";
import { checkProgram } from "../../../lib/agree/member/program.ts";
import { checkSentinelPort, checkVoters } from "../../../lib/server/primary/voter-options.ts";
import { AGREE_ARGS, isAgreeOn, runsMember } from "../../cli/agree-flags.ts";
import { writeLine } from "../../../lib/runtime/log-queue.ts";
import { createCommand, type Terminal, type Values } from "../../cli/command.ts";
import { EXIT, Failure, nodeFailure, usageFailure } from "../../cli/exit.ts";
import { DATA_FOLDER } from "../../cli/last-command.ts";
import { readCount, readMerge, readPort, readSeconds } from "../../cli/settings.ts";
import { PRIMARY_ARGS, primaryFlags, readPrimary } from "../../cli/primary-flags.ts";
import { readRing, readZones, RING_ARGS, ringFlags, ZONES_ARG } from "../../cli/ring-settings.ts";
import { listenForStop } from "../../cli/signals.ts";
import { createPaint, type Colour, type Paint } from "../../cli/terminal.ts";
import { startChild, type ChildNode } from "./child.ts";
import { createSupervisor, type Supervisor } from "./supervisor.ts";
import { endedLine, reasonOf, renderGuide } from "./guide.ts";
import { checkEarlierRun, START_AFRESH } from "./earlier-run.ts";
import { modeLines } from "./mode.ts";
import { isTaken } from "./ports.ts";
import { nodeName, planCluster, programOf, type NodePlan, type Program } from "./plan.ts";
import type { PageServer } from "./server.ts";
import { waitUntilServing } from "./startup.ts";

/** Each node uses about 80 MB. */
const NODES_MAX = 16;
const PORT_MAX = 65_535;
/** Longer than a node's own grace period for open requests. */
const STOP_WITHIN_MS = 20_000;

const COLOURS: readonly Colour[] = ["cyan", "magenta", "green", "blue", "yellow"];

const args = {
  nodes: { type: "string", valueHint: "3", default: "3", description: `The number of nodes, at most ${NODES_MAX}.` },
  port: {
    type: "string",
    valueHint: "8001",
    default: "8001",
    description: "The first node's port. The other nodes use the following ports.",
  },
  data: {
    type: "string",
    valueHint: "DIR",
    isPath: true,
    default: DATA_FOLDER,
    description: "The parent of the nodes' data folders. Created if missing.",
  },
  memory: { type: "boolean", description: "Keeps the data in memory. A restarted node gets it back from its peers." },
  pingfreq: { type: "string", valueHint: "2", default: "2", description: "Seconds between pings (concord serve uses 10)." },
  timeout: {
    type: "string",
    valueHint: "5",
    default: "5",
    description: "Seconds without a response before a peer is down (concord serve uses 15).",
  },
  merge: {
    type: "string",
    valueHint: "cart:=union",
    default: "",
    description: "Merge policies for concurrent writes, by key prefix, as in concord serve.",
  },
  agree: {
    ...AGREE_ARGS.agree,
    description:
      "Runs an etcd member beside each node, or uses the etcd at these URLs. Keys under lock: are agreed, unless --merge names others.",
  },
  etcd: AGREE_ARGS.etcd,
  ...PRIMARY_ARGS,
  voters: {
    ...PRIMARY_ARGS.voters,
    valueHint: "[node1,node2,node3]",
    isValueOptional: true,
    description: "Has a majority of the nodes, or of the listed ones, elect the primary and hold each write, as in concord serve.",
  },
  "sentinel-port": {
    type: "string",
    valueHint: "26379",
    description: "The first node's port that is only a Redis Sentinel, as in concord serve. The other nodes use the following ports.",
  },
  ...RING_ARGS,
  zones: ZONES_ARG,
  "page-port": {
    type: "string",
    valueHint: "8000",
    description: "The port of the cluster's web page. Default: one below the first node's port, or any free port.",
  },
  "cluster-key-file": {
    type: "string",
    valueHint: "FILE",
    isPath: true,
    description: "Signs the messages between nodes with this key, as in concord serve.",
  },
} as const;

export const up = createCommand({
  name: "up",
  summary: "starts a local cluster, like npm start",
  details: [
    "Starts the nodes, waits until they accept writes, and prints commands to try. The data is kept between runs. If a node is " +
      "killed, the others keep running. Ctrl-C stops all nodes.",
    "A web page on a separate port shows the nodes and their messages. You can use it to stop and start nodes and to cut the " +
      "connections between them. The page is reachable from this machine only.",
  ],
  args,
  groups: {
    primary: ["primary", "voters", "failover", "sentinel-port"],
    ring: ["copies", "partitions", "zones", "scan"],
    "agreed keys": ["agree", "etcd"],
    "other settings": ["merge", "page-port", "cluster-key-file"],
  },
  conflicts: [["data", "memory"]],
  lists: ["merge"],
  examples: [
    ["concord up", "start three nodes on ports 8001 to 8003"],
    ["npm start -- --nodes=5 --port=9001", "in a clone: start five nodes on ports 9001 to 9005 (npm needs the --)"],
    ["concord up --primary", "start three nodes that behave as one server"],
    ["concord up --voters", "start three nodes that behave as one server, also in a network split"],
    ["concord up --agree", "start three nodes whose keys under lock: are linearizable"],
    ["concord up --nodes=5 --copies=3", "start five nodes that keep each key on three of them"],
    ["concord up --memory", "start three nodes that write nothing to disk"],
    ["concord keygen cluster.key && concord up --cluster-key-file=cluster.key", "start three nodes that sign their messages"],
  ],
  run: runCluster,
});

async function runCluster(values: Values<typeof args>, terminal: Terminal): Promise<number> {
  const { stdout, stderr, env, exit } = terminal;
  const program = programOf(process);
  const plans = readPlans(values, program);
  const pagePort = values["page-port"] === undefined ? undefined : readPort("page-port", values["page-port"], 0);
  await checkPorts(plans, pagePort);
  await checkEtcd(values);
  const paint = createPaint(stdout);
  const print = (line: string): void => writeLine(stdout, `${line}\n`);
  const logError = (line: string): void => writeLine(stderr, `concord up: ${line}\n`);
  for (const warning of await checkEarlierRun(plans)) logError(warning);
  print(paint("gray", `starting ${plans.length} ${plans.length === 1 ? "node" : "nodes"} …`));
  let isUp = false;
  const { promise: noneLeft, resolve: endAll } = Promise.withResolvers<false>();
  const supervisor = createSupervisor({
    plans,
    planNext: (nodes) =>
      nodes < NODES_MAX && plans[0]!.port + nodes <= PORT_MAX ? readPlans(values, program, nodes + 1 - plans.length).at(-1) : undefined,
    start: (plan) => startChild(plan, program, env, prefixed(print, plan, plan.port - plans[0]!.port, plans, paint)),
    stop: (child) => stopAll([child], logError),
    onLost(child, end) {
      if (!isUp) return;
      print(paint("yellow", endedLine(child, end)));
      if (supervisor.running.length === 0 && !supervisor.isControlledByPage) endAll(false);
    },
  });
  const children = supervisor.running;
  const stop = listenForStop(() => {
    for (const child of supervisor.running) child.kill("SIGKILL");
    logError("forced to stop; acknowledged writes are safe");
    exit(EXIT.interrupted);
  });
  // A paused node would never notice that its parent has exited.
  const wakeAll = (): void => supervisor.running.forEach((child) => child.kill("SIGCONT"));
  process.once("exit", wakeAll);
  const opening = openPage(supervisor, plans, pagePort, logError);
  // Avoid an unhandled rejection while waiting for the nodes. The error is thrown by the await below.
  opening.catch(() => undefined);
  const starting = new AbortController();
  const serving = Promise.all(children.map((child) => child.listening)).then(() =>
    waitUntilServing(plans, { print: (line) => print(paint("gray", line)), signal: starting.signal }),
  );
  try {
    const status = await Promise.race([stop.requested.then(() => undefined), firstExit(children), serving]).finally(() => starting.abort());
    isUp = true;
    const page = await opening;
    if (status === undefined || stop.isRequested) return EXIT.done;
    await page.begin();
    print(renderGuide(children, program, page.url, paint, modeLines(status, plans[0]!)));
    if ((await Promise.race([stop.requested, noneLeft])) !== false) return EXIT.done;
    throw new Failure(EXIT.storage, "all nodes of this cluster have stopped");
  } finally {
    isUp = false;
    const { running } = supervisor;
    if (running.length > 0) print(paint("gray", `stopping ${running.map(({ plan }) => plan.name).join(", ")} …`));
    await Promise.all([opening.then((page) => page.close()).catch(() => undefined), stopAll(running, logError)]);
    stop.dispose();
    process.off("exit", wakeAll);
  }
}

/** Without an explicit port, tries the port below the first node's and then any free port. The server is loaded while the nodes start. */
async function openPage(
  supervisor: Supervisor,
  [first]: readonly NodePlan[],
  port: number | undefined,
  logError: (line: string) => void,
): Promise<PageServer> {
  const { startPageServer } = await import("./server.ts");
  try {
    return await startPageServer(supervisor, port ?? Math.max(0, (first?.port ?? 0) - 1), logError);
  } catch (error) {
    if (port !== undefined) throw nodeFailure(error);
    return startPageServer(supervisor, 0, logError);
  }
}

/** `added`: the nodes that the page has added. They are no voters. */
function readPlans(values: Values<typeof args>, program: Program, added = 0): NodePlan[] {
  const nodes = readCount("nodes", values.nodes, 1, NODES_MAX) + added;
  const port = readPort("port", values.port, 1);
  if (port + nodes - 1 > PORT_MAX) throw usageFailure(`--port=${port} is too high for ${nodes} nodes; the highest port is ${PORT_MAX}`);
  if (values.data === "") throw usageFailure("--data must be the name of a folder; to run without one, use --memory");
  const pingEverySeconds = readSeconds("pingfreq", values.pingfreq) / 1_000;
  const timeoutSeconds = readSeconds("timeout", values.timeout) / 1_000;
  const folder = values.memory ? undefined : values.data;
  const clusterKeyFile = readKeyFile(values["cluster-key-file"]);
  // Validate here, so that the error appears once instead of once per node.
  const rules = readMerge("merge", values.merge);
  const { agree: source, etcd } = values;
  const agree = isAgreeOn(source)
    ? [runsMember(source) ? "--agree" : `--agree=${source}`, ...(etcd === undefined ? [] : [`--etcd=${etcd}`])]
    : [];
  const isChosen = agree.length === 0 || rules.some(({ prefix, policy }) => policy === "agreed" || prefix === "lock:");
  const merge = isChosen ? values.merge : [values.merge, "lock:=agreed"].filter((part) => part !== "").join(",");
  const ring = ringFlags(readRing(values));
  const zones = readZones(values.zones);
  const primary = readPrimaryFlags(values, nodes - added, folder);
  const sentinelPort = readSentinelPort(values, nodes - added);
  return planCluster(
    { primary, ring, zones, nodes, port, sentinelPort, folder, pingEverySeconds, timeoutSeconds, clusterKeyFile, merge, agree },
    program,
  );
}

function readSentinelPort({ "sentinel-port": given, port }: Values<typeof args>, nodes: number): number | undefined {
  if (given === undefined) return undefined;
  const first = readPort("sentinel-port", given, 1);
  if (first + nodes - 1 > PORT_MAX || Math.abs(first - Number(port)) < nodes)
    throw usageFailure(`--sentinel-port=${first} must begin ${nodes} ports that no node uses, up to ${PORT_MAX}: choose another one`);
  return first;
}

/** Validates the voters here, so that an error appears once instead of once per node. */
function readPrimaryFlags(values: Values<typeof args>, nodes: number, folder: string | undefined): string[] {
  const names = Array.from({ length: nodes }, (_, i) => nodeName(i));
  const settings = readPrimary(values, names);
  try {
    const ring = readRing(values);
    checkVoters({ ...settings, ...ring, folder });
    if (values["sentinel-port"] !== undefined) checkSentinelPort(Boolean(settings.primary), ring.copies !== undefined);
  } catch (error) {
    throw nodeFailure(error);
  }
  const unknown = settings.voters?.find((name) => !names.includes(name));
  if (unknown !== undefined) throw usageFailure(`--voters names ${unknown}, but the nodes are ${names.join(", ")}: list some of those`);
  return primaryFlags(settings);
}

/** A lone node runs without etcd. */
async function checkEtcd({ agree, etcd, nodes }: Values<typeof args>): Promise<void> {
  if (!isAgreeOn(agree) || !runsMember(agree) || (Number(nodes) === 1 && etcd === undefined)) return;
  await checkProgram(etcd).catch((error: unknown) => {
    throw nodeFailure(error);
  });
}

/** Validates the key file here, so that an error appears once instead of once per node. */
function readKeyFile(path: string | undefined): string | undefined {
  try {
    if (path !== undefined) readClusterKeys(path);
    return path;
  } catch (error) {
    throw nodeFailure(error);
  }
}

/** Checks the ports first, to print one clear error instead of one failure per node. */
async function checkPorts(plans: readonly NodePlan[], pagePort = 0): Promise<void> {
  if (plans.some(({ port, sentinelPort }) => port === pagePort || sentinelPort === pagePort))
    throw usageFailure(`--page-port=${pagePort} is the port of a node: choose another one`);
  if (pagePort > 0 && (await isTaken(pagePort))) throw new Failure(EXIT.usage, `--page-port=${pagePort} is in use: choose another one`);
  for (const { sentinelPort } of plans)
    if (sentinelPort !== undefined && (await isTaken(sentinelPort)))
      throw new Failure(
        EXIT.usage,
        `port ${sentinelPort} is in use: stop the program that is listening there, or choose another --sentinel-port`,
      );
  const taken: number[] = [];
  for (const { port } of plans) if (await isTaken(port)) taken.push(port);
  if (taken.length === 0) return;
  const ports = taken.length === 1 ? `port ${taken[0]} is` : `ports ${taken.join(", ")} are`;
  const other = (plans[0]?.port ?? 0) + 1_000;
  const advice = other + plans.length <= PORT_MAX ? `, such as --port=${other} (npm start -- --port=${other})` : " with --port";
  throw new Failure(EXIT.usage, `${ports} in use: stop the program that is listening there, or choose other ports${advice}`);
}

/** Prefixes each line with the node's name, and strips the name that the node's log already adds. */
function prefixed(
  print: (line: string) => void,
  plan: NodePlan,
  index: number,
  plans: readonly NodePlan[],
  paint: Paint,
): (line: string) => void {
  const width = Math.max(...plans.map(({ name }) => name.length));
  const prefix = paint(COLOURS[index % COLOURS.length] ?? "cyan", `${plan.name.padEnd(width)} |`);
  const own = `[${plan.name}] `;
  return (line) => print(`${prefix} ${line.startsWith(own) ? line.slice(own.length) : line}`);
}

/** Rejects when the first node exits. During startup, that fails the whole cluster. */
async function firstExit(children: readonly ChildNode[]): Promise<never> {
  return Promise.race(
    children.map(async (child) => {
      const end = await child.ended;
      // The flags have been validated, so a usage error usually means that they do not fit the folder.
      const advice = end.exitCode === EXIT.usage && child.plan.folder !== undefined ? `. ${START_AFRESH}` : "";
      throw new Failure(end.exitCode ?? EXIT.storage, `${child.plan.name} ${reasonOf(end)} during startup; see its log above${advice}`);
    }),
  );
}

async function stopAll(children: readonly ChildNode[], print: (line: string) => void): Promise<void> {
  await Promise.all(
    children.map(async (child) => {
      child.kill("SIGTERM");
      // A paused process handles SIGTERM only after it resumes.
      child.kill("SIGCONT");
      const deadline = setTimeout(() => {
        print(`${child.plan.name} did not stop within ${STOP_WITHIN_MS / 1_000} s and was killed; acknowledged writes are safe`);
        child.kill("SIGKILL");
      }, STOP_WITHIN_MS);
      await child.ended;
      clearTimeout(deadline);
    }),
  );
}
