/** A spoke uploads one copy of a repair page at a time, however often its hub asks for it. */
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { Context } from "../../../lib/core/data/context.ts";
import { decodeFrame } from "../../../lib/core/wire/frame.ts";
import { wholeContext } from "../../../lib/core/data/relative-context.ts";
import { createHttpTransport } from "../../../lib/net/transport/http.ts";
import { createHttpReversePoll } from "../../../lib/net/transport/reverse-poll.ts";
import { serveDuring } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";

/** The hub responds to an upload only when the test ends it. */
async function startSpoke(t: ExecutionContext, repeatAfterMs?: number) {
  const uploads = new Map<number, () => void>();
  const server = createServer((incoming, outgoing) => {
    void buffer(incoming).then((frame) => {
      const decoded = decodeFrame(frame);
      if (decoded.ok) uploads.set(decoded.message.exchange, () => outgoing.writeHead(204).end());
    });
  });
  const hub = `http://localhost:${await serveDuring(t, server)}`;
  const transport = createHttpTransport({ address: "http://localhost:1", timeoutMs: 600_000 });
  t.teardown(() => transport.close());
  const poll = createHttpReversePoll(transport, "http://localhost:1", repeatAfterMs);
  const answer = (exchange: number, key: string) => {
    const rest = { covered: new Context(), more: true, namesDeletions: false, context: wholeContext(new Context()) };
    poll(hub, { kind: "repair-answer", exchange, entries: [{ key, record: Buffer.from("1"), gone: [] }], ...rest }, false, () => undefined);
  };
  const arrival = (exchange: number) => waitFor(`upload ${exchange}`, () => uploads.get(exchange));
  return { answer, arrival, arrived: () => [...uploads.keys()].sort() };
}

test("of the repeats of a page only the latest is sent, after the first upload, and other pages do not wait", async (t) => {
  const { answer, arrival, arrived } = await startSpoke(t, 600_000);
  for (const exchange of [1, 2, 3]) answer(exchange, "large");
  const endFirst = await arrival(1);
  answer(4, "other");
  await arrival(4);
  t.deepEqual(arrived(), [1, 4]);
  endFirst();
  await arrival(3);
  t.deepEqual(arrived(), [1, 3, 4]);
});

test("an upload that never ends holds a repeat back only for a while", async (t) => {
  const { answer, arrival, arrived } = await startSpoke(t, 50);
  for (const exchange of [1, 2]) answer(exchange, "large");
  for (const exchange of [1, 2]) await arrival(exchange);
  t.deepEqual(arrived(), [1, 2]);
});
