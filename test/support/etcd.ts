/** One real etcd on loopback, in a temporary folder. */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { EtcdClient } from "../../lib/agree/client/client.ts";
import { needTool } from "../torture/tools.ts";
import { PATIENCE_MS } from "./patience.ts";
import { freePorts } from "./ports.ts";

export interface TestEtcd {
  readonly url: string;
  /** The same member through its Unix socket, as an endpoint for EtcdClient. */
  readonly socket: string;
  readonly client: EtcdClient;
  /** Sends a signal, such as SIGSTOP or SIGCONT. */
  signal(signal: NodeJS.Signals): void;
  /** Kills the process and keeps its data. */
  kill(): Promise<void>;
  /** Starts a killed member again, and waits until it serves. */
  start(): Promise<void>;
  /** Kills the process and removes its data. */
  stop(): Promise<void>;
}

/** etcd requires a socket's name to look like host:port, and creates it in its working directory. */
const SOCKET = "client:0";

/** `tlsUrl`: a further client URL, which needs the certificate flags. */
export async function startEtcd(flags: readonly string[] = [], tlsUrl?: string): Promise<TestEtcd> {
  needTool("etcd");
  const folder = mkdtempSync(join(tmpdir(), "concord-etcd-"));
  const [url, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [string, string];
  const args = [
    ...["--name=test", "--data-dir=data", "--logger=zap", "--log-level=error", "--heartbeat-interval=20", "--election-timeout=200"],
    ...[`--listen-client-urls=${[url, `unix://${SOCKET}`, tlsUrl ?? []].flat().join()}`, `--advertise-client-urls=${url}`],
    ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster=test=${peerUrl}`],
    ...[`--initial-cluster-token=${folder}`, ...flags],
  ];
  const client = new EtcdClient({ endpoints: [url], timeoutMs: PATIENCE_MS });
  let child: ChildProcess;
  const killNow = (): void => void child.kill("SIGKILL");
  const isRunning = (): boolean => child.exitCode === null && child.signalCode === null;
  const start = async (): Promise<void> => {
    let output = "";
    // A killed etcd leaves its socket behind, and then cannot bind it.
    rmSync(join(folder, SOCKET), { force: true });
    child = spawn("etcd", args, { cwd: folder, env: { PATH: process.env["PATH"] }, stdio: ["ignore", "ignore", "pipe"] });
    child.stderr!.on("data", (chunk: Buffer) => (output = (output + chunk.toString()).slice(-2_000)));
    process.once("exit", killNow);
    const deadline = performance.now() + PATIENCE_MS;
    while ((await client.status().catch(() => undefined))?.leader === undefined) {
      if (!isRunning() || performance.now() > deadline) throw new Error(`etcd did not start: ${output}`);
      await sleep(25);
    }
  };
  const kill = async (): Promise<void> => {
    process.off("exit", killNow);
    if (!isRunning()) return;
    killNow();
    await once(child, "exit");
  };
  const stop = async (): Promise<void> => {
    await Promise.all([client.close(), kill()]);
    rmSync(folder, { recursive: true, force: true });
  };
  await start();
  return { url, socket: `unix:${join(folder, SOCKET)}`, client, signal: (signal) => void child.kill(signal), kill, start, stop };
}
