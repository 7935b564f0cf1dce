/** `concord up` from a user's view: start it, read its output, kill a node, restart the node with the printed command, and press Ctrl-C. */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { isTaken } from "../../cmd/commands/up/ports.ts";
import { waitUntilServing } from "../../cmd/commands/up/startup.ts";
import { readEvents } from "../../lib/client/sdk/watch.ts";
import { savePrefixes } from "../../lib/server/agreed/folder.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { send } from "../support/http.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { createClient } from "../support/patience.ts";
import { freeRange } from "../support/ports.ts";
import { clusterKeyFile } from "../support/secrets.ts";
import { keepLines, plainEnvironment, type Exit } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";
import { including, someOf } from "../support/explained.ts";

interface Up {
  readonly child: ChildProcess;
  readonly lines: string[];
  readonly exited: Promise<Exit>;
}

function run(t: ExecutionContext, argv: readonly string[]): Up {
  const child = spawn(process.execPath, [...MAIN, ...argv], { cwd: ROOT, env: plainEnvironment(), stdio: ["ignore", "pipe", "pipe"] });
  const lines: string[] = [];
  for (const stream of [child.stdout, child.stderr]) keepLines(stream, lines);
  const exited = new Promise<Exit>((resolve) => child.once("close", (code, signal) => resolve({ code, signal })));
  t.teardown(async () => {
    if (child.exitCode === null && child.signalCode === null) child.kill("SIGINT");
    await exited;
  });
  return { child, lines, exited };
}

/** Waits for a matching line. On a timeout, the error includes all output. */
async function find(up: Up, what: string, pattern: RegExp): Promise<RegExpExecArray> {
  try {
    return await waitFor(what, () => up.lines.map((line) => pattern.exec(line)).find((match) => match !== null), {});
  } catch (error) {
    throw new Error(`${String(error)}\n${up.lines.join("\n")}`);
  }
}

const isRunning = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
};

test.serial("up: the nodes see each other, a killed one is reported with how to start it again, Ctrl-C ends the rest", async (t) => {
  const port = await freeRange(2);
  const data = await temporaryFolder(t);
  const up = run(t, ["up", "--nodes=2", `--port=${port}`, `--data=${data}`, "--pingfreq=1", "--timeout=2"]);
  const kill = await find(up, "the guide", /^ {2}kill -9 (\d+)$/);
  const killed = Number(kill[1]);
  await find(up, "the last line of the guide", /^Ctrl-C stops all of them\.$/);
  await find(up, "a node's log line", /^node1 \| Peer http:\/\/localhost:\d+ is up$/);
  t.false(
    up.lines.some((line) => line.includes("\u001b")),
    "no colours without a terminal",
  );
  const [one, two] = [port, port + 1].map((at) => createClient({ node: `http://127.0.0.1:${at}` })) as [
    ReturnType<typeof createClient>,
    ReturnType<typeof createClient>,
  ];
  t.teardown(() => [one, two].forEach((client) => client.close()));
  await one.put("hello", "world");
  await waitFor("the other node", async () => (await two.get("hello")) === "world");

  process.kill(killed, "SIGKILL");
  const typed = `node ${MAIN.join(" ").replaceAll(".", "\\.")}`;
  const report = await find(
    up,
    "the report",
    new RegExp(`^node2 \\(pid (\\d+)\\) was killed by SIGKILL; to start it again: ${typed} (.*)$`),
  );
  t.is(Number(report[1]), killed);
  await one.put("missed", "while away");
  const again = run(t, (report[2] ?? "").split(" "));
  await waitFor("the missed write", async () => (await two.get("missed").catch(() => undefined)) === "while away");

  up.child.kill("SIGINT");
  // npm forwards the signal that the terminal has already sent, so it arrives twice.
  up.child.kill("SIGINT");
  t.deepEqual(await up.exited, { code: 0, signal: null }, up.lines.join("\n"));
  t.is(again.child.exitCode, null, "a node that was started separately keeps running");
  t.is(await two.get("missed"), "while away");
  await t.throwsAsync(() => one.get("missed"), { message: /^no node answers at / });
});

test.serial("up: with a cluster key the nodes sign; when it is killed itself, its nodes end as well", async (t) => {
  const port = await freeRange(2);
  const key = await clusterKeyFile(t);
  const up = run(t, ["up", "--nodes=2", `--port=${port}`, "--memory", `--cluster-key-file=${key}`]);
  await find(up, "the guide", /^Ctrl-C stops all of them\.$/);
  for (const name of ["node1", "node2"]) {
    await find(up, "the log line about signing", new RegExp(`^${name} \\| peers sign with the cluster key`));
    await find(up, "the peers", new RegExp(`^${name} \\| .*All peers are up$`));
  }
  const pids = up.lines.flatMap((line) => /^ {2}node\d .* pid (\d+) /.exec(line)?.[1] ?? []).map(Number);
  t.is(pids.length, 2);
  up.child.kill("SIGKILL");
  await waitFor("the nodes to end", () => !pids.some(isRunning));
  t.deepEqual(await up.exited, { code: null, signal: "SIGKILL" });
});

test.serial("up: each node gets a Sentinel port, and a bad one is reported in one line", async (t) => {
  const port = await freeRange(4);
  const start = (...flags: string[]) => run(t, ["up", "--nodes=2", `--port=${port}`, "--memory", "--page-port=0", ...flags]);
  for (const [flags, message] of [
    [[`--sentinel-port=${port + 2}`], /^concord up: .*requires a primary/],
    [["--primary", `--sentinel-port=${port + 1}`], /^concord up: .*ports that no node uses/],
  ] as const) {
    const refused = start(...flags);
    t.is((await refused.exited).code, 2);
    t.regex(refused.lines[0]!, message);
  }
  const up = start("--primary", `--sentinel-port=${port + 2}`);
  await find(up, "the guide", /^Ctrl-C stops all of them\.$/);
  const ask = await connectLines(t, port + 2);
  await waitFor("the other Sentinel", async () => (await ask("SENTINEL SENTINELS mymaster")).includes(`$port $${port + 3} `));
});

/** Writes once at each node. */
async function writeAtEach(t: ExecutionContext, ports: readonly number[], key: string): Promise<void> {
  for (const port of ports) {
    const response = await fetch(`http://127.0.0.1:${port}/v1/kv/${key}${port}`, { method: "PUT", body: "1" });
    t.true(response.ok, await response.text());
  }
}

for (const [flag, mode, laterMode, note] of [
  ["--primary", "primary", "primary", /keeps --primary .* --data=DIR/],
  ["--voters", "voters", "voters", /keeps --voters .* --data=DIR/],
  ["--copies=1", "ring", "ring", /keeps --copies .* --data=DIR/],
] as const)
  test.serial(`up ${flag} names its mode once it serves, and a later run without the flag says what has become of it`, async (t) => {
    const port = await freeRange(2);
    const argv = ["up", `--port=${port}`, "--page-port=0", `--data=${await temporaryFolder(t)}`];
    const linesOf = async (...flags: string[]): Promise<string> => {
      const up = run(t, [...argv, "--nodes=2", ...flags]);
      await find(up, "the guide", /^Ctrl-C stops all of them\.$/);
      await writeAtEach(t, [port, port + 1], "key");
      up.child.kill("SIGINT");
      await up.exited;
      return up.lines.join("\n");
    };
    t.regex(await linesOf(flag), new RegExp(`^Mode: ${mode}\\. .*\nTwo nodes are up`, "m"));
    t.regex(await linesOf(), new RegExp(`^Mode: ${laterMode}\\. .*\n.*${note.source}`, "m"));
    await find(run(t, [...argv, "--nodes=1"]), "the warning", /with more nodes.*add --nodes=2/);
  });

test.serial("up --agree serves agreed keys at its banner", async (t) => {
  needTool("etcd");
  const port = await freeRange(2);
  const up = run(t, ["up", "--nodes=2", `--port=${port}`, "--page-port=0", `--data=${await temporaryFolder(t)}`, "--agree"]);
  await find(up, "the guide", /^Ctrl-C stops all of them\.$/);
  await writeAtEach(t, [port, port + 1], "lock:");
});

test.serial("up: without a majority of the voters it prints no banner, and its wait ends with what is missing", async (t) => {
  const port = await freeRange(2);
  const argv = ["up", `--port=${port}`, "--page-port=0", `--data=${await temporaryFolder(t)}`, "--voters=node1,node2"];
  const first = run(t, [...argv, "--nodes=2"]);
  await find(first, "the guide", /^Ctrl-C stops all of them\.$/);
  first.child.kill("SIGINT");
  await first.exited;

  const up = run(t, [...argv.slice(0, -1), "--nodes=1"]);
  await find(up, "the reason", /^still waiting for the election of a primary \(node1: .*node2 is out of reach\)$/);
  const options = { print: () => undefined, signal: new AbortController().signal, patienceMs: -Infinity };
  const message = /^the cluster does not serve: gave up waiting for the election of a primary \(node1: .*node2 is out of reach\)$/;
  await t.throwsAsync(waitUntilServing([{ name: "node1", port }], options), { message });
  up.child.kill("SIGINT");
  t.is((await up.exited).code, 0);
  t.is(up.lines.filter((line) => line === "waiting for the election of a primary …").length, 1);
  t.notRegex(up.lines.join("\n"), /One node is up/);
});

test.serial("up: a folder with agreed keys is refused without --agree in one line, which names both remedies", async (t) => {
  const data = await temporaryFolder(t);
  mkdirSync(join(data, "node1"));
  await savePrefixes(join(data, "node1"), ["lock:"]);
  const up = run(t, ["up", `--port=${await freeRange(3)}`, `--data=${data}`]);
  t.is((await up.exited).code, 2);
  t.regex(up.lines.join("\n"), /^concord up: the folder .* with --agree: add that flag again\. .*--data=DIR$/);
});

test.serial("up: a port in use is reported in one line, before any node starts", async (t) => {
  const port = await freeRange(2);
  const server = createServer().listen(port + 1, "127.0.0.1");
  t.teardown(() => server.close());
  const up = run(t, ["up", "--nodes=2", `--port=${port}`, "--memory"]);
  t.deepEqual(await up.exited, { code: 2, signal: null });
  t.deepEqual(up.lines, [
    `concord up: port ${port + 1} is in use: stop the program that is listening there, or choose other ports, such as --port=${port + 1_000} (npm start -- --port=${port + 1_000})`,
  ]);
});

test.serial("up: the suggested commands work when they are pasted as one block", async (t) => {
  const port = await freeRange(3);
  const up = run(t, ["up", `--port=${port}`, `--data=${await temporaryFolder(t)}`, "--pingfreq=60", "--timeout=90"]);
  await find(up, "the last line of the guide", /^Ctrl-C stops all of them\.$/);
  const from = up.lines.findIndex((line) => line.startsWith("Try these commands in another terminal"));
  const commands = up.lines.slice(from).filter((line) => line.startsWith("  "));
  const shell = spawn("sh", ["-c", commands.join("\n")], { cwd: ROOT, env: plainEnvironment() });
  const output: string[] = [];
  for (const stream of [shell.stdout, shell.stderr]) keepLines(stream, output);
  await new Promise((resolve) => shell.once("close", resolve));
  const text = output.join("\n");
  for (const expected of ['"copies":3', '{"value":"world"}', '{"value":"while away"}'])
    t.true(text.includes(expected), `${expected} in:\n${text}`);
  up.child.kill("SIGINT");
  await once(up.child, "exit");
  t.false(await isTaken(port + 1), "Ctrl-C has also stopped the node that the commands started");
});

interface View {
  readonly nodes: readonly {
    readonly name: string;
    readonly state: string;
    readonly hash?: string;
    readonly letter: string;
    readonly seen?: string;
  }[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

interface PageEvent {
  readonly event: string;
  readonly data: Readonly<Record<string, any>>; // eslint-disable-line @typescript-eslint/no-explicit-any -- events of all shapes
}

/** Follows the event stream and applies each change to the state, as the page does. */
async function follow(t: ExecutionContext, url: string) {
  const incoming = await new Promise<IncomingMessage>(
    (resolve, reject) => void get(`${url}/up/events`, { agent: false }, resolve).on("error", reject),
  );
  t.teardown(() => incoming.destroy());
  const events: PageEvent[] = [];
  const page = { events, state: undefined as View | undefined };
  const read = async (): Promise<void> => {
    for await (const { event, data } of readEvents(incoming)) {
      if (data === "") continue;
      const payload = JSON.parse(data) as PageEvent["data"];
      events.push({ event, data: payload });
      if (event === "begin") page.state = payload["state"] as View;
      const { nodes = {}, wires = {} } = (payload["change"] ?? {}) as { nodes?: Record<string, object>; wires?: View["wires"] };
      page.state = {
        nodes: page.state!.nodes.map((node) => ({ ...node, ...nodes[node.name] })),
        wires: { ...page.state!.wires, ...wires },
      };
    }
  };
  read().catch(() => undefined);
  return page;
}

test.serial("up: its page stops, pauses, wipes and starts nodes, cuts links, and reports events in order", async (t) => {
  const port = await freeRange(3);
  const data = await temporaryFolder(t);
  const up = run(t, ["up", `--port=${port}`, `--data=${data}`, "--pingfreq=1", "--timeout=2"]);
  const [, url = ""] = await find(up, "the page", /^View them in a browser: (http:\/\/localhost:\d+)$/);
  const fetchView = async (): Promise<View> => (await send(url, "GET", "/up")).json as View;
  const act = async (path: string): Promise<View> => {
    const { status, text } = await send(url, "POST", `/up/${path}`);
    // On a busy machine a start can exceed the request's time limit, which gives 202.
    t.true(status === 200 || status === 202, `${path}: ${text}`);
    return waitFor(`${path} is done`, async () => {
      const view = await fetchView();
      return view.nodes.some(({ state }) => state === "starting" || state === "stopping") ? undefined : view;
    });
  };
  const put = async (node: string, key: string, value: string) =>
    t.is((await send(url, "PUT", `/${node}/v1/kv/${key}`, { body: value })).status, 200);
  const hashes = ({ nodes }: View) => new Set(nodes.map(({ hash }) => hash)).size;
  const agree = (what: string) => waitFor(what, async () => hashes(await fetchView()) === 1, {});

  const page = await follow(t, url);
  await put("node1", "apple", "1");
  await agree("all hold it");
  const first = await fetchView();
  t.deepEqual(
    first.nodes.map(({ name, state, letter, seen }) => [name, state, letter, seen]),
    [
      ["node1", "up", "a", "a1"],
      ["node2", "up", "b", "a1"],
      ["node3", "up", "c", "a1"],
    ],
  );

  await act("wires/node1-node2/cut");
  t.true((await act("wires/node1-node3/cut")).wires["node1-node3"]!.cut);
  await waitFor(
    "node1 is alone",
    () => page.events.filter(({ event, data: payload }) => event === "peer-down" && payload["node"] === "node1").length === 2,
    {},
  );
  await put("node1", "apple", "2");
  await put("node2", "apple", "3");
  await waitFor("two hashes", async () => hashes(await fetchView()) === 2, {});
  t.true(
    ...someOf(page.events, ({ event, data: payload }) => event === "ping" && payload["from"] === "node1" && payload["arrives"] === false),
  );
  await act("wires/node1-node2/join");
  await act("wires/node1-node3/join");
  await agree("they hold both values");
  t.is((await send(url, "GET", "/node3/v1/kv/apple?siblings")).status, 300);

  const stopped = await act("nodes/node3/stop");
  t.is(stopped.nodes[2]!.state, "stopped");
  t.is((await send(url, "GET", "/node3/ping")).status, 502);
  t.like(await send(url, "POST", "/up/nodes/node3/stop"), { status: 409, json: { error: "node3 is stopped" } });
  // The values may have arrived through node3. node1 must see node2 as up before it can report it as down.
  const isUp = ({ name, state }: { name: string; state: string }) => name === "node2" && state === "up";
  await waitFor("node1 reaches node2 again", async () =>
    ((await send(url, "GET", "/node1/v1/members")).json as { members: { name: string; state: string }[] }).members.some(isUp),
  );
  await act("nodes/node2/pause");
  await waitFor(
    "the paused node is reported as down",
    () =>
      page.events.some(
        ({ event, data: payload }) => event === "peer-down" && String(payload["why"]).startsWith("no answer within the timeout"),
      ),
    {},
  );
  await put("node1", "pear", "4");
  await act("nodes/node2/start");
  await act("nodes/node3/start");
  await agree("both have caught up");
  // Kill the node externally, and start it at the same moment.
  process.kill(Number(readFileSync(join(data, "node3/concord-pid"), "utf8")), "SIGKILL");
  await act("nodes/node3/start");
  const wiped = await act("nodes/node1/wipe");
  t.is(wiped.nodes[0]!.state, "up");
  await agree("the others have filled it again");
  t.is((await send(url, "GET", "/node1/v1/kv/pear")).text, "4");
  t.is(
    page.events.some(({ event, data: payload }) => event === "node" && payload["is"] === "wiped"),
    true,
  );
  await waitFor(
    "the page has received all events",
    async () => JSON.stringify((await fetchView()).nodes) === JSON.stringify(page.state!.nodes),
    {},
  );

  for (const headers of [{ origin: "http://example.com" }, { host: "example.com" }] as Record<string, string>[])
    t.is((await send(url, "POST", "/up/nodes/node1/wipe", { headers })).status, 403, JSON.stringify(headers));
  t.is((await send(url, "GET", "/up/nodes/node1/wipe")).status, 405);
  t.is((await send(url, "GET", "/node1")).headers.location, "node1/");
  t.true(...including((await send(url, "GET", "/")).text, `curl -N ${url}/up/events`));
  t.is((await send(url, "POST", "/up/nodes/node1/burn")).status, 404);

  // A write that follows the response to a cut must not cross the link, so the response waits for a node that is slow.
  const slow = Number(readFileSync(join(data, "node1/concord-pid"), "utf8"));
  process.kill(slow, "SIGSTOP");
  let earlyStatus: number | undefined;
  const cutting = send(url, "POST", "/up/wires/node1-node2/cut").then(({ status }) => (earlyStatus = status));
  await waitFor("the page to show the cut", async () => (await fetchView()).wires["node1-node2"]!.cut);
  await fetchView();
  t.not(earlyStatus, 200);
  process.kill(slow, "SIGCONT");
  t.true(...including([200, 202], await cutting));

  await act("nodes/node2/pause");
  up.child.kill("SIGINT");
  t.deepEqual(await up.exited, { code: 0, signal: null }, up.lines.join("\n"));
});
