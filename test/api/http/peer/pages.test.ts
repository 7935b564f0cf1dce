/** Answers of several pages, as a node gives them: to how many at once, to whom not, and what becomes of them when the node stops. */
import { request, type ClientRequest, type IncomingMessage } from "node:http";
import test, { type ExecutionContext } from "ava";
import { Context } from "../../../../lib/core/data/context.ts";
import { encodeFrame } from "../../../../lib/core/wire/frame.ts";
import { PAGES_WANTED } from "../../../../lib/core/wire/pages.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";

const VALUE = Buffer.from(JSON.stringify("v".repeat(1_000)));

/** So many pages of a megabyte that sockets and the node together do not take them all. */
async function startFilled(t: ExecutionContext): Promise<TestNode> {
  const node = await startTestNode(t);
  await node.ready;
  for (let i = 0; i < 20; i++) await node.kv.write(Array.from({ length: 1_000 }, (_, n) => ({ key: `k${i}-${n}`, value: VALUE })));
  return node;
}

interface Asked {
  readonly outgoing: ClientRequest;
  readonly incoming: IncomingMessage;
}

/** Asks for everything and reads only the headers of the answer. */
function ask(t: ExecutionContext, { url }: TestNode, headers: Record<string, string> = PAGES_WANTED): Promise<Asked> {
  const body = encodeFrame({ kind: "repair-request", exchange: 1, seen: new Context(), bytesMax: 1024 * 1024, count: 0, cells: 0 });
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

const goesOn = ({ incoming }: Asked): boolean => incoming.headers["preference-applied"] === "pages";

test("eight at once; whoever comes beside them gets one page, until one of them has gone", async (t) => {
  const node = await startFilled(t);
  const asked = await Promise.all(Array.from({ length: 10 }, () => ask(t, node)));
  t.is(asked.filter(goesOn).length, 8);
  t.false(goesOn(await ask(t, node)));
  asked.find(goesOn)?.outgoing.destroy();
  await until(t, "another has its turn", async () => goesOn(await ask(t, node)));
});

test("one page for those that do not ask for more, and for those that sign", async (t) => {
  const node = await startFilled(t);
  t.false(goesOn(await ask(t, node, {})));
  t.false(goesOn(await ask(t, node, { ...PAGES_WANTED, authorization: "Concord x" })));
});

test("a node that stops makes no more pages: the answer ends before its time", async (t) => {
  const node = await startFilled(t);
  const { incoming } = await ask(t, node);
  const stopped = node.stop();
  let bytes = 0;
  for await (const chunk of incoming) bytes += (chunk as Buffer).length;
  await stopped;
  t.true(bytes > 0 && bytes < 20_000 * VALUE.length, `${bytes} bytes`);
});
