/** Three processes of the student's program, and the network between them. */
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { isTaken } from "../../up/ports.ts";
import { Network } from "./network.ts";
import { Program } from "./program.ts";

/**
 * How the nodes exchange data, which decides the rules that apply to them.
 * - `pairs`: by POST /replicate, as in steps 2 to 4.
 * - `dots`: by states of their own, as in step 5.
 * - `real`: they are Concord's nodes. These have a protocol of their own, and learn addresses that lead around the proxies.
 */
export type Design = "pairs" | "dots" | "real";

/** Below the ports that systems give to outgoing connections. */
const [PORT_MIN, PORT_MAX] = [20_000, 30_000];

export const [PING_MS, TIMEOUT_MS] = [1_000, 2_000];

export class StudentCluster {
  readonly nodes: Program[] = [];
  readonly network = new Network();
  /** Set once all three nodes run. */
  joined: { readonly design: Design; readonly atMs: number } | undefined;
  readonly #command: readonly string[];
  readonly #folder: string;

  /** `folder` gets the logs. */
  constructor(command: readonly string[], folder: string) {
    this.#command = command;
    this.#folder = folder;
  }

  /** Starts no process yet. */
  async open(): Promise<void> {
    while (this.nodes.length < 3) {
      const port = randomInt(PORT_MIN, PORT_MAX);
      if (this.nodes.every((node) => node.port !== port) && !(await isTaken(port)))
        this.nodes.push(new Program(`node${this.nodes.length + 1}`, port, this.#folder));
    }
    await this.network.open(this.nodes);
  }

  async start(node: Program, { isLone }: { readonly isLone: boolean }): Promise<void> {
    // The killed child of a launcher such as `go run` can keep its port a moment longer.
    for (let tries = 0; tries < 100 && (await isTaken(node.port)); tries++) await sleep(50);
    const peers = isLone ? [] : this.network.peersOf(node);
    const flags = [`--port=${node.port}`, `--peers=${peers.join()}`, `--pingfreq=${PING_MS / 1_000}`, `--timeout=${TIMEOUT_MS / 1_000}`];
    await node.start([...this.#command, ...flags]);
  }

  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    this.network.close();
  }
}
