/** Tests of the counting proxy. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import test, { type ExecutionContext } from "ava";
import { startCountingProxy } from "./counting-proxy.ts";
import { serveDuring } from "./ports.ts";

/** Echoes each chunk twice. */
async function startDoubler(t: ExecutionContext): Promise<string> {
  const server = createServer((socket) =>
    socket.on("data", (chunk) => socket.write(Buffer.concat([chunk, chunk]))).on("error", () => socket.destroy()),
  );
  return `http://127.0.0.1:${await serveDuring(t, server)}`;
}

async function roundTrip(socket: Socket, text: string): Promise<string> {
  socket.write(text);
  let reply = "";
  while (reply.length < 2 * text.length) reply += String((await once(socket, "data"))[0]);
  return reply;
}

test("forwards and counts every byte, per direction, over all connections", async (t) => {
  const proxy = await startCountingProxy(await startDoubler(t));
  const sockets = [connect(proxy.port), connect(proxy.port)] as const;
  t.is(await roundTrip(sockets[0], "abc"), "abcabc");
  t.is(await roundTrip(sockets[1], "x".repeat(100_000)), "x".repeat(200_000));
  t.deepEqual(proxy.bytes(), { up: 100_003, down: 200_006 });
  t.is(proxy.connections(), 2);
  proxy.reset();
  t.is(await roundTrip(sockets[0], "z"), "zz");
  t.deepEqual(proxy.bytes(), { up: 1, down: 2 });
  t.is(proxy.connections(), 0);
  await proxy.close();
});

test("closing ends its connections, and it can restart on the same port", async (t) => {
  const target = await startDoubler(t);
  const proxy = await startCountingProxy(target);
  const socket = connect(proxy.port);
  await roundTrip(socket, "a");
  const ended = once(socket, "close");
  await proxy.close();
  await ended;
  const again = await startCountingProxy(target, proxy.port);
  t.is(again.port, proxy.port);
  const other = connect(again.port);
  t.is(await roundTrip(other, "b"), "bb");
  await again.close();
});
