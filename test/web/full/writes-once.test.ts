/** A browser resends a request whose reused connection breaks. The client's writes must still run once. */
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { openPage } from "../../support/browser.ts";
import { openFirefox } from "../../support/firefox.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect, PATIENCE_MS } from "../../support/patience.ts";
import { freePort, serveDuring } from "../../support/ports.ts";
import { openProxy, type Tap } from "../../support/proxy.ts";
import { compared } from "../../support/explained.ts";

/** The read before each write leaves a connection to reuse. */
const pageFor = (node: string): string => `<link rel="icon" href="data:,"><script type="module">
  const { connect } = await import("${node}/client.js");
  const store = connect({ nodes: ["${node}"], timeoutMs: ${PATIENCE_MS} });
  const writes = {
    alone: () => store.increment("alone").then(({ value }) => value),
    together: () => Promise.all(["a", "b"].map((key) => store.increment(key).then(({ value }) => value))),
    batch: () => store.batch([{ op: "increment", key: "batch" }]).then(({ length }) => length),
    create: () => store.put("large", "x".repeat(100000), { ifAbsent: true }).then(({ key }) => key),
    delete: () => store.delete("large"),
  };
  const results = {};
  for (const [name, write] of Object.entries(writes)) {
    await store.get("warm");
    await fetch("/lose");
    results[name] = await write().catch(({ code }) => code);
  }
  const update = () => store.update("updated", (count = 0) => count + 1).catch(({ code }) => code);
  results.updates = await Promise.all([1, 2, 3, 4, 5].map(update));
  await fetch("/results", { method: "POST", body: JSON.stringify(results) });
</script>`;

const BROWSERS = {
  Chromium: (t: ExecutionContext, port: number) => openPage(t, `http://127.0.0.1:${port}/`),
  Firefox: openFirefox,
};

for (const [name, open] of Object.entries(BROWSERS))
  test.serial(`${name}: a write whose reply is lost runs once, and concurrent updates all succeed`, async (t) => {
    let losesReply = false;
    let results: unknown;
    const ids: string[] = [];
    const tap: Tap = (connection) => (chunk, direction) => {
      const head = chunk.toString("latin1");
      if (direction !== "up" || !/^(?:POST|PUT|DELETE) /.test(head)) return;
      ids.push(/concord-request-id: (\S+)/i.exec(head)![1]!);
      if (losesReply) connection.fault = { kind: "close midway", bytes: 0 };
      losesReply = false;
    };
    const nodePort = await freePort();
    const proxy = await openProxy(t, nodePort, { tap });
    const server = createServer((incoming, outgoing) => {
      if (incoming.url === "/lose") losesReply = true;
      if (incoming.url === "/results") void text(incoming).then((body) => (results = JSON.parse(body) as unknown));
      outgoing.writeHead(200, { "content-type": "text/html" }).end(incoming.url === "/" ? pageFor(`http://127.0.0.1:${proxy.port}`) : "");
    });
    const port = await serveDuring(t, server);
    const node = await startTestNode(t, { port: nodePort, allowOrigins: [`http://127.0.0.1:${port}`] });
    await open(t, port);
    await until("the page has reported", () => results !== undefined);
    t.is(proxy.counts.broken, 5);
    t.true(...compared(ids.length, ">", new Set(ids).size));
    t.deepEqual(results, { alone: 1, together: [1, 1], batch: 1, create: "large", delete: true, updates: [1, 2, 3, 4, 5] });
    t.deepEqual(await connect(node.url).getMany(["alone", "a", "b", "batch", "large"]), [1, 1, 1, 1, undefined]);
  });
