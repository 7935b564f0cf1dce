/**
 * A gate is a TCP proxy in front of a node that simulates network failures. It can forward traffic, refuse connections, hang, or hang after
 * a number of bytes.
 */
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import type { ExecutionContext } from "ava";

export interface Gate {
  readonly url: string;
  pass(): void;
  /** Closes all connections, and resets new ones immediately. */
  refuse(): void;
  /** Like `refuse`, but only for the requests of other nodes. */
  refusePeers(): void;
  /** Accepts connections and data, but never responds. */
  hang(): void;
  /** Forwards this many response bytes, then hangs. */
  hangAfter(responseBytes: number): void;
  /** Forwards new connections but drops all data on existing ones, like a router that has lost its NAT table. */
  forget(): void;
  /** True after `hang`, or once the limit of `hangAfter` is reached. */
  readonly isHanging: boolean;
}

export async function openGate(t: ExecutionContext, port: number): Promise<Gate> {
  const sockets = new Set<Socket>();
  let mode: "pass" | "refuse" | "hang" = "pass";
  let bytesLeft = Infinity;
  let refusesPeers = false;
  const forgotten = new WeakSet<Socket>();

  const keep = (socket: Socket): void => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("close", () => sockets.delete(socket));
  };
  const server = createServer((caller) => {
    keep(caller);
    if (mode === "refuse") return void caller.resetAndDestroy();
    const node = connect({ port, host: "127.0.0.1" });
    keep(node);
    const isPassed = (): boolean => mode === "pass" && !forgotten.has(caller);
    caller.on("data", (chunk: Buffer) => {
      if (refusesPeers && /^\w+ \/(?:peer|ping)\b/.test(chunk.toString("latin1", 0, 16))) caller.resetAndDestroy();
      else if (isPassed()) node.write(chunk);
    });
    node.on("data", (chunk: Buffer) => {
      bytesLeft -= chunk.length;
      if (bytesLeft <= 0) mode = "hang";
      if (isPassed()) caller.write(chunk);
    });
    caller.once("close", () => node.destroy());
    node.once("close", () => {
      if (mode !== "hang" && !forgotten.has(caller)) caller.destroy();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });

  const enter = (next: typeof mode, responseBytes = Infinity): void => {
    mode = next;
    refusesPeers = false;
    bytesLeft = responseBytes;
    // A connection that has lost bytes must not be reused.
    if (next === "refuse" || responseBytes === Infinity) for (const socket of sockets) socket.destroy();
  };
  return {
    url: `http://localhost:${(server.address() as AddressInfo).port}`,
    pass: () => enter("pass"),
    refuse: () => enter("refuse"),
    refusePeers() {
      enter("pass");
      refusesPeers = true;
    },
    hang: () => enter("hang"),
    hangAfter: (responseBytes) => enter("pass", responseBytes),
    forget() {
      for (const socket of sockets) forgotten.add(socket);
      mode = "pass";
    },
    get isHanging() {
      return mode === "hang";
    },
  };
}
