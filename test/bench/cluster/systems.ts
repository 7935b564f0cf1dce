/** Starts the systems that the benchmarks compare: Concord, Valkey, Redis or Kvrocks with replicas, and etcd. All have default settings. */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { cp, mkdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePorts } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { keep, launch, post, status, stop, text, type Server } from "../servers.ts";
import { infoField, startRedis } from "./redis-programs.ts";
import { createClusterKey } from "../../../lib/net/auth/cluster-key.ts";

export interface System {
  readonly name: string;
  /** The first one receives the load. */
  readonly servers: readonly Server[];
  /** Contains a folder for each server. */
  readonly folder: string;
  /** Whether every server holds every write, and no rewrite of a log is running. */
  readonly isSettled: () => Promise<boolean>;
}

export interface RedisProgram {
  readonly program: string;
  readonly name: string;
  /** WAITAOF exists since version 7.2. */
  readonly hasWaitAof: boolean;
}

/** The program in VALKEY_SERVER, else valkey-server, else redis-server. */
export function findRedis(): RedisProgram | undefined {
  const chosen = process.env["VALKEY_SERVER"];
  for (const program of chosen ? [chosen] : ["valkey-server", "redis-server"]) {
    const [, name, major, minor] = /^(\w*) ?server v=(\d+)\.(\d+)/i.exec(versionOf(program)) ?? [];
    if (major === undefined) continue;
    return { program, name: `${name || "Valkey"} ${major}.${minor}`, hasWaitAof: 100 * Number(major) + Number(minor) >= 702 };
  }
  return undefined;
}

/** The output of `--version`; empty if the program is missing. */
export function versionOf(program: string): string {
  return spawnSync(program, ["--version"], { encoding: "utf8" }).stdout ?? "";
}

/** With a cluster key, which every cluster of several machines has. */
export const startConcord: typeof startWithoutKey = async (program, parent, count, flags = [], ...more) =>
  startWithoutKey(program, parent, count, [await keyFlagIn(parent), ...flags], ...more);

export async function keyFlagIn(folder: string): Promise<string> {
  const file = join(folder, "cluster.key");
  await mkdir(folder, { recursive: true });
  // Nodes that start together must not find the file half written.
  if (!existsSync(file)) writeFileSync(file, CLUSTER_KEY, { mode: 0o600 });
  return `--cluster-key-file=${file}`;
}

const CLUSTER_KEY = createClusterKey();

/** `program`: the arguments for Node.js that run the compiled command line. */
export async function startWithoutKey(
  program: readonly string[],
  parent: string,
  count: number,
  flags: readonly string[] = [],
  addressOf = async (port: number) => `http://localhost:${port}`,
  firstFolder?: string,
): Promise<System> {
  const folder = join(parent, "concord");
  const ports = await freePorts(count);
  if (firstFolder !== undefined) for (const port of ports) await cp(firstFolder, join(folder, String(port)), { recursive: true });
  const urls = await Promise.all(ports.map(addressOf));
  const servers = await Promise.all(
    ports.map((port, at) => {
      const own = [`--id=node${at + 1}`, `--port=${port}`, `--address=${urls[at]}`, `--peers=${urls.toSpliced(at, 1).join()}`];
      return launch([...program, "serve", ...own, `--data=${join(folder, String(port))}`, ...flags], { port });
    }),
  );
  for (const { url } of servers)
    await waitFor("the nodes to see each other", async () => (await status(url)).peers.every((peer) => peer.status === "alive"));
  return { name: "Concord", servers, folder, isSettled: () => agree(servers, (url) => text(`${url}/store/hash`)) };
}

export async function startReplicated({ program, name }: RedisProgram, parent: string, count: number): Promise<System> {
  const folder = join(parent, "redis");
  const ports = await freePorts(count);
  const servers: Server[] = [];
  for (const port of ports) {
    const flags = port === ports[0] ? ["--repl-diskless-sync-delay", "0"] : ["--replicaof", "127.0.0.1", String(ports[0])];
    servers.push(await startRedis(program, port, join(folder, String(port)), flags));
  }
  for (const { url } of servers.slice(1))
    await waitFor("the replicas to connect", async () => (await infoField(url, "master_link_status")) === "up");
  const isSettled = async (): Promise<boolean> => {
    for (const { url } of servers) if ((await infoField(url, "aof_rewrite_in_progress")) !== "0") return false;
    return agree(servers, (url) => infoField(url, "master_repl_offset"));
  };
  return { name, servers, folder, isSettled };
}

/** The program in KVROCKS, or else kvrocks; undefined if it is missing. It syncs every write, like the others. */
export async function startKvrocks(parent: string, count: number): Promise<System | undefined> {
  const program = process.env["KVROCKS"] || "kvrocks";
  const [version] = /\d+\.\d+/.exec(versionOf(program)) ?? [];
  if (version === undefined) return undefined;
  const folder = join(parent, "kvrocks");
  const ports = await freePorts(count);
  const servers: Server[] = [];
  for (const port of ports) {
    const home = join(folder, String(port));
    const settings = [`port ${port}`, "bind 127.0.0.1", `dir ${home}`, "rocksdb.write_options.sync yes"];
    if (port !== ports[0]) settings.push(`slaveof 127.0.0.1 ${ports[0]}`);
    await mkdir(home, { recursive: true });
    await writeFile(join(home, "kvrocks.conf"), settings.join("\n"));
    const child = spawn(program, ["-c", join(home, "kvrocks.conf")], { stdio: "ignore" });
    keep(child);
    const url = `redis://127.0.0.1:${port}`;
    const link = port === ports[0] ? ["role", "master"] : ["master_link_status", "up"];
    await waitFor("Kvrocks to be ready", async () => (await infoField(url, link[0]!).catch(() => "")) === link[1]);
    servers.push({ url, child });
  }
  return { name: `Kvrocks ${version}`, servers, folder, isSettled: () => agree(servers, (url) => infoField(url, "sequence")) };
}

interface EtcdStatus {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
  readonly version: string;
}

/** Three members. The leader receives the load, which saves etcd a hop. */
export async function startEtcd(parent: string): Promise<System> {
  const folder = join(parent, "etcd");
  const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const peerUrls = urls.splice(3);
  const cluster = peerUrls.map((peer, i) => `m${i}=${peer}`).join(",");
  const members = urls.map((url, i): Server => {
    const clients = ["--listen-client-urls", url, "--advertise-client-urls", url];
    const peers = ["--listen-peer-urls", peerUrls[i]!, "--initial-advertise-peer-urls", peerUrls[i]!, "--initial-cluster", cluster];
    const child = spawn("etcd", ["--name", `m${i}`, "--data-dir", join(folder, `m${i}`), ...clients, ...peers], { stdio: "ignore" });
    keep(child);
    return { url, child };
  });
  for (const url of urls) await waitFor("etcd to be healthy", async () => (await text(`${url}/health`).catch(() => "")).includes("true"));
  const statusAt = async (url: string) => JSON.parse(await post(`${url}/v3/maintenance/status`, "{}")) as EtcdStatus;
  const statuses = await Promise.all(urls.map(statusAt));
  const leader = statuses.findIndex((one) => one.header.member_id === one.leader);
  const servers = [...members.splice(leader, 1), ...members];
  const isSettled = () => agree(servers, async (url) => (await statusAt(url)).header.revision);
  return { name: `etcd ${statuses[0]!.version}`, servers, folder, isSettled };
}

export async function settle({ name, isSettled }: System): Promise<void> {
  await waitFor(`all servers of ${name} to hold all writes`, isSettled, { withinMs: 300_000 });
}

/** Stops the servers and deletes their data. */
export async function remove({ servers, folder }: System): Promise<void> {
  await stop(...[...servers].reverse());
  await rm(folder, { recursive: true, force: true });
}

async function agree(servers: readonly Server[], read: (url: string) => Promise<string | undefined>): Promise<boolean> {
  return new Set(await Promise.all(servers.map(({ url }) => read(url)))).size === 1;
}
