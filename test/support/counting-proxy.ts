/**
 * A TCP proxy that counts the bytes it forwards, without TCP and IP headers. `up` is towards the target and `down` is back. It does not
 * change or delay data, and it preserves half-closed connections.
 */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";

export interface CountingProxy {
  readonly port: number;
  readonly url: string;
  bytes(): { up: number; down: number };
  /** Connections that were opened since the start or the last `reset`. */
  connections(): number;
  /** Resets the counts. Connections stay open. */
  reset(): void;
  /** Destroys all connections and releases the port. */
  close(): Promise<void>;
}

/** Observes each forwarded chunk, with its connection number and direction. */
export type Tap = (chunk: Buffer, connection: number, direction: "up" | "down") => void;

/** Port 0 picks a free port. Closing and restarting on the same port simulates a partition that heals. */
export async function startCountingProxy(targetUrl: string, port = 0, tap?: Tap): Promise<CountingProxy> {
  const { hostname, port: targetPort } = new URL(targetUrl);
  const sockets = new Set<Socket>();
  const counts = { up: 0, down: 0, connections: 0 };
  let opened = 0;
  const count = (direction: "up" | "down", connection: number) => (chunk: Buffer) => {
    counts[direction] += chunk.length;
    tap?.(chunk, connection, direction);
  };
  const keep = (socket: Socket): void => {
    socket.setNoDelay(true);
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  };
  const server = createServer({ allowHalfOpen: true }, (client) => {
    counts.connections++;
    const connection = opened++;
    const upstream = connect({ port: Number(targetPort), host: hostname, allowHalfOpen: true });
    keep(client);
    keep(upstream);
    upstream.on("data", count("down", connection));
    // Count only after the target has accepted. Without the proxy, nothing would be sent to a target that is down.
    upstream.once("connect", () => client.on("data", count("up", connection)).pipe(upstream).pipe(client));
    // When one side closes, flush and close the other.
    client.on("error", () => upstream.destroy()).on("close", () => upstream.destroySoon());
    upstream.on("error", () => client.destroy()).on("close", () => client.destroySoon());
  });
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  const address = server.address() as AddressInfo;
  return {
    port: address.port,
    url: `http://localhost:${address.port}`,
    bytes: () => ({ up: counts.up, down: counts.down }),
    connections: () => counts.connections,
    reset: () => void Object.assign(counts, { up: 0, down: 0, connections: 0 }),
    async close() {
      const closed = once(server, "close");
      server.close();
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}
