/**
 * A node that runs in the process of its test, with real sockets, a real folder and the real clock, and is asked like one that is a process of its own
 * (support.ts). It is for tests that start nodes many times and end none by force: a process takes half a second of processor time until it has
 * done its first work.
 */
import type { Log } from "../../lib/core/ports.ts";
import { startNode, type RunningNode, type ServeOptions } from "../../lib/serve/serve.ts";
import { TestNode, type Exit, type NodeOptions, type Teardown } from "./support.ts";

export class NodeHere extends TestNode {
  readonly #more: Partial<ServeOptions>;
  #running: Promise<RunningNode> | undefined;

  /** `more` stands in for further flags. */
  constructor(t: Teardown, port: number, options: NodeOptions, more: Partial<ServeOptions> = {}) {
    super(t, port, options);
    this.#more = more;
  }

  override get pid(): number {
    throw new Error(`${this.name} has no process of its own`);
  }

  override async launch({ extra = [], wrap = [] }: Parameters<TestNode["launch"]>[0] = {}): Promise<void> {
    if (extra.length + wrap.length > 0) throw new Error(`${this.name} has no command line`);
    const { name, folder, peers = [], address, pingfreq = 1, timeout = 2 } = this.options;
    const log: Log = { write: (level, line) => void (level === "debug" || this.lines.push(line)) };
    const times = { pingEveryMs: 1_000 * pingfreq, timeoutMs: 1_000 * timeout };
    this.#running = startNode({ port: this.port, name, folder, peers, address, log, ...times, ...this.#more });
    await this.#running;
  }

  /** Whatever the signal, it stops in order. */
  override async end(): Promise<Exit> {
    const running = this.#running;
    this.#running = undefined;
    await (await running)?.stop();
    return { code: 0, signal: null };
  }
}
