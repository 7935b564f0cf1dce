/**
 * Real nodes for tests. Each is a `concord serve` process with a free port and its own folder, behind a gate (gate.ts) that can block
 * traffic. The teardown kills every process that a test started.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ExecutionContext } from "ava";
import type { Client, NodeStatus } from "../../lib/client/sdk/client.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { createClient, PATIENCE_MS } from "../support/patience.ts";
import { isFree } from "../support/ports.ts";
import { openGate, type Gate } from "./gate.ts";

const LINES_KEPT = 200;
/** Frequent polling would take CPU time from the nodes. */
const POLL_INTERVAL_MS_MAX = 250;

export interface NodeOptions {
  readonly name?: string;
  readonly port?: number;
  /** Undefined keeps the data in memory. */
  readonly folder?: string | undefined;
  readonly peers?: readonly string[];
  readonly address?: string;
  readonly pingfreq?: number;
  readonly timeout?: number;
  /** The arguments to `node` before the subcommand. Defaults to the current version. */
  readonly program?: readonly string[];
}

/** Registers cleanup, for a test or for a script outside the tests. */
export type Teardown = Pick<ExecutionContext, "teardown">;

export interface LaunchOptions {
  /** More flags. */
  readonly extra?: readonly string[];
  /** A wrapper command that runs `node`, for example to set limits. */
  readonly wrap?: readonly string[];
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A node that a test can stop and start any number of times. */
export class TestNode {
  readonly port: number;
  readonly options: NodeOptions;
  readonly client: Client;
  /** The most recent output lines, across restarts. */
  readonly lines: string[] = [];
  #child: ChildProcess | undefined;
  #exited: Promise<Exit> = Promise.resolve({ code: null, signal: null });

  constructor(t: Teardown, port: number, options: NodeOptions) {
    this.port = port;
    this.options = options;
    this.client = createClient({ node: this.url });
    t.teardown(async () => {
      this.client.close();
      await this.end("SIGKILL");
    });
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  /** The last log line and the last line on stderr. They arrive through two pipes, so their order varies. */
  get lastLines(): readonly string[] {
    return this.lines.slice(-2);
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get exited(): Promise<Exit> {
    return this.#exited;
  }

  /** Resolves when the node responds. */
  async start({ extra = [], wrap = [] }: LaunchOptions = {}): Promise<this> {
    await this.launch({ extra, wrap });
    await waitFor(`${this.name} to respond`, () => this.client.status().catch(() => undefined), { nodes: [this] });
    return this;
  }

  /** Starts the node without waiting for it to respond. */
  async launch({ extra = [], wrap = [] }: LaunchOptions = {}): Promise<void> {
    const [command = "", ...argv] = [...wrap, process.execPath, ...(this.options.program ?? MAIN), "serve", ...this.flags(), ...extra];
    const child = spawn(command, argv, { cwd: ROOT, env: plainEnvironment(), stdio: ["ignore", "pipe", "pipe"] });
    this.#child = child;
    for (const stream of [child.stdout, child.stderr]) keepLines(stream, this.lines);
    this.#exited = new Promise((resolve) => child.once("close", (code, signal) => resolve({ code, signal })));
  }

  /** Resolves when the process has exited. */
  async end(signal: NodeJS.Signals): Promise<Exit> {
    const child = this.#child;
    if (child !== undefined && child.exitCode === null && child.signalCode === null) child.kill(signal);
    const exit = await this.#exited;
    this.#child = undefined;
    return exit;
  }

  async status(): Promise<NodeStatus | undefined> {
    return this.client.status().catch(() => undefined);
  }

  get name(): string {
    return this.options.name ?? `node at ${this.port}`;
  }

  protected flags(): string[] {
    const { name, folder, peers = [], address, pingfreq = 1, timeout = 2 } = this.options;
    const flags = [`--port=${this.port}`, `--peers=${peers.join(",")}`, `--pingfreq=${pingfreq}`, `--timeout=${timeout}`];
    if (name !== undefined) flags.push(`--id=${name}`);
    if (address !== undefined) flags.push(`--address=${address}`);
    flags.push(folder === undefined ? "--memory" : `--data=${folder}`);
    return flags;
  }
}

/** Nodes that reach each other through gates: each node is known to the others under the address of its gate. */
export interface TestCluster {
  readonly nodes: readonly TestNode[];
  readonly gates: readonly Gate[];
  /** `cut` closes all gates, and `heal` opens them. */
  cut(): void;
  heal(): void;
}

export interface ClusterOptions {
  readonly count: number;
  readonly memory?: boolean;
  readonly pingfreq?: number;
  readonly timeout?: number;
  /** The node class. Defaults to separate processes. */
  readonly Node?: typeof TestNode;
}

/** Does not start the nodes. */
export async function createCluster(
  t: ExecutionContext,
  { count, memory = false, pingfreq, timeout, Node = TestNode }: ClusterOptions,
): Promise<TestCluster> {
  const ports = await freePorts(count);
  const gates = await Promise.all(ports.map((port) => openGate(t, port)));
  const home = memory ? undefined : await temporaryFolder(t);
  const nodes = ports.map((port, i) => {
    const name = `node${i + 1}`;
    const peers = gates.filter((_, other) => other !== i).map((gate) => gate.url);
    const folder = home === undefined ? undefined : join(home, name);
    return new Node(t, port, {
      name,
      folder,
      peers,
      address: gates[i]?.url ?? "",
      ...(pingfreq && { pingfreq }),
      ...(timeout && { timeout }),
    });
  });
  return {
    nodes,
    gates,
    cut: () => gates.forEach((gate) => gate.refuse()),
    heal: () => gates.forEach((gate) => gate.pass()),
  };
}

export async function startedCluster(t: ExecutionContext, options: ClusterOptions): Promise<TestCluster> {
  const cluster = await createCluster(t, options);
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await allUp(cluster.nodes);
  return cluster;
}

export async function allUp(nodes: readonly TestNode[]): Promise<void> {
  await waitFor(
    "all nodes to see each other",
    async () => (await statuses(nodes)).every((status) => status?.peers.every((peer) => peer.status === "alive") === true),
    { nodes },
  );
}

export async function allDown(nodes: readonly TestNode[]): Promise<void> {
  await waitFor(
    "all nodes to be alone",
    async () => (await statuses(nodes)).every((status) => status?.peers.every((peer) => peer.status === "dead") === true),
    { nodes },
  );
}

/** Waits until all nodes have `keys` keys, the same hash and the same entries. Resolves with the entries. */
export async function sameData(nodes: readonly TestNode[], keys: number): Promise<Record<string, unknown>> {
  return waitFor(
    `all nodes to hold the same ${keys} keys`,
    async () => {
      const results = await statuses(nodes);
      if (!results.every((status) => status?.keys === keys && status.hash === results[0]?.hash)) return undefined;
      // The hash reflects the in-memory state. Reads show a change a few milliseconds later, when it is on disk.
      const [first = {}, ...others] = await Promise.all(nodes.map(contentOf));
      return others.every((other) => isDeepStrictEqual(other, first)) && Object.keys(first).length === keys ? first : undefined;
    },
    { nodes },
  );
}

/** Resolves when all nodes report the same hash. */
export async function sameHash(nodes: readonly TestNode[], withinMs = PATIENCE_MS): Promise<void> {
  const hashes = () => Promise.all(nodes.map((node) => node.client.hash().catch(() => undefined)));
  const agree = async (): Promise<boolean> => {
    const [first, ...others] = await hashes();
    return first !== undefined && others.every((hash) => hash === first);
  };
  await waitFor("equal hashes", agree, { nodes, withinMs });
}

function statuses(nodes: readonly TestNode[]): Promise<(NodeStatus | undefined)[]> {
  return Promise.all(nodes.map((node) => node.status()));
}

/** The store as an object without a prototype. */
export async function contentOf(node: TestNode): Promise<Record<string, unknown>> {
  const content = Object.create(null) as Record<string, unknown>;
  for await (const { key, text } of node.client.entries()) content[key] = JSON.parse(text);
  return content;
}

/** Entries with the keys `prefix0`, `prefix1`, and so on. By default the value is the index. */
export function pairs(prefix: string, count: number, value: (i: number) => unknown = (i) => i): { key: string; value: unknown }[] {
  return Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: value(i) }));
}

export async function putAll(node: TestNode, entries: readonly { readonly key: string; readonly value: unknown }[]): Promise<void> {
  const response = await fetch(`${node.url}/store`, { method: "POST", body: JSON.stringify(entries) });
  if (response.status !== 200) throw new Error(`${node.name} refused: ${await response.text()}`);
}

/** Polls until the result is neither false nor undefined. */
export async function waitFor<T>(
  what: string,
  poll: () => Promise<T> | T,
  { nodes = [], withinMs = PATIENCE_MS }: { readonly nodes?: readonly TestNode[]; readonly withinMs?: number } = {},
): Promise<Exclude<T, false | undefined>> {
  const deadlineMs = performance.now() + withinMs;
  for (let pauseMs = 20; ; pauseMs = Math.min(1.2 * pauseMs, POLL_INTERVAL_MS_MAX)) {
    const result = await poll();
    if (result !== false && result !== undefined) return result as Exclude<T, false | undefined>;
    if (performance.now() > deadlineMs) {
      const lines = nodes.flatMap((node) => ["", `${node.name} (port ${node.port}):`, ...node.lines.slice(-30)]);
      throw new Error([`waited ${withinMs} ms for ${what}`, ...lines].join("\n"));
    }
    await sleep(pauseMs);
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export async function temporaryFolder(t: Teardown): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "concord-test-"));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

/** Picks ports below the ephemeral range, so that an outgoing connection cannot take the port of a stopped node. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  for (let tries = 0; ports.length < count && tries < 1_000; tries++) {
    const port = 20_000 + Math.floor(Math.random() * 12_000);
    if (!ports.includes(port) && (await isFree(port))) ports.push(port);
  }
  return ports;
}

/** Returns the first of `count` consecutive free ports. */
export async function freeRange(count: number): Promise<number> {
  return waitFor("free ports", async () => {
    const [first = 0] = await freePorts(1);
    const all = await Promise.all(Array.from({ length: count }, (_, i) => isFree(first + i)));
    return all.every((free) => free) ? first : undefined;
  });
}

/** The environment without the shell's settings that would affect the nodes. */
export function plainEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(CONCORD_|FORCE_COLOR$|NODE_OPTIONS$)/.test(name)));
}

export function keepLines(stream: NodeJS.ReadableStream | null, lines: string[]): void {
  let rest = "";
  stream?.setEncoding("utf8");
  stream?.on("data", (chunk: string) => {
    const parts = (rest + chunk).split("\n");
    rest = parts.pop() ?? "";
    lines.push(...parts);
    if (lines.length > LINES_KEPT) lines.splice(0, lines.length - LINES_KEPT);
  });
}
