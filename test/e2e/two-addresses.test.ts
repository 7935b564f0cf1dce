/**
 * A name has an IPv4 and an IPv6 address, only the first works, and connecting takes a second. Loopback has no round trip, so the server
 * is stopped with a full backlog: the kernel then drops the first SYN, and the client repeats it a second later.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import type { ExecutionContext } from "ava";
import { MAIN, ROOT } from "../support/launch.ts";
import { serialTestIf } from "../support/linux.ts";
import { freePort } from "../support/ports.ts";
import { keepLines } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const testOnLinux = serialTestIf(() => process.platform === "linux", "Linux, which drops connections beyond the backlog");

const SERVER = `
const server = require("node:http").createServer((request, response) => (console.log(request.url), response.end()));
server.listen({ host: "127.0.0.1", port: Number(process.argv[1]), backlog: 1 }, () => console.log("listening"));`;

const RESOLVER = `
import dns from "node:dns";
const { lookup } = dns;
dns.lookup = (name, options, done) => {
  if (name !== "hub.test") return lookup(name, options, done);
  console.log("resolving");
  setImmediate(done, null, [{ address: "127.0.0.1", family: 4 }, { address: "::1", family: 6 }]);
};`;

/** Runs Node.js with these arguments. Resolves with the path of the first request, or with undefined if the client has ended without one. */
async function pathOfRequest(t: ExecutionContext, argvOf: (url: string) => string[]): Promise<string | undefined> {
  const [port, resolver] = [await freePort(), join(await temporaryFolder(t), "resolver.mjs")];
  await writeFile(resolver, RESOLVER);
  const run = (argv: string[]) => {
    const child = spawn(process.execPath, argv, { cwd: ROOT, stdio: ["ignore", "pipe", "ignore"] });
    const lines: string[] = [];
    keepLines(child.stdout, lines);
    t.teardown(() => void child.kill("SIGKILL"));
    return { child, lines };
  };
  const server = run(["-e", SERVER, String(port)]);
  await waitFor("the server", () => server.lines.shift());
  server.child.kill("SIGSTOP");
  for (const filler of [connect(port, "127.0.0.1"), connect(port, "127.0.0.1")]) {
    t.teardown(() => void filler.destroy());
    await once(
      filler.on("error", () => undefined),
      "connect",
    );
  }
  const client = run([`--import=${pathToFileURL(resolver).href}`, ...argvOf(`http://hub.test:${port}`)]);
  await waitFor("the lookup", () => client.lines.includes("resolving"));
  await sleep(100);
  server.child.kill("SIGCONT");
  await waitFor("a request, or the client's end", () => server.lines.length > 0 || client.child.exitCode !== null);
  return server.lines[0];
}

/** As in a program that embeds a node, which keeps the defaults of Node.js. */
const script = (text: string) => ["--input-type=module", "-e", text];

testOnLinux("a node reaches its peer", async (t) => {
  const argvOf = (url: string) =>
    script(`const { createHttpTransport } = await import("./lib/net/transport/http.ts");
      await createHttpTransport({ address: "", timeoutMs: 60_000 }).request("${url}", { method: "GET", path: "/ping" });`);
  t.is(await pathOfRequest(t, argvOf), "/ping");
});

testOnLinux("a node opens its WebSocket", async (t) => {
  const argvOf = (url: string) =>
    script(`const { PeerStream } = await import("./lib/net/transport/stream.ts");
      new PeerStream({ url: "${url}/peer/stream", timeoutMs: 60_000, idleMs: 60_000, headers: () => ({}), onHungUp() {} }).open();`);
  t.is(await pathOfRequest(t, argvOf), "/peer/stream");
});

testOnLinux("a command reaches its node", async (t) => {
  t.is(await pathOfRequest(t, (url) => [...MAIN, "members", `--node=${url}`]), "/v1/members");
});
