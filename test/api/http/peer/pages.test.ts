/** Multi-page repair responses: the concurrency limit, which peers get them, and shutdown. */
import { request, type ClientRequest, type IncomingMessage } from "node:http";
import test, { type ExecutionContext } from "ava";
import { Context } from "../../../../lib/core/data/context.ts";
import { encodeFrame } from "../../../../lib/core/wire/frame.ts";
import { LEVEL } from "../../../../lib/core/wire/extras.ts";
import { PAGES_WANTED } from "../../../../lib/core/wire/pages.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";

const VALUE = Buffer.from(JSON.stringify("v".repeat(1_000)));

/** Stores more 1 MB pages than the socket and the node can buffer. */
async function startFilled(t: ExecutionContext): Promise<TestNode> {
  const node = await startTestNode(t);
  await node.ready;
  for (let i = 0; i < 20; i++) await node.kv.write(Array.from({ length: 1_000 }, (_, n) => ({ key: `k${i}-${n}`, value: VALUE })));
  return node;
}

interface OpenResponse {
  readonly outgoing: ClientRequest;
  readonly incoming: IncomingMessage;
}

/** Requests a full repair and reads only the response headers. */
function requestRepair(t: ExecutionContext, { url }: TestNode, headers: Record<string, string> = PAGES_WANTED): Promise<OpenResponse> {
  const body = encodeFrame({
    kind: "repair-request",
    exchange: 1,
    seen: new Context(),
    bytesMax: 1024 * 1024,
    count: 0,
    cells: 0,
    extras: { level: LEVEL },
  });
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const all = { ...headers, "content-type": "application/octet-stream", "content-length": String(body.length) };
    const outgoing = request({ hostname, port, method: "POST", path: "/peer", headers: all, agent: false }, (incoming) => {
      incoming.on("error", () => undefined);
      resolve({ outgoing, incoming });
    });
    outgoing.on("error", reject);
    outgoing.end(body);
    t.teardown(() => outgoing.destroy());
  });
}

const isStreamed = ({ incoming }: OpenResponse): boolean => incoming.headers["preference-applied"] === "pages";

test("eight streams run at once; further peers get one page until a stream ends", async (t) => {
  const node = await startFilled(t);
  const opened = await Promise.all(Array.from({ length: 10 }, () => requestRepair(t, node)));
  t.is(opened.filter(isStreamed).length, 8);
  t.false(isStreamed(await requestRepair(t, node)));
  opened.find(isStreamed)?.outgoing.destroy();
  await until("another peer gets a stream", async () => isStreamed(await requestRepair(t, node)));
});

test("peers that do not request a stream, or that sign, get one page", async (t) => {
  const node = await startFilled(t);
  t.false(isStreamed(await requestRepair(t, node, {})));
  t.false(isStreamed(await requestRepair(t, node, { ...PAGES_WANTED, authorization: "Concord x" })));
});

test("a stopping node ends the stream early", async (t) => {
  const node = await startFilled(t);
  const { incoming } = await requestRepair(t, node);
  const stopped = node.stop();
  let bytes = 0;
  for await (const chunk of incoming) bytes += (chunk as Buffer).length;
  await stopped;
  t.true(bytes > 0 && bytes < 20_000 * VALUE.length, `${bytes} bytes`);
});
