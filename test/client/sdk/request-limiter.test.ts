/** The per-node limit on concurrent requests, and its queue. */
import { getEventListeners } from "node:events";
import test from "ava";
import { onAbort } from "../../../lib/client/sdk/signals.ts";
import { ClientError } from "../../../lib/client/sdk/error.ts";
import { exchange, type Transport } from "../../../lib/client/sdk/node-request.ts";
import { createRequestLimiter } from "../../../lib/client/sdk/request-limiter.ts";

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test("eight requests run concurrently, the rest queue in order, and an aborted one leaves the queue", async (t) => {
  const limiter = createRequestLimiter("n");
  const ends: (() => void)[] = [];
  const begun: number[] = [];
  const controller = new AbortController();
  const calls = Array.from({ length: 12 }, (_, i) =>
    limiter.pass(i === 9 ? controller.signal : undefined, () => {
      begun.push(i);
      return new Promise<number>((resolve) => ends.push(() => resolve(i)));
    }),
  );
  const aborted = t.throwsAsync(calls[9]!, { message: "enough" });
  await tick();
  t.is(begun.length, 8);
  controller.abort(new Error("enough"));
  await aborted;
  for (let i = 0; i < 11; i++) {
    ends[i]!();
    await tick();
  }
  t.deepEqual(begun, [0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11]);
  t.deepEqual(await Promise.all(calls.filter((_, i) => i !== 9)), begun);
});

test("a timeout fails queued requests as not sent, unless the node responded to others", async (t) => {
  for (const answersOthers of [false, true]) {
    const limiter = createRequestLimiter("n");
    const timeout = new ClientError("timeout", "late", { mayBeStored: true });
    const failing: ((error: Error) => void)[] = [];
    const answering: (() => void)[] = [];
    const running = Array.from({ length: 8 }, () =>
      limiter.pass(undefined, () => new Promise<void>((resolve, reject) => void (answering.push(resolve), failing.push(reject)))),
    );
    const [first, second] = [
      limiter.pass(undefined, async () => "first"),
      limiter.pass(undefined, () => new Promise<string>(() => undefined)),
    ];
    second.catch(() => undefined);
    if (answersOthers) {
      answering[0]!();
      t.is(await first, "first");
    } else first.catch(() => undefined);
    failing[1]!(timeout);
    await t.throwsAsync(running[1]!, { code: "timeout" });
    if (!answersOthers) t.like(await t.throwsAsync(first), { code: "unreachable", mayBeStored: false });
    const state = await Promise.race([second.catch(() => "let go"), tick().then(() => "stays")]);
    t.is(state, answersOthers ? "stays" : "let go");
  }
});

test("a hundred requests share one listener on their signal, and all are aborted by it", async (t) => {
  const { signal } = new AbortController();
  const transport: Transport = { fetch: async () => new Response("{}"), token: undefined, timeoutMs: 1_000 };
  await Promise.all(
    Array.from({ length: 100 }, () => exchange(transport, "http://n", { method: "GET", path: "/", signal, accepted: [200] })),
  );
  t.is(getEventListeners(signal, "abort").length, 1);
  const controller = new AbortController();
  let notified = 0;
  const stops = Array.from({ length: 100 }, () => onAbort(controller.signal, () => notified++));
  stops[0]!();
  controller.abort();
  t.is(notified, 99);
});
