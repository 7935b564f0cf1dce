/** A node as a `concord serve` process, for tests of signals, exit codes and crashes. The teardown kills it. */
import { spawn, type ChildProcess } from "node:child_process";
import type { NodeReport } from "../../lib/client/sdk/client.ts";
import type { Machine } from "../torture/site.ts";
import { MAIN, ROOT } from "./launch.ts";
import type { Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";
import { createClient, type Client } from "./patience.ts";

const LINES_KEPT = 200;

export interface ProcessOptions {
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
  /** More flags, and a wrapper command, for every start. */
  readonly flags?: readonly string[];
  readonly wrap?: readonly string[];
  /** The network namespace to run in. */
  readonly machine?: Machine | undefined;
}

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
export class NodeProcess {
  readonly port: number;
  readonly options: ProcessOptions;
  readonly client: Client;
  /** The most recent output lines, across restarts. */
  readonly lines: string[] = [];
  #child: ChildProcess | undefined;
  #exited: Promise<Exit> = Promise.resolve({ code: null, signal: null });

  constructor(t: Teardown, port: number, options: ProcessOptions) {
    this.port = port;
    this.options = options;
    this.client = createClient({ node: this.url });
    t.teardown(async () => {
      this.client.close();
      await this.end("SIGKILL");
    });
  }

  get url(): string {
    return `http://${this.machine?.address ?? "127.0.0.1"}:${this.port}`;
  }

  get machine(): Machine | undefined {
    return this.options.machine;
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
    await waitFor(`${this.name} to respond`, () => this.status(), { nodes: [this] });
    return this;
  }

  /** Starts the node without waiting for it to respond. */
  async launch({ extra = [], wrap = [] }: LaunchOptions = {}): Promise<void> {
    const wrappers = [...(this.machine?.wrap ?? []), ...(this.options.wrap ?? []), ...wrap];
    const [command = "", ...argv] = [...wrappers, process.execPath, ...(this.options.program ?? MAIN), "serve", ...this.flags(), ...extra];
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

  async status(): Promise<NodeReport | undefined> {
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
    if (this.machine !== undefined) flags.push(`--host=${this.machine.address}`, "--insecure");
    return [...flags, folder === undefined ? "--memory" : `--data=${folder}`, ...(this.options.flags ?? [])];
  }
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
