import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { serveDuring } from "./ports.ts";
import { openProxy } from "./proxy.ts";

/** Echoes each chunk twice. */
async function startDoubler(t: ExecutionContext): Promise<number> {
  const server = createServer((socket) =>
    socket.on("data", (chunk: Buffer) => socket.write(Buffer.concat([chunk, chunk]))).on("error", () => socket.destroy()),
  );
  return serveDuring(t, server);
}

async function roundTrip(socket: Socket, request: string): Promise<string> {
  socket.write(request);
  let reply = "";
  while (reply.length < 2 * request.length) reply += String((await once(socket, "data"))[0]);
  return reply;
}

test("forwards and counts every byte, per direction, over all connections", async (t) => {
  const proxy = await openProxy(t, await startDoubler(t));
  const sockets = [connect(proxy.port), connect(proxy.port)] as const;
  t.is(await roundTrip(sockets[0], "abc"), "abcabc");
  t.is(await roundTrip(sockets[1], "x".repeat(100_000)), "x".repeat(200_000));
  t.deepEqual(proxy.counts, { up: 100_003, down: 200_006, connections: 2, broken: 0 });
  proxy.resetCounts();
  t.is(await roundTrip(sockets[0], "z"), "zz");
  t.deepEqual(proxy.counts, { up: 1, down: 2, connections: 0, broken: 0 });
});

test("a half-closed connection still carries the response", async (t) => {
  const proxy = await openProxy(t, await startDoubler(t), { fault: { kind: "delay", delayMs: 1 } });
  t.is(await text(connect(proxy.port).end("ab")), "abab");
});

test("closing ends its connections, and it can restart on the same port", async (t) => {
  const proxy = await openProxy(t, await startDoubler(t));
  const { port } = proxy;
  const socket = connect(port);
  await roundTrip(socket, "a");
  const ended = once(socket, "close");
  await proxy.close();
  await ended;
  await t.throwsAsync(once(connect(port), "connect"), { code: "ECONNREFUSED" });
  await proxy.listen();
  t.is(proxy.port, port);
  const other = connect(port);
  t.is(await roundTrip(other, "b"), "bb");
});
