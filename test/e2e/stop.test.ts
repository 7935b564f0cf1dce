/** How a node stops: cleanly with exit code 0 on request, and immediately with a clear last line after a disk failure. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import test from "ava";
import { listenForStop } from "../../cmd/cli/signals.ts";
import { testOnLinux } from "../support/linux.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { contentOf, pairs, putAll, startProcessCluster } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";
import { compared } from "../support/explained.ts";

needTool("script");

const isStored = (node: NodeProcess, key: string) => waitFor(`the write of ${key}`, () => node.client.get(key), { nodes: [node] });
const isStopping = (node: NodeProcess) => waitFor("the stop to begin", async () => (await node.status()) === undefined, { nodes: [node] });

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  test.serial(`${signal}: acknowledged writes survive, new writes are rejected, exit code 0`, async (t) => {
    const port = await freePort();
    const folder = await temporaryFolder(t);
    const node = await new NodeProcess(t, port, { folder }).start();
    const pidFile = join(folder, "concord-pid");
    const hasPidFile = (): boolean => existsSync(pidFile) && readFileSync(pidFile, "utf8") === `${node.pid}\n`;
    t.true(await waitFor("the pid file", hasPidFile, { nodes: [node] }));
    const acknowledged = new Set<string>();
    const errors: unknown[] = [];
    const writers = Array.from({ length: 4 }, async (_, writer) => {
      for (let i = 0; errors.length < 4; i++) {
        const key = `${writer}-${i}`;
        try {
          await node.client.put(key, i);
          acknowledged.add(key);
        } catch (error) {
          errors.push(error);
          return;
        }
      }
    });
    await waitFor("some writes", () => acknowledged.size > 50, { nodes: [node] });
    const exit = await node.end(signal);
    await Promise.all(writers);
    t.deepEqual(exit, { code: 0, signal: null }, node.lines.join("\n"));
    t.false(existsSync(pidFile));
    await node.start();
    const content = await contentOf(node);
    t.deepEqual(
      [...acknowledged].filter((key) => !(key in content)),
      [],
    );
  });
}

testOnLinux("closing its terminal stops a node cleanly; a node without a terminal ignores SIGHUP", async (t) => {
  const [port = 0, other = 0] = await freePorts(2);
  const background = await new NodeProcess(t, port, {}).start();
  process.kill(background.pid, "SIGHUP");
  await background.client.put("still", "here");
  t.is(await background.client.get("still"), "here");

  const log = join(await temporaryFolder(t), "node.log");
  const command = [process.execPath, ...MAIN, "serve", `--port=${other}`, "--peers=", "--memory", "--id=typed"];
  // script(1) provides the terminal. Killing it is like closing the window.
  const line = `exec ${command.map((part) => `'${part}'`).join(" ")} > '${log}'`;
  const terminal = spawn("script", ["--quiet", "--command", line, "/dev/null"], { cwd: ROOT, stdio: ["pipe", "ignore", "inherit"] });
  t.teardown(() => terminal.kill("SIGKILL"));
  const logged = (): string => (existsSync(log) ? readFileSync(log, "utf8") : "");
  await waitFor("the node in the terminal", () => logged().includes("listens on"), {});
  terminal.kill("SIGKILL");
  await waitFor("the node to stop", () => logged().includes("has stopped"), {});
  for (const text of logged().trimEnd().split("\n")) t.regex(text, /^\d{4}-\d\d-\d\dT[\d:.]+Z (info |warn ) \[typed\] /);
  t.regex(logged(), /has stopped because its terminal was closed\n$/);
});

test.serial("a stopping node finishes requests in progress, and returns 503 for a request whose body arrives later", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, pingfreq: 10, timeout: 10 });
  const [node, peer] = nodes as [NodeProcess, NodeProcess];
  // Pause the peer, so that the write waits for its second copy.
  process.kill(peer.pid, "SIGSTOP");
  const waiting = fetch(`${node.url}/store?w=2`, { method: "POST", body: '{"key":"waits","value":1}' });
  const late = request(`${node.url}/store`, { method: "POST", headers: { "Content-Length": 24, Expect: "100-continue" } });
  const lateResponse = new Promise<readonly unknown[]>((resolve, reject) => {
    late.on("error", reject).on("response", (response) => {
      response.resume();
      resolve([response.statusCode, response.headers.connection]);
    });
  });
  late.write('{"key":"late",');
  await once(late, "continue");
  await isStored(node, "waits");
  const ending = node.end("SIGTERM");
  await isStopping(node);
  late.end('"value":1}');
  process.kill(peer.pid, "SIGCONT");
  const response = await waiting;
  t.is(response.status, 200);
  t.is(((await response.json()) as { copies: number }).copies, 2);
  t.deepEqual(await lateResponse, [503, "close"], "the connection is closed, so that the client tries another node");
  t.deepEqual(await ending, { code: 0, signal: null }, node.lines.join("\n"));
  t.is(await peer.client.get("waits"), 1);
  t.is(await peer.client.get("late"), undefined);
});

test.serial("a second signal, some time after the first, forces an immediate stop", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, pingfreq: 10, timeout: 10 });
  const [node, peer] = nodes as [NodeProcess, NodeProcess];
  process.kill(peer.pid, "SIGSTOP");
  const waiting = fetch(`${node.url}/store?w=2`, { method: "POST", body: '{"key":"waits","value":1}' }).catch(() => undefined);
  await isStored(node, "waits");
  const ending = node.end("SIGINT");
  await isStopping(node);
  const repeating = setInterval(() => void node.end("SIGINT"), 100);
  t.teardown(() => clearInterval(repeating));
  t.deepEqual(await ending, { code: 130, signal: null });
  t.is(node.lines.at(-1), "concord serve: forced to stop; acknowledged writes are safe");
  await waiting;
});

test.serial("two signals at once count as one", async (t) => {
  const stop = listenForStop(() => t.fail("forced to stop"));
  t.teardown(() => stop.dispose());
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.emit(signal);
  t.is(await stop.requested, undefined);
});

test.serial("a client that stops reading, or never finishes its request, does not block the shutdown", async (t) => {
  const port = await freePort();
  const node = await new NodeProcess(t, port, {}).start();
  await putAll(
    node,
    pairs("k", 500, () => "x".repeat(5_000)),
  );
  const listing = request(`${node.url}/store`, (response) => response.pause());
  const half = request(`${node.url}/store`, { method: "POST", headers: { "Content-Length": 1_000, Expect: "100-continue" } });
  for (const client of [listing, half]) client.on("error", () => undefined);
  listing.end();
  half.write('{"key":');
  await Promise.all([once(listing, "response"), once(half, "continue")]);
  const cut = once(half, "error");
  t.deepEqual(await node.end("SIGTERM"), { code: 0, signal: null });
  t.like(await cut, [{ code: "ECONNRESET" }], "the stop ends the request, and does not wait for its timeout and a 408");
});

test.serial("a failing disk: writes are rejected, acknowledged writes survive, the last line gives the reason, exit code 4", async (t) => {
  const port = await freePort();
  const node = new NodeProcess(t, port, { folder: await temporaryFolder(t) });
  // A file size limit of 4 MiB simulates a full disk.
  await node.start({ wrap: ["sh", "-c", 'ulimit -f 8192 && exec "$@"', "sh"] });
  const acknowledged: string[] = [];
  for (let i = 0; i < 1_000; i++) {
    try {
      await node.client.put(`k${i}`, "x".repeat(300_000));
      acknowledged.push(`k${i}`);
    } catch {
      break;
    }
  }
  t.true(...compared(acknowledged.length, "<", 1_000));
  t.deepEqual(await node.exited, { code: 4, signal: null }, node.lines.join("\n"));
  // A short write has no error code, so either message is correct.
  t.regex(
    node.lastLines.join("\n"),
    /^concord serve: the node has stopped: the (disk that holds .* is full|storage in .* failed) \(.*\): .* start this node again/m,
  );
  await node.start();
  const content = await contentOf(node);
  t.deepEqual(
    acknowledged.filter((key) => !(key in content)),
    [],
  );
});

test.serial("a folder in use is reported in one line with exit code 4, and a port in use with exit code 2", async (t) => {
  const [port = 0, other = 0] = await freePorts(2);
  const folder = await temporaryFolder(t);
  await new NodeProcess(t, port, { folder }).start();
  const sameFolder = new NodeProcess(t, other, { folder });
  await sameFolder.launch();
  t.deepEqual(await sameFolder.exited, { code: 4, signal: null });
  t.deepEqual(sameFolder.lines.length, 1, sameFolder.lines.join("\n"));
  t.regex(sameFolder.lines[0] ?? "", /^concord serve: .* is already open in process \d+/);

  const samePort = new NodeProcess(t, port, {});
  await samePort.launch();
  t.deepEqual(await samePort.exited, { code: 2, signal: null });
  t.deepEqual(samePort.lines, [
    `concord serve: port ${port} is taken already: stop the program that listens there, or choose another port`,
  ]);
});

testOnLinux("the signals of a script that rotates logs neither end a node nor open its debugger", async (t) => {
  const node = await new NodeProcess(t, await freePort(), {}).start();
  for (const signal of ["SIGUSR1", "SIGUSR2"]) process.kill(node.pid, signal);
  await node.client.put("after", 1);
  t.like(await node.end("SIGTERM"), { code: 0 });
  t.notRegex(node.lines.join("\n"), /debugger|inspector/i);
});
