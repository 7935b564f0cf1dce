/**
 * A broker inside this node (`--mqtt=embedded`), for trying MQTT out and for small setups. It stores nothing on disk and stops with the
 * node. After an outage, nodes catch up through anti-entropy.
 */
import { createServer, type Socket } from "node:net";
import { ConcordError } from "../../core/errors.ts";
import type { BrokerAddress } from "./broker-address.ts";
import { loadBroker } from "./packages.ts";

export interface EmbeddedBroker {
  close(): Promise<void>;
}

/** Rejects with `invalid` if the package is missing or the port is in use. */
export async function startBroker({ host, port, username, password }: BrokerAddress): Promise<EmbeddedBroker> {
  const Broker = await loadBroker();
  const broker = await Broker.createBroker({
    authenticate: (_client, name, offered, done) =>
      done(null, password === undefined || (name === username && Buffer.from(offered ?? "").toString() === password)),
  });
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    broker.handle(socket);
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", (error: NodeJS.ErrnoException) => broker.close(() => reject(listenError(error, host, port))));
    server.listen(port, host, resolve);
  });
  return {
    async close() {
      const closed = new Promise((resolve) => server.close(resolve));
      await new Promise<void>((resolve) => broker.close(resolve));
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

function listenError(error: NodeJS.ErrnoException, host: string, port: number): ConcordError {
  const advice = `use the existing broker, with --mqtt=mqtt://${host}:${port}, or another port, with --mqtt=embedded:${port + 1}`;
  const why =
    error.code === "EADDRINUSE" ? `port ${port} is in use: ${advice}` : `cannot listen at ${host}, port ${port}: ${error.message}`;
  return new ConcordError("invalid", `the embedded broker: ${why}`, { cause: error });
}
