/** The rule on real sockets. The test reports the stalls itself, so a busy machine adds none. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setImmediate } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import type { Requester } from "../../../lib/core/interface/requester.ts";
import { OldRequests } from "../../../lib/net/listener/old-requests.ts";
import { createDetector } from "../../../lib/net/listener/protocol.ts";
import { IdleTimeout } from "../../../lib/net/transport/idle-timeout.ts";

/** Plays the steps on one connection. Returns whether each request may then write, and the number of log lines. */
async function play(t: ExecutionContext, steps: string): Promise<string> {
  const rule = new OldRequests();
  let lines = 0;
  rule.watcher = { check: () => undefined, onRefused: () => void lines++ };
  const server = createServer({ allowHalfOpen: true }, (socket) => rule.accept(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const near = connect((server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
  const [far] = (await once(server, "connection")) as [Socket];
  far.on("error", () => undefined).resume();
  t.teardown(() => void [server.close(), near.destroy(), far.destroy()]);
  const requests: Requester[] = [];
  const mayWrite = (client: Requester) =>
    Promise.resolve(client.admitWrite()).then(
      () => "runs",
      () => "refused",
    );
  const after = (event: string, act: () => unknown) => new Promise((resolve) => void [far.once(event, resolve), act()]);
  const actions: Record<string, () => unknown> = {
    send: () => after("data", () => near.write("x")).then(() => requests.push(rule.clientOf(far))),
    answer: () => requests.shift(),
    stall: () => (rule.noteStall(), mayWrite(rule.clientOf(far))),
    expire: () => rule.expireConnections(),
    end: () => after("end", () => near.end()),
    reset: () => after("close", () => near.resetAndDestroy()),
  };
  for (const step of steps.split(" ")) await actions[step]!();
  return [...(await Promise.all(requests.map(mayWrite))), lines].join(" ");
}

for (const [steps, expected] of Object.entries({
  "send end": "runs 0",
  "send reset": "runs 0",
  "send stall": "runs 0",
  "stall send end": "runs 0",
  "send stall answer send end": "runs 0",
  "send stall end": "refused 1",
  "send end stall": "refused 1",
  "send reset stall": "refused 1",
  "send stall send end": "refused refused 1",
  "send expire": "refused 1",
}))
  test(`${steps}: ${expected}`, async (t) => void t.is(await play(t, steps), expected));

test("clients that reconnect at once are not closed again and again after a pause", async (t) => {
  const rule = new OldRequests();
  const server = createServer((socket) => rule.accept(socket) && socket.on("error", () => undefined).end("served")).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => void server.close());
  const attemptsUntilServed = async (): Promise<number> => {
    for (let attempts = 1; ; attempts++) {
      const socket = connect((server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
      await new Promise((resolve) => socket.resume().once("close", resolve));
      if (socket.bytesRead > 0 || attempts === 10) return attempts;
    }
  };
  const attempts = Promise.all(Array.from({ length: 100 }, attemptsUntilServed));
  await once(server, "connection");
  rule.expireConnections();
  t.is(Math.max(...(await attempts)), 2);
});

/** Holds this process, as a starved machine does. */
function freeze(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

test("input that has arrived during a pause is read before a timer gives up on it", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const near = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [[far]] = (await Promise.all([once(server, "connection"), once(near, "connect")])) as [[Socket], unknown];
  t.teardown(() => void [server.close(), near.destroy(), far.destroy()]);
  await setImmediate();
  const timeout = new IdleTimeout(1);
  const outcome = new Promise((resolve) => {
    const onDetected = (): void => resolve(void timeout.end());
    createDetector({ silentMsMax: 1, firstLineMsMax: 1, onDetected, onTooSlow: () => resolve("too slow") }).add(far);
    far.once("close", () => resolve("closed"));
  });
  near.write("PING\r\n");
  freeze(20);
  t.deepEqual([await outcome, await setImmediate(), timeout.signal.aborted], [undefined, undefined, false]);
});
