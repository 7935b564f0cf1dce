/** The requests that wait for one node. order.test.ts has those that travel together. */
import { getEventListeners } from "node:events";
import { setImmediate } from "node:timers/promises";
import test from "ava";
import { onAbort } from "../../../lib/client/sdk/signals.ts";
import { exchange, type Transport } from "../../../lib/client/sdk/node-request.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { waitFor } from "../../support/wait.ts";

test("eight requests run concurrently, the rest wait in order, and an aborted one is not sent", async (t) => {
  const ends: (() => void)[] = [];
  const begun: string[] = [];
  const fetch = (input: string): Promise<Response> => {
    begun.push(new URL(input).pathname.slice(1));
    return new Promise((resolve) => ends.push(() => resolve(new Response("{}"))));
  };
  const transport: Transport = { fetch, token: undefined, timeoutMs: PATIENCE_MS };
  const controller = new AbortController();
  const calls = Array.from({ length: 12 }, (_, at) =>
    exchange(transport, "http://n", { method: "GET", path: `/${at}`, signal: at === 9 ? controller.signal : undefined, accepted: [200] }),
  );
  await setImmediate();
  t.is(begun.length, 8);
  controller.abort(new Error("enough"));
  await t.throwsAsync(calls[9]!, { message: "enough" });
  for (let at = 0; at < 11; at++) {
    await waitFor("the next request", () => at < ends.length);
    ends[at]!();
  }
  await Promise.all(calls.toSpliced(9, 1));
  t.is(begun.join(), "0,1,2,3,4,5,6,7,8,10,11");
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
