/** A TCP proxy that limits the total bandwidth of a node's responses, with a small buffer. */
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import type { ExecutionContext } from "ava";

const INTERVAL_MS = 20;

/** The buffer size per connection, as in a router. */
const WAITING_BYTES_MAX = 16 * 1024;

/** Resolves with the proxy's port. */
export async function openSlowLink(t: ExecutionContext, port: number, bytesPerSecond: number): Promise<number> {
  const waiting = new Map<Socket, { readonly node: Socket; bytes: Buffer }>();
  const server = createServer((caller) => {
    const node = connect({ port, host: "127.0.0.1" });
    const held = { node, bytes: Buffer.alloc(0) };
    waiting.set(caller, held);
    caller.pipe(node);
    node.on("data", (chunk: Buffer) => {
      held.bytes = Buffer.concat([held.bytes, chunk]);
      if (held.bytes.length > WAITING_BYTES_MAX) node.pause();
    });
    for (const socket of [caller, node]) socket.on("error", () => undefined).on("close", () => void (caller.destroy(), node.destroy()));
    caller.on("close", () => waiting.delete(caller));
  });
  const forward = (): void => {
    const busy = [...waiting].filter(([, { bytes }]) => bytes.length > 0);
    for (const [caller, held] of busy) {
      const share = Math.ceil((bytesPerSecond * INTERVAL_MS) / 1_000 / busy.length);
      caller.write(held.bytes.subarray(0, share));
      held.bytes = held.bytes.subarray(share);
      if (held.bytes.length <= WAITING_BYTES_MAX) held.node.resume();
    }
  };
  const timer = setInterval(forward, INTERVAL_MS);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => {
    clearInterval(timer);
    server.close();
    for (const caller of waiting.keys()) caller.destroy();
  });
  return (server.address() as AddressInfo).port;
}
