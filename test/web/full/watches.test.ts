/** Watches in a real browser over HTTP/1.1, at a node and behind the example's nginx. */
import test, { type ExecutionContext } from "ava";
import { openPage } from "../../support/browser.ts";
import { shippedConfiguration, startNginx } from "../../support/nginx.ts";
import { connect } from "../../support/patience.ts";
import { freePort } from "../../support/ports.ts";
import { primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import { certificatesFor } from "../../support/secrets.ts";
import { waitFor } from "../../support/wait.ts";

/** The example without TLS, in front of one node. */
async function behindNginx(t: ExecutionContext, nodePort: number): Promise<string> {
  const port = await freePort();
  const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const example = (await shippedConfiguration("nginx.conf"))
    .replace(/(?: *server n\d.*\n)+/, `server 127.0.0.1:${nodePort};\n`)
    .replace("443 ssl", `127.0.0.1:${port}`)
    .replaceAll("https://concord", "http://concord")
    .replace("/etc/concord/store.crt", cert)
    .replace("/etc/concord/store.key", key)
    .replace("/etc/concord/ca.crt", ca);
  await startNginx(t, example, port);
  return `http://127.0.0.1:${port}`;
}

const FIFTY_WATCHES = `(async () => {
  const store = (await import("/client.js")).connect(location.origin);
  const firstChanges = [];
  for (let at = 0; at < 50; at++) {
    const watch = store.watch({ prefix: at + "/" });
    firstChanges.push(watch[Symbol.asyncIterator]().next());
    if (at % 10 === 0) await watch.opened;
  }
  const mirror = store.mirror({ prefix: "49/" });
  await mirror.ready;
  await Promise.all(firstChanges.map((_, at) => store.put(at + "/k", at)));
  return [await store.get("49/k"), ...(await Promise.all(firstChanges)).map(({ value }) => value.value)];
})()`;

const EVENT_SOURCE = `{
  const source = (window.source = new EventSource("/v1/watch?prefix=plain"));
  Object.assign(window, { values: [], errors: 0 });
  source.addEventListener("put", ({ data }) => values.push(JSON.parse(data).value));
  source.onerror = () => errors++;
}`;

for (const front of ["a node", "nginx"]) {
  test.serial(`at ${front}, fifty watches leave room for calls, and an EventSource survives a lost majority and a restart`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, flags: ["--voters=node1,node2,node3", "--insecure"] });
    await primaryOf(nodes);
    const [node, others] = [nodes[0]!, nodes.slice(1)];
    const url = front === "nginx" ? await behindNginx(t, node.port) : node.url;
    const { page } = await openPage(t, `${url}/livez`);
    t.deepEqual(await page.evaluate(FIFTY_WATCHES), [49, ...Array.from({ length: 50 }, (_, at) => at)]);

    const until = (condition: string) => waitFor(condition, () => page.evaluate<boolean>(condition), { nodes });
    const survives = async (value: string, begin: () => unknown, end: () => unknown): Promise<void> => {
      await page.evaluate("errors = 0");
      await begin();
      // The first error is the end of the stream. The second is an attempt that was refused.
      await until("errors >= 2");
      t.not(await page.evaluate("source.readyState"), 2, `it gave up at ${value}`);
      await end();
      await primaryOf(nodes);
      await until("source.readyState === 1");
      const store = connect(node.url);
      await waitFor(
        value,
        async () => (await store.put("plain", value).catch(() => undefined), page.evaluate<boolean>(`values.includes("${value}")`)),
      );
    };
    await page.evaluate(EVENT_SOURCE);
    await until("source.readyState === 1");
    const signalOthers = (signal: NodeJS.Signals) => () => others.forEach(({ pid }) => process.kill(pid, signal));
    await survives("a lost majority", signalOthers("SIGSTOP"), signalOthers("SIGCONT"));
    await survives(
      "a restart",
      () => node.end("SIGKILL"),
      () => node.start(),
    );
  });
}
