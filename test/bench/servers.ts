/** Starts server processes and sends requests to them, for the benchmarks that use sockets. */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { Agent, get as httpGet, request } from "node:http";
import { waitFor } from "../support/wait.ts";

const FIRST_PORT = 18_100;

export interface Server {
  readonly url: string;
  readonly child: ChildProcess;
}

const running = new Set<ChildProcess>();
let nextPort = FIRST_PORT;

export function takePort(): number {
  return nextPort++;
}

/** Registers the process for `killAll`. */
export function keep(child: ChildProcess): void {
  running.add(child);
}

export function killAll(): void {
  for (const child of running) child.kill("SIGKILL");
}

export interface StartOptions {
  readonly port?: number;
  /** The path to poll until the server responds. */
  readonly path?: string;
}

export function startNode(peerPorts: readonly number[], flags: readonly string[], options: StartOptions = {}): Promise<Server> {
  const { port = takePort() } = options;
  const peers = peerPorts.map((peer) => `http://localhost:${peer}`).join(",");
  const script = ["dist/cmd/main.js", "serve", `--port=${port}`, `--peers=${peers}`, "--pingfreq=1", "--timeout=15", ...flags];
  return launch(script, { ...options, port });
}

/** Runs a script with Node.js, and resolves when it responds on its port. */
export async function launch(script: readonly string[], { port, path = "/store/key?key=none" }: StartOptions): Promise<Server> {
  const child = spawn(process.execPath, script, { stdio: ["ignore", "ignore", "inherit"] });
  keep(child);
  const url = `http://127.0.0.1:${port}`;
  await waitFor(`${script.join(" ")} to listen`, async () => (await text(`${url}${path}`).catch(() => undefined)) !== undefined);
  return { url, child };
}

export async function stop(...servers: readonly Server[]): Promise<void> {
  for (const { child } of servers) {
    running.delete(child);
    child.kill("SIGTERM");
    await once(child, "exit");
  }
}

export async function status(url: string): Promise<{ readonly peers: readonly { readonly status: string }[] }> {
  return JSON.parse(await text(`${url}/status`)) as { peers: { status: string }[] };
}

/** Bundles the command as it is published. The rest of the package takes a minute to compile, and no benchmark needs it. */
export function build(): void {
  const bundle = 'import("./.ci/bundle.mjs").then(({ bundleCommand }) => bundleCommand())';
  if (spawnSync(process.execPath, ["--eval", bundle], { stdio: "inherit" }).status !== 0) throw new Error("the command cannot be built");
}

const agent = new Agent({ keepAlive: true });

export async function text(url: string): Promise<string> {
  const outgoing = httpGet(url, { agent });
  const [response] = (await once(outgoing, "response")) as [AsyncIterable<Buffer>];
  return read(response);
}

export async function post(url: string, body: string): Promise<string> {
  const outgoing = request(url, { method: "POST", agent, headers: { "content-type": "application/json" } });
  outgoing.end(body);
  const [response] = (await once(outgoing, "response")) as [AsyncIterable<Buffer> & { readonly statusCode?: number }];
  const responseText = await read(response);
  if (response.statusCode !== 200 && response.statusCode !== 202) throw new Error(`${url}: ${response.statusCode} ${responseText}`);
  return responseText;
}

async function read(response: AsyncIterable<Buffer>): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of response) parts.push(part);
  return Buffer.concat(parts).toString("utf8");
}
