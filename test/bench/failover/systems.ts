/** The systems of the failover benchmark, each on three machines. All sync every write, and give a silent server three seconds. */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Redis } from "ioredis";
import { FAILOVER_MS } from "../../../lib/core/interface/primary.ts";
import { sameHash } from "../../support/process-clusters.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { settled, startNodes } from "../../torture/primary/cluster.ts";
import type { Machine, Site } from "../../torture/site.ts";

/** What runs on one machine. */
export interface Server {
  readonly machine: Machine;
  readonly port: number;
  readonly sentinelPort: number;
  /** The process that holds the data. */
  pid(): number;
  end(signal: NodeJS.Signals): Promise<unknown>;
  start(): Promise<unknown>;
}

export interface System {
  readonly servers: readonly Server[];
  /** Resolves with the primary once the other two follow it. */
  settled(): Promise<Server>;
  /** Resolves when all hold the same data. No client may be writing. */
  converged(): Promise<void>;
}

export async function startConcord(t: Teardown, site: Site, program: readonly string[], flag: string): Promise<System> {
  const nodes = await startNodes(t, { count: 3, site, program, flags: [flag] });
  const servers = nodes.map((node): Server => ({
    ...{ machine: node.machine!, port: node.port, sentinelPort: node.port },
    ...{ pid: () => node.pid, end: (signal) => node.end(signal), start: () => node.start() },
  }));
  return { servers, settled: async () => servers[nodes.indexOf(await settled(nodes))]!, converged: () => sameHash(nodes) };
}

const REDIS_PORT = 6379;
const SENTINEL_PORT = 26_379;

export async function startSentinels(t: Teardown, site: Site, program: string, settings: readonly string[] = []): Promise<System> {
  const home = await temporaryFolder(t);
  const first = site.machines[0]!.address;
  const servers: Server[] = [];
  for (const machine of site.machines) {
    const folder = join(home, machine.name);
    await mkdir(folder);
    const common = [`bind ${machine.address}`, "protected-mode no", `dir ${folder}`];
    const durable = ["appendonly yes", "appendfsync always", 'save ""', "repl-diskless-sync-delay 0"];
    const replica = machine.address === first ? [] : [`replicaof ${first} ${REDIS_PORT}`];
    const watching = [`monitor mymaster ${first} ${REDIS_PORT} 2`, `down-after-milliseconds mymaster ${FAILOVER_MS}`];
    // After a split vote, Sentinel waits for twice this time. The default would be six minutes.
    watching.push("failover-timeout mymaster 5000");
    // Sentinel records each change of role in these files, so a restarted server reads its last one.
    await writeFile(join(folder, "redis.conf"), [...common, ...durable, ...settings, ...replica].join("\n"));
    await writeFile(join(folder, "sentinel.conf"), [...common, ...watching.map((line) => `sentinel ${line}`)].join("\n"));
    const server = createProcess(t, machine, [program, join(folder, "redis.conf")]);
    const sentinel = createProcess(t, machine, [program, join(folder, "sentinel.conf"), "--sentinel"]);
    await server.start();
    await sentinel.start();
    servers.push({ machine, port: REDIS_PORT, sentinelPort: SENTINEL_PORT, ...server });
  }
  const sizeAt = ({ machine }: Server) => ask(machine, REDIS_PORT, "SCARD", "writes");
  const agree = async () => new Set(await Promise.all(servers.map(sizeAt))).size === 1;
  return {
    servers,
    settled: () => waitFor("Sentinel to know a master and two replicas", () => findMaster(servers)),
    converged: async () => void (await waitFor("the replicas to catch up", agree)),
  };
}

async function findMaster(servers: readonly Server[]): Promise<Server | undefined> {
  const infos = await Promise.all(servers.map(({ machine }) => ask(machine, REDIS_PORT, "INFO", "replication")));
  const views = await Promise.all(servers.map(({ machine }) => ask(machine, SENTINEL_PORT, "INFO", "sentinel")));
  if (infos.filter((info) => info.includes("master_link_status:up")).length < 2) return undefined;
  return servers.find(({ machine }) =>
    views.every((view) => view.includes(`ok,address=${machine.address}:${REDIS_PORT},slaves=2,sentinels=3`)),
  );
}

function createProcess(t: Teardown, machine: Machine, argv: readonly string[]): Pick<Server, "pid" | "end" | "start"> {
  let child: ChildProcess;
  let closed: Promise<unknown>;
  const end = (signal: NodeJS.Signals): Promise<unknown> => (child.kill(signal), closed);
  t.teardown(() => end("SIGKILL"));
  return {
    end,
    pid: () => child.pid!,
    start() {
      child = spawn(machine.wrap[0]!, [...machine.wrap.slice(1), ...argv], { stdio: "ignore" });
      closed = once(child, "close");
      return once(child, "spawn");
    },
  };
}

/** The reply as text, with commas between the elements of a list. Empty if the server does not answer. */
export async function ask({ address }: Machine, port: number, name: string, ...args: readonly string[]): Promise<string> {
  const redis = new Redis({ host: address, port, enableReadyCheck: false, retryStrategy: () => null }).on("error", () => undefined);
  const reply = await redis.call(name, ...args).then(String, () => "");
  redis.disconnect();
  return reply;
}
