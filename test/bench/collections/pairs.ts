/** Two durable servers, of which the first is written to. Proxies count the bytes between them. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { openProxy, type TcpProxy } from "../../support/proxy.ts";
import type { Teardown } from "../../support/teardown.ts";
import { freePorts } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { infoField, startRedis } from "../cluster/redis-programs.ts";
import { startConcord } from "../cluster/systems.ts";
import { stop, type Server } from "../servers.ts";

export interface Usage {
  /** Of all threads of both servers. */
  readonly cpuUs: number;
  /** In both directions. */
  readonly bytes: number;
}

export class Pair {
  readonly servers: readonly Server[];
  /** Connected to the first server. */
  readonly client: Redis;
  readonly #proxies: readonly TcpProxy[];

  constructor(servers: readonly Server[], proxies: readonly TcpProxy[]) {
    this.servers = servers;
    this.client = new Redis(Number(new URL(servers[0]!.url).port), "127.0.0.1");
    this.#proxies = proxies;
  }

  /** Sends the commands as one pipeline, and waits until the second server has their writes. Returns their replies. */
  async replicate(commands: readonly (readonly string[])[]): Promise<unknown[]> {
    const results = await this.client.pipeline([...commands.map((words) => [...words]), ["wait", "1", "120000"]]).exec();
    const replies = results!.map(([error, reply]) => {
      if (error !== null) throw error;
      return reply;
    });
    if (replies.pop() !== 1) throw new Error("the second server has not acknowledged the writes");
    return replies;
  }

  usage(): Usage {
    let [cpuUs, bytes] = [0, 0];
    // Unlike /proc/PID/stat, schedstat counts nanoseconds.
    for (const tasks of this.servers.map(({ child }) => `/proc/${child.pid}/task`))
      for (const task of readdirSync(tasks)) cpuUs += parseInt(readFileSync(`${tasks}/${task}/schedstat`, "latin1")) / 1000;
    for (const proxy of this.#proxies) bytes += proxy.bytes;
    return { cpuUs, bytes };
  }

  async stop(): Promise<void> {
    this.client.disconnect();
    await stop(...this.servers);
  }
}

/** `program`: the arguments for Node.js that run the command line. */
export async function startNodes(t: Teardown, program: readonly string[], folder: string): Promise<Pair> {
  const proxies: TcpProxy[] = [];
  const { servers } = await startConcord(program, folder, 2, [], async (port) => {
    const proxy = await openProxy(t, port);
    proxies.push(proxy);
    return proxy.url;
  });
  return new Pair(servers, proxies);
}

export async function startPrimaryAndReplica(t: Teardown, folder: string): Promise<Pair> {
  const [first, second] = await freePorts(2);
  const primary = await startRedis("redis-server", first!, join(folder, "primary"), ["--repl-diskless-sync-delay", "0"]);
  const proxy = await openProxy(t, first!);
  const replica = await startRedis("redis-server", second!, join(folder, "replica"), ["--replicaof", "127.0.0.1", String(proxy.port)]);
  await waitFor("the replica to connect", async () => (await infoField(replica.url, "master_link_status")) === "up");
  return new Pair([primary, replica], [proxy]);
}
