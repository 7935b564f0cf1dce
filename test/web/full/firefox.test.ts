/** An EventSource in Firefox, which keeps only the ids of events that have data. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer, get, type IncomingMessage, type ServerResponse } from "node:http";
import { join } from "node:path";
import { pipeline } from "node:stream";
import test, { type ExecutionContext } from "ava";
import { startTestNode, until } from "../../support/nodes.ts";
import { serveDuring } from "../../support/ports.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { needTool } from "../../torture/tools.ts";

const PAGE = `<script>
  const source = new EventSource("/v1/watch");
  source.addEventListener("put", ({ data }) => fetch("/seen/" + JSON.parse(data).key), { once: true });
</script>`;

/** Playwright drives only its own build of Firefox, so the page reports to its server. */
async function openFirefox(t: ExecutionContext, port: number): Promise<void> {
  const profile = await temporaryFolder(t);
  // Background requests go to the test's server as their proxy, and end there.
  const proxy = {
    type: 1,
    http: "127.0.0.1",
    http_port: port,
    ssl: "127.0.0.1",
    ssl_port: port,
    allow_bypass: false,
    failover_direct: false,
  };
  const preferences = {
    ...Object.fromEntries(Object.entries(proxy).map(([name, value]) => [`network.proxy.${name}`, value])),
    "network.dns.disabled": true,
    "network.trr.mode": 5,
    "network.captive-portal-service.enabled": false,
    "network.connectivity-service.enabled": false,
  };
  const lines = Object.entries(preferences).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
  await writeFile(join(profile, "user.js"), lines.join(""));
  const args = ["--headless", "--no-remote", "--profile", profile, `http://127.0.0.1:${port}/`];
  const firefox = spawn(needTool("firefox-esr"), args, { env: { ...process.env, HOME: profile }, stdio: "ignore", detached: true });
  t.teardown(async () => {
    process.kill(-firefox.pid!, "SIGKILL");
    await once(firefox, "exit");
  });
}

test("an EventSource that loses its connection before the first change still gets that change", async (t) => {
  const node = await startTestNode(t);
  const write = (key: string) => node.kv.write([{ key, value: Buffer.from("1") }]);
  const seen: string[] = [];
  let streams = 0;
  /** Ends the first stream after its opening block, and writes a key meanwhile. */
  const relay = async (events: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    outgoing.writeHead(200, events.headers);
    if (++streams > 1) return void pipeline(events, outgoing, () => undefined);
    let opening = "";
    for await (const chunk of events) if ((opening += String(chunk)).includes("\n\n")) break;
    await write("missed");
    outgoing.end(opening);
  };
  const server = createServer(({ url = "", headers }, outgoing) => {
    if (url.startsWith("/seen/")) seen.push(url.slice("/seen/".length));
    if (url === "/v1/watch") get(node.url + url, { headers }, (events) => void relay(events, outgoing));
    else outgoing.writeHead(url === "/" ? 200 : 404, { "content-type": "text/html" }).end(PAGE);
  });
  await openFirefox(t, await serveDuring(t, server));
  await until("the stream is open again", () => streams === 2);
  await write("later");
  await until("a change has arrived", () => seen.length > 0);
  t.deepEqual(seen, ["missed"]);
});
