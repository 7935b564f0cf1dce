/** The systems of the recovery benchmark: a server that takes the writes, and one that is stopped and comes back. */
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeReport } from "../../../lib/client/sdk/client.ts";
import { freePorts } from "../../support/ports.ts";
import type { Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { infoField, startRedis } from "../cluster/redis-programs.ts";
import { startConcord, type RedisProgram } from "../cluster/systems.ts";
import { launch, stop, text, type Server } from "../servers.ts";

export interface Recoverable {
  readonly source: Server;
  /** The servers that are running. */
  readonly servers: Server[];
  /** Stops the server that is to recover. */
  stop(isEmptied: boolean): Promise<void>;
  start(): Promise<Server>;
  /** Whether every running server holds every write. */
  isSettled(): Promise<boolean>;
  /** Whether it holds all earlier writes. For a steady load, under which the servers are never equal. */
  hasRecovered(server: Server): Promise<boolean>;
  /** Waits for the receipt of its repair. */
  repairBytes(server: Server): Promise<number | undefined>;
}

/** Chunks of up to 64 KiB in flight, which is about the largest window of Linux's TCP. */
const WINDOW_CHUNKS = 64;

export async function startNodes(
  t: Teardown,
  program: readonly string[],
  parent: string,
  rttMs: number,
  hasVoters: boolean,
  usedFolder: string | undefined,
): Promise<Recoverable> {
  const flags = hasVoters ? ["--voters=node1,node2,node3"] : [];
  const addressOf = async (port: number) => `http://localhost:${await delayed(t, port, rttMs)}`;
  const system = await startConcord(program, parent, 3, flags, addressOf, usedFolder);
  const servers = [...system.servers];
  t.teardown(() => stop(...servers).then(() => rm(system.folder, { recursive: true })));
  const source = hasVoters ? await waitFor("a primary", () => primaryOf(servers)) : servers[0]!;
  let returning = servers.findLast((server) => server !== source)!;
  const port = Number(new URL(returning.url).port);
  return {
    source,
    servers,
    async stop(isEmptied) {
      await stop(...servers.splice(servers.indexOf(returning), 1));
      if (isEmptied) await rm(join(system.folder, String(port)), { recursive: true });
    },
    async start() {
      returning = await launch(returning.child.spawnargs.slice(1), { port, path: "/livez" });
      servers.push(returning);
      return returning;
    },
    isSettled: async () => new Set(await Promise.all(servers.map(async (server) => (await statusOf(server)).hash))).size === 1,
    hasRecovered: async (server) => (await statusOf(server)).lastRepair?.result === "joined",
    async repairBytes(server) {
      const { bytesIn, bytesOut } = await waitFor("a receipt", async () => (await statusOf(server)).lastRepair);
      return bytesIn + bytesOut;
    },
  };
}

/** A primary and one replica. The replica's copy is durable when it has rewritten its log. */
export async function startValkey(t: Teardown, { program }: RedisProgram, parent: string, rttMs: number): Promise<Recoverable> {
  const [first, second] = (await freePorts(2)) as [number, number];
  const [folder, replicaFolder] = [join(parent, "valkey"), join(parent, "valkey", "replica")];
  const source = await startRedis(program, first, join(folder, "primary"), ["--repl-diskless-sync-delay", "0"]);
  const replicaOf = ["--replicaof", "127.0.0.1", String(await delayed(t, first, rttMs))];
  const servers = [source];
  t.teardown(() => stop(...servers.reverse()).then(() => rm(folder, { recursive: true })));
  const isDurable = async ({ url }: Server) => (await infoField(url, "aof_rewrite_in_progress")) === "0";
  const hasRecovered = async (server: Server) => (await infoField(server.url, "master_link_status")) === "up" && isDurable(server);
  return {
    source,
    servers,
    stop: () => stop(...servers.splice(1)).then(() => rm(replicaFolder, { recursive: true, force: true })),
    async start() {
      servers.push(await startRedis(program, second, replicaFolder, replicaOf));
      return servers[1]!;
    },
    isSettled: () => (servers[1] === undefined ? isDurable(source) : hasRecovered(servers[1])),
    hasRecovered,
    repairBytes: () => Promise.resolve(undefined),
  };
}

export async function statusOf({ url }: Server): Promise<NodeReport> {
  return JSON.parse(await text(`${url}/status`)) as NodeReport;
}

export async function primaryOf(servers: readonly Server[]): Promise<Server | undefined> {
  const views = (await Promise.all(servers.map(statusOf))).map(({ primary }) => primary);
  return servers[views.findIndex((view) => view?.role === "primary" && view.voters?.spare === 1)];
}

/** A port that leads to `port` with this round trip time. The tests' proxy delays one chunk after another, which also limits the bandwidth. */
async function delayed(t: Teardown, port: number, rttMs: number): Promise<number> {
  if (rttMs === 0) return port;
  const forward = (from: Socket, to: Socket): Promise<void> => {
    const chunks = from.map((chunk: Buffer) => sleep(rttMs / 2, chunk), { concurrency: WINDOW_CHUNKS });
    return pipeline(chunks, to);
  };
  const server = createServer({ noDelay: true }, (caller) => {
    const target = connect({ port, host: "127.0.0.1", noDelay: true });
    void Promise.all([forward(caller, target), forward(target, caller)]).catch(() => [caller, target].map((socket) => socket.destroy()));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => void server.close());
  return (server.address() as AddressInfo).port;
}
