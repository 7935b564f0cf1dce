/** Chooses the port on which the etcd members talk to each other, and checks whether a group already calls it. */
import { once } from "node:events";
import { createServer as createHttpsServer } from "node:https";
import { createServer, isIPv6, type AddressInfo, type Server } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { ConcordError } from "../../core/errors.ts";
import type { MemberTls } from "./certificates.ts";

/** A node on port 8001 runs etcd on 18001, so that a firewall rule can be written in advance. */
export const PORT_OFFSET = 10_000;

/** The member of a killed node releases its port a moment later. */
const RELEASE_TRIES = 10;
const RELEASE_PAUSE_MS = 100;

/** etcd members redial a missing member ten times a second. */
const CALL_WAIT_MS = 700;

export interface PortWish {
  readonly host: string;
  /** From the operator. 0 means any port. */
  readonly given: number | undefined;
  readonly remembered: number | undefined;
  /** The port of the node itself; 0 if the system chose it. */
  readonly nodePort: number;
}

/** Rejects with `invalid` if the given port or the host cannot be used. */
export async function choosePort({ host, given, remembered, nodePort }: PortWish): Promise<number> {
  const isFixed = given !== undefined && given !== 0;
  const wanted = isFixed ? given : remembered;
  for (let tries = 0; wanted !== undefined && tries < RELEASE_TRIES; tries++) {
    if ((await probe(host, wanted)) !== undefined) return wanted;
    await pause(RELEASE_PAUSE_MS);
  }
  const usual = given === undefined && nodePort !== 0 ? await probe(host, nodePort + PORT_OFFSET) : undefined;
  const port = isFixed ? undefined : (usual ?? (await probe(host, 0)));
  if (port !== undefined) return port;
  const problem = `etcd cannot listen on ${host}:${given ?? 0}, which is in use or not an address of this machine`;
  throw new ConcordError("invalid", `${problem}: choose another with --agree-listen=HOST:PORT or RAFT_BIND_ADDR`);
}

export function urlOf(host: string, port: number): string {
  return `https://${isIPv6(host) ? `[${host}]` : host}:${port}`;
}

export function addressIn(url: string): { readonly host: string; readonly port: number } {
  const { hostname, port } = new URL(url);
  return { host: hostname.replace(/^\[(.*)\]$/, "$1"), port: Number(port || 443) };
}

/** Resolves with the bound port, or with undefined if it cannot be bound. */
export async function tryListen(server: Server, host: string, port: number): Promise<number | undefined> {
  try {
    await once(server.listen(port, host), "listening");
    return (server.address() as AddressInfo).port;
  } catch {
    return undefined;
  }
}

/** Whether an etcd member calls this port. A founder that was wiped has no other way to learn that its group still runs. */
export async function isCalled(host: string, port: number, tls: MemberTls): Promise<boolean> {
  let hasCall = false;
  const server = createHttpsServer({ ...tls, requestCert: true }, (request) => {
    hasCall = true;
    request.socket.destroy();
  });
  if ((await tryListen(server, host, port)) === undefined) return false;
  await pause(CALL_WAIT_MS);
  server.close();
  server.closeAllConnections();
  return hasCall;
}

async function probe(host: string, port: number): Promise<number | undefined> {
  const server = createServer((socket) => socket.destroy());
  const bound = await tryListen(server, host, port);
  if (bound !== undefined) await once(server.close(), "close");
  return bound;
}
