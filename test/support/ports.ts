/**
 * Ports for nodes and servers. Nodes keep pinging a stopped peer, so if another test reused its port, the two clusters would merge. Each
 * test process therefore cycles through its own block of ports.
 */
import { once } from "node:events";
import { createServer, type AddressInfo, type Server } from "node:net";
import type { Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";

/** Above the ports that `fetch` blocks. Below those of the benchmarks, and the ephemeral ones that outgoing connections take. */
const FIRST_PORT = 10_500;
const BLOCK_PORTS = 500;
const BLOCKS = 15;

let block: Promise<number> | undefined;
let taken = 0;

/** Ports that were free a moment ago. */
export async function freePorts(count: number): Promise<number[]> {
  const first = await (block ??= claimBlock());
  const ports: number[] = [];
  for (let tries = 0; ports.length < count; tries++) {
    if (tries === BLOCK_PORTS) throw new Error(`fewer than ${count} ports are free from ${first} on`);
    const port = first + 1 + (taken++ % (BLOCK_PORTS - 1));
    if (await isFree(port)) ports.push(port);
  }
  return ports;
}

export async function freePort(): Promise<number> {
  return (await freePorts(1))[0]!;
}

/** The first of `count` consecutive free ports. */
export function freeRange(count: number): Promise<number> {
  return waitFor("consecutive free ports", async () => {
    const ports = await freePorts(count);
    return ports.every((port, at) => port === ports[0]! + at) && ports[0];
  });
}

/** Starts a server on a free port of loopback until the test ends. Resolves with the port. */
export async function serveDuring(t: Teardown, server: Server & { closeAllConnections?(): void }): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => server.close().closeAllConnections?.());
  return (server.address() as AddressInfo).port;
}

export async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port);
  if (server !== undefined) await new Promise((resolve) => server.close(resolve));
  return server !== undefined;
}

/** A block belongs to the process that listens on its first port. */
async function claimBlock(): Promise<number> {
  for (let first = FIRST_PORT; first < FIRST_PORT + BLOCKS * BLOCK_PORTS; first += BLOCK_PORTS)
    if ((await listenOn(first))?.unref() !== undefined) return first;
  throw new Error(`all ${BLOCKS} port blocks are in use by other test processes`);
}

/** Undefined when the port is taken. */
export function listenOn(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", () => resolve(undefined));
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}
