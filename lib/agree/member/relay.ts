/**
 * Lets a node without a member use that of another node. The node serves the usual client socket itself and forwards each connection, under
 * the members' mutual TLS, to a voter's node, which forwards it to its member's socket.
 */
import { once } from "node:events";
import { rmSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { connect as connectTls, createServer as createTlsServer } from "node:tls";
import type { MemberTls } from "./certificates.ts";
import { addressIn, tryListen } from "./peer-port.ts";

export interface Relay {
  close(): void;
}

/** The voter's end. It listens on the preferred port if that is free. */
export async function openRelayExit(socket: string, tls: MemberTls, host: string, preferred: number): Promise<Relay & { port: number }> {
  const server = createTlsServer({ ...tls, requestCert: true, minVersion: "TLSv1.3" });
  const relay = forward(server, "secureConnection", () => connect(socket));
  const port = (await tryListen(server, host, preferred)) ?? (await tryListen(server, host, 0));
  if (port === undefined) throw new Error(`no port is free on ${host}`);
  return { ...relay, port };
}

/** The end on the node without a member. */
export async function openRelayEntry(socket: string, tls: MemberTls, url: string): Promise<Relay> {
  const server = createServer();
  const relay = forward(server, "connection", () => connectTls({ ...tls, ...addressIn(url) }));
  rmSync(socket, { force: true });
  await once(server.listen(socket), "listening");
  return relay;
}

function forward(server: Server, event: string, dial: () => Socket): Relay {
  const open = new Set<Socket>();
  server.on(event, (near: Socket) => {
    const far = dial();
    const end = (): void => {
      open.delete(near);
      near.destroy();
      far.destroy();
    };
    open.add(near);
    for (const socket of [near, far]) socket.setNoDelay().setKeepAlive(true).on("error", end);
    near.once("close", end).pipe(far).pipe(near);
  });
  return {
    close() {
      server.close();
      for (const socket of open) socket.destroy();
    },
  };
}
