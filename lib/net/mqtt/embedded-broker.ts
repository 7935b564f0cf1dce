/**
 * A broker inside this node (`--mqtt=embedded`), for a try and for a few machines without one. Others connect to it as to any: it keeps nothing on the disk,
 * and is gone with this node. Nodes that were connected find what they missed when it is back.
 */
import { createServer, type Socket } from "node:net";
import { ConcordError } from "../../core/errors.ts";
import type { BrokerAddress } from "./broker-address.ts";
import { loadBroker } from "./packages.ts";

export interface EmbeddedBroker {
  close(): Promise<void>;
}

/** Rejects with `invalid`: the package is missing, or the port is taken. */
export async function startBroker({ host, port, username, password }: BrokerAddress): Promise<EmbeddedBroker> {
  const Broker = await loadBroker();
  const broker = await Broker.createBroker({
    authenticate: (_client, name, word, done) =>
      done(null, password === undefined || (name === username && Buffer.from(word ?? "").toString() === password)),
  });
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    broker.handle(socket);
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", (error: NodeJS.ErrnoException) => broker.close(() => reject(whyNot(error, host, port))));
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

function whyNot(error: NodeJS.ErrnoException, host: string, port: number): ConcordError {
  const way = `use the broker that is there, with --mqtt=mqtt://${host}:${port}, or another port, with --mqtt=embedded:${port + 1}`;
  const why = error.code === "EADDRINUSE" ? `port ${port} is in use: ${way}` : `cannot listen at ${host}, port ${port}: ${error.message}`;
  return new ConcordError("invalid", `the embedded broker: ${why}`, { cause: error });
}
