/** A handover neither doubles a Redis command nor drops one silently, whatever has begun it. */
import { once } from "node:events";
import { connect } from "node:net";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { ClientPause } from "../../../lib/api/commands/client-pause.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { until, type TestNode } from "../../support/nodes.ts";
import { range, startWithPrimary } from "./support.ts";

const MOVES: Record<string, (primary: TestNode, other: TestNode) => Promise<unknown>> = {
  "a handover": (primary, other) => send(primary.url, "POST", `/v1/primary?to=${other.name}`),
  "a stop": (primary) => primary.stop(),
  "a leave": (primary) => primary.leave(),
};

/** A client that has had a reply, as `nc -N` in the middle of its input. */
async function openScript(t: ExecutionContext, { port }: TestNode) {
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true }).setEncoding("latin1");
  t.teardown(() => socket.destroy());
  socket.write("PING\r\n");
  await once(socket, "data");
  let text = "";
  socket.on("data", (more: string) => (text += more));
  const replies = once(socket, "end").then(() => text.split("\r\n").slice(0, -1));
  return { socket, replies };
}

/** Sends again what was not answered, at the primary that it hears of. */
async function openSentinelClient(t: ExecutionContext, nodes: readonly TestNode[]): Promise<Redis> {
  const sentinels = nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
  const client = new Redis({ name: "mymaster", sentinels, failoverDetector: true, maxRetriesPerRequest: null });
  t.teardown(() => client.disconnect());
  await client.on("error", () => undefined).ping();
  return client;
}

async function ticking<T>(nodes: readonly TestNode[], work: Promise<T>): Promise<T> {
  let isDone = false;
  const done = work.finally(() => (isDone = true));
  await Promise.all([done, until("the work to end", () => isDone, nodes)]);
  return work;
}

const PUSHES = 2_000;

/** A busy machine may stall the node, which then refuses the writes of a client that has closed. */
const isOld = (line: string): boolean => line.includes("it waited while this node was stalled");

test.serial("a handover that is refused costs a script that sends and closes nothing", async (t) => {
  const [primary] = await startWithPrimary(t, 2);
  const { socket, replies } = await openScript(t, primary);
  const refused = send(primary.url, "POST", "/v1/primary?to=nobody");
  socket.end("RPUSH jobs x\r\n".repeat(PUSHES));
  t.is((await refused).status, 400);
  t.is((await replies).filter((line) => line.startsWith(":") || isOld(line)).length, PUSHES);
});

for (const [name, move] of Object.entries(MOVES)) {
  longTest(`through ${name}, a script that sends and closes has its pushes stored, or gets an error`, async (t) => {
    const nodes = await startWithPrimary(t, 2);
    const [primary, other] = nodes;
    const [early, late] = [await openScript(t, primary), await openScript(t, primary)];
    early.socket.end("RPUSH early x\r\n".repeat(PUSHES));
    late.socket.write("RPUSH late x\r\n".repeat(PUSHES));
    const moved = move(primary, other);
    await until("the role has moved", async () => (await send(other.url, "GET", "/primary")).status === 200, nodes);
    late.socket.end();
    await ticking(nodes, moved);
    for (const [key, { replies }] of Object.entries({ early, late })) {
      const lines = await ticking(nodes, replies);
      const stored = lines.filter((line) => line.startsWith(":")).length;
      t.is(await (await connectLines(t, other.port))(`LLEN ${key}`), `:${stored}`, key);
      const answered = stored + lines.filter(isOld).length;
      if (answered < PUSHES) t.regex(lines.slice(answered).join(), /^-ERR this command and all later ones were discarded[^,]*$/, key);
    }
  });

  longTest(`through ${name}, large jobs and transactions of Sentinel clients run once`, async (t) => {
    const nodes = await startWithPrimary(t, 2);
    const [primary, other] = nodes;
    const [producer, counter] = [await openSentinelClient(t, nodes), await openSentinelClient(t, nodes)];
    let transactions = 0;
    let hasMoved = false;
    const count = async (): Promise<void> => {
      for (; !hasMoved; transactions++) await counter.multi().incr("a").incr("b").exec();
    };
    const counting = count();
    const pushes = range(250).map(() => producer.rpush("jobs", "x".repeat(100_000)));
    await pushes[0];
    const moved = move(primary, other).then(() => Promise.all(pushes));
    await ticking(nodes, Promise.all([moved.finally(() => (hasMoved = true)), counting]));
    const read = await connectLines(t, other.port);
    t.deepEqual([await read("LLEN jobs"), await read("GET b")], [":250", `$${transactions}`]);
  });
}

longTest("a handover waits for a slow script, which then counts once", async (t) => {
  const nodes = await startWithPrimary(t, 2);
  const [primary, other] = nodes;
  const client = await openSentinelClient(t, nodes);
  const script = "local from = redis.call('TIME')[1] while redis.call('TIME')[1] - from < 3 do end return redis.call('INCR', KEYS[1])";
  const result = client.eval(script, 1, "n");
  const watcher = await connectLines(t, primary.port);
  await until("the script runs", async () => /cmd=eval/.test(await watcher("CLIENT LIST")));
  await ticking(nodes, Promise.all([MOVES["a handover"]!(primary, other), result]));
  t.is(await (await connectLines(t, other.port))("GET n"), "$1");
});

test("a pause reports a move although the role is back at its end, and no move after a failed handover", async (t) => {
  for (const hasMoved of [true, false]) {
    const pause = new ClientPause();
    let isAway = hasMoved;
    t.false(pause.hold({ onDrained: () => undefined, isRunning: () => false, hasMoved: () => isAway }));
    const { ended } = pause;
    await nextIteration();
    isAway = false;
    t.is(await ended, hasMoved);
  }
});

longTest("after a slow handover, clients get longer to leave", async (t) => {
  const pause = new ClientPause();
  let isRunning = true;
  pause.hold({ onDrained: () => undefined, isRunning: () => isRunning, hasMoved: () => true });
  await sleep(150);
  isRunning = false;
  t.is(await Promise.race([pause.ended, sleep(1_000, "still held")]), "still held");
  await pause.ended;
});
