/** The client library where TypeScript programs run: Bun, Deno, a Next.js server, and a page bundled by Vite. Each loses its first node, and some replies. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { dirname, join } from "node:path";
import { openBrowser } from "../support/browser.ts";
import { ROOT } from "../support/launch.ts";
import { freePort, freePorts, serveDuring } from "../support/ports.ts";
import type { Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { FETCHED, needTool } from "../torture/tools.ts";
import { countEffects, WRITER, type Outcome, type Target } from "./lost-replies.ts";
import { runChecks, runProgram, startServer, type Section } from "./section.ts";

const MODULES = join(FETCHED, "node_modules");

/** None of these tools may call its makers. */
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: "1", DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1" };

/** The second client meets a refused connection with a write, which must go to the next node. */
const SCRIPT = `
import { connect } from "concord/client";
const { NODES, STOP_FIRST } = process.env;
const nodes = NODES!.split(",");
const store = connect({ nodes });
await store.put("before", 1, { copies: 2 });
const watch = store.watch({ prefix: "after" });
await watch.opened;
await (await fetch(STOP_FIRST!)).text();
const before = await store.get("before");
await connect({ nodes }).put("after", 2);
const { done } = await watch[Symbol.asyncIterator]().next();
console.log(JSON.stringify({ before, after: await store.get("after"), isWatching: !done }));
process.exit(0);
`;

const NEXT_APP = {
  "store.js": `import { connect } from "concord/client";\nexport const store = connect({ nodes: process.env.NODES.split(",") });`,
  "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
  "app/page.js": `import { store } from "../store.js";\nexport default async () => <p>{"visits: " + (await store.get("visits"))}</p>;`,
  "app/visit/route.js": `import { store } from "../../store.js";
    export const POST = async () => Response.json((await store.increment("visits")).value);`,
};

const viteApp = (nodes: readonly string[]) => ({
  "index.html": '<link rel="icon" href="data:,"><button>read</button><p></p><script type="module" src="/main.ts"></script>',
  "main.ts": `import { connect } from "concord/client";
    const store = connect({ nodes: ${JSON.stringify(nodes)} });
    const show = (text: string) => (document.querySelector("p")!.textContent = text);
    store.put("greeting", "hello", { copies: 2 }).then(() => show("written"));
    document.querySelector("button")!.onclick = async () => show("read " + (await store.get("greeting")));`,
});

export const section: Section = {
  what: "the client library in Bun, Deno, Next.js and Vite, each through a failover, and with lost replies",
  debian: {},
  npm: { bun: "1.5", deno: "2.9", next: "16", react: "19", "react-dom": "19", vite: "8" },
  async prepare() {
    needTool("browser");
    await runProgram("npm", ["--prefix", ROOT, "run", "build"]);
  },
  run: (print) =>
    runChecks(
      [
        ...runtimes().flatMap(([name, ...command]) => [
          { name, run: withTeardown((t) => runScript(t, command)) },
          { name: `${name}: no write counts twice, or after mayBeStored: false`, run: withTeardown((t) => loseReplies(t, command, print)) },
        ]),
        {
          name: "Chromium: no write counts twice, and every failed write has mayBeStored",
          run: withTeardown((t) => loseRepliesInBrowser(t, print)),
        },
        { name: "Next.js builds without a node, and serves", run: withTeardown(runNext) },
        { name: "Vite builds a page, which runs in Chromium", run: withTeardown(runVite) },
      ],
      print,
    ),
};

/** OTHER_BUN and OTHER_DENO add the programs of other versions. Deno before 2.9 fails, because it resends deletions. */
function runtimes(): [name: string, program: string, ...args: string[]][] {
  // The makers ship each program in one package per platform, and npm has installed those that fit.
  const installed = (scope: string, file: string): string => join(MODULES, scope, readdirSync(join(MODULES, scope)).sort()[0]!, file);
  const { OTHER_BUN, OTHER_DENO } = process.env;
  const deno = ["run", "--allow-net", "--allow-env"];
  const all: ReturnType<typeof runtimes> = [
    ["Node.js", process.execPath],
    ["Bun", installed("@oven", "bin/bun"), "run"],
    ["Deno", installed("@deno", "deno"), ...deno],
  ];
  if (OTHER_BUN !== undefined) all.push(["OTHER_BUN", OTHER_BUN, "run"]);
  if (OTHER_DENO !== undefined) all.push(["OTHER_DENO", OTHER_DENO, ...deno]);
  return all;
}

async function loseReplies(t: Teardown, [program = "", ...args]: readonly string[], print: (line: string) => void): Promise<void> {
  const run = async (target: Target): Promise<Outcome[]> => {
    const main = `import { connect } from "concord/client";${WRITER}
      console.log(JSON.stringify(await writeThroughFaults(connect, ${JSON.stringify(target)})));`;
    return JSON.parse(await runProgram(program, [...args, join(createApp(t, { "main.js": main }), "main.js")], { env })) as Outcome[];
  };
  print(`    ${await countEffects(t, run)}`);
}

async function loseRepliesInBrowser(t: Teardown, print: (line: string) => void): Promise<void> {
  const browser = await openBrowser();
  t.teardown(() => browser.browser()?.close());
  const run = async (target: Target): Promise<Outcome[]> => {
    const page = await browser.newPage();
    await page.goto(target.control);
    await page.addScriptTag({ content: WRITER });
    return page.evaluate(
      `import("${target.nodes[1]}/client.js").then(({ connect }) => writeThroughFaults(connect, ${JSON.stringify(target)}))`,
    );
  };
  print(`    ${await countEffects(t, run, { isBrowser: true })}`);
}

async function runScript(t: Teardown, [program = "", ...args]: readonly string[]): Promise<void> {
  const ports = await freePorts(2);
  const first = await startPair(t, ports);
  const stopper = createServer((_, outgoing) => void first.stop().then(() => outgoing.end()));
  const variables = { NODES: urlsOf(ports).join(), STOP_FIRST: `http://127.0.0.1:${await serveDuring(t, stopper)}` };
  const script = join(createApp(t, { "main.ts": SCRIPT }), "main.ts");
  const output = await runProgram(program, [...args, script], { env: { ...env, ...variables } });
  assert.deepEqual(JSON.parse(output), { before: 1, after: 2, isWatching: true });
}

async function runNext(t: Teardown): Promise<void> {
  const [app, next, ports] = [createApp(t, NEXT_APP), join(MODULES, "next/dist/bin/next"), await freePorts(2)];
  const variables = { ...env, NODES: urlsOf(ports).join() };
  await runProgram(process.execPath, [next, "build", app], { env: variables });
  const first = await startPair(t, ports);
  const port = await freePort();
  const url = await serve(t, port, [next, "start", app, "--hostname=127.0.0.1", `--port=${port}`], variables);
  const visit = async () => (await fetch(`${url}/visit`, { method: "POST" })).json();
  const shown = async () => /visits: (\w+)/.exec(await (await fetch(url)).text())?.[1];
  assert.deepEqual([await visit(), await shown()], [1, "1"]);
  // A node sends its last writes to its peers before it stops.
  await first.stop();
  assert.deepEqual([await shown(), await visit(), await shown()], ["1", 2, "2"]);
}

async function runVite(t: Teardown): Promise<void> {
  const [vite, ports, port] = [join(MODULES, "vite/bin/vite.js"), await freePorts(2), await freePort()];
  const app = createApp(t, viteApp(urlsOf(ports)));
  await runProgram(process.execPath, [vite, "build", app], { env });
  const url = await serve(t, port, [vite, "preview", app, "--host=127.0.0.1", `--port=${port}`], env);
  const first = await startPair(t, ports, [url]);
  const browser = await openBrowser();
  t.teardown(() => browser.browser()?.close());
  const page = await browser.newPage();
  await page.goto(url);
  await page.getByText("written").waitFor();
  await first.stop();
  await page.click("button");
  await page.getByText("read hello").waitFor();
}

/** A project with the built package installed. It lies beside the tools, so that it finds React. */
function createApp(t: Teardown, files: Readonly<Record<string, string>>): string {
  const app = mkdtempSync(join(FETCHED, "app-"));
  t.teardown(() => rmSync(app, { recursive: true, force: true }));
  const manifest = JSON.stringify({ private: true, type: "module", dependencies: { concord: "*" } });
  for (const [name, text] of Object.entries({ "package.json": manifest, ...files })) {
    mkdirSync(dirname(join(app, name)), { recursive: true });
    writeFileSync(join(app, name), text);
  }
  for (const part of ["package.json", "dist/lib", "dist/commonjs"])
    cpSync(join(ROOT, part), join(app, "node_modules/concord", part), { recursive: true });
  return app;
}

function urlsOf(ports: readonly number[]): string[] {
  return ports.map((port) => `http://localhost:${port}`);
}

/** Resolves with the first node, once both have met. */
async function startPair(t: Teardown, ports: readonly number[], allowOrigins: readonly string[] = []) {
  const nodes = await Promise.all(ports.map((port) => startServer({ port, peers: urlsOf(ports), pingEveryMs: 1_000, allowOrigins })));
  for (const node of nodes) t.teardown(() => node.stop());
  await waitFor("the nodes to meet", () => nodes.every(({ kv }) => kv.status().peers.some(({ inSync }) => inSync === true)));
  return nodes[0]!;
}

/** Resolves with the server's URL, once it listens. */
async function serve(t: Teardown, port: number, args: readonly string[], variables: NodeJS.ProcessEnv): Promise<string> {
  const child = spawn(process.execPath, args, { env: variables, stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(child, "exit");
  t.teardown(() => child.kill("SIGKILL") && exited);
  const url = `http://127.0.0.1:${port}`;
  await waitFor("the server to listen", () => fetch(`${url}/missing`).then(Boolean, () => false));
  return url;
}

function withTeardown(check: (t: Teardown) => Promise<void>): () => Promise<void> {
  return async () => {
    const ends: (() => unknown)[] = [];
    try {
      await check({ teardown: (end: () => unknown) => void ends.push(end) });
    } finally {
      for (const end of ends.reverse()) await end();
    }
  };
}
