/** Three processes of the student's program, and the network between them. */
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { isTaken } from "../../up/ports.ts";
import { carriesData, Network } from "./network.ts";
import { Program } from "./program.ts";

/**
 * How the nodes exchange data, which decides the rules that apply to them.
 * - `pairs`: by POST /replicate, as in steps 2 to 4.
 * - `dots`: by states of their own, as in step 5.
 * - `real`: they are Concord's nodes. These have a protocol of their own, and learn addresses that lead around the proxies.
 */
export type Design = "pairs" | "dots" | "real";

/** Five ports at this distance stay below those that systems give to outgoing connections. */
const PORT_MIN = 20_000;
const PORT_STEP = 2_000;

export const PING_MS = 1_000;
export const TIMEOUT_MS = 2_000;

/** What the fourth node gets for both flags. */
export const LONG_SECONDS = 30;

export class StudentCluster {
  readonly nodes: Program[] = [];
  readonly network = new Network();
  /** A fourth node shows whether the program reads --pingfreq and --timeout. None of its requests is delivered. */
  readonly aside = new Network();
  /** Set once all three nodes run. */
  joined: { readonly design: Design; readonly atMs: number } | undefined;
  readonly #programs: Program[] = [];
  readonly #command: readonly string[];
  readonly #folder: string;
  readonly #reservation = createServer((socket) => socket.destroy());

  /** `folder` gets the logs. */
  constructor(command: readonly string[], folder: string) {
    this.#command = command;
    this.#folder = folder;
  }

  get fourth(): Program {
    return this.#programs[3]!;
  }

  /** Starts no process yet. */
  async open(): Promise<void> {
    for (const [at, port] of (await this.#reservePorts()).entries()) this.#programs.push(new Program(`node${at + 1}`, port, this.#folder));
    this.nodes.push(...this.#programs.slice(0, 3));
    await this.network.open(this.nodes);
    await this.aside.open(this.#programs.slice(1));
    this.aside.setRule((message) => (carriesData(message) ? "hold" : "cut"));
  }

  async start(node: Program, { isLone }: { readonly isLone: boolean }): Promise<void> {
    // The killed child of a launcher such as `go run` can keep its port a moment longer.
    for (let tries = 0; tries < 100 && (await isTaken(node.port)); tries++) await sleep(50);
    const isFourth = node === this.fourth;
    const peers = isLone ? [] : (isFourth ? this.aside : this.network).peersOf(node);
    const [pingfreq, timeout] = isFourth ? [LONG_SECONDS, LONG_SECONDS] : [PING_MS / 1_000, TIMEOUT_MS / 1_000];
    await node.start([
      ...this.#command,
      `--port=${node.port}`,
      `--peers=${peers.join()}`,
      `--pingfreq=${pingfreq}`,
      `--timeout=${timeout}`,
    ]);
  }

  async close(): Promise<void> {
    await Promise.all(this.#programs.map((node) => node.kill()));
    this.network.close();
    this.aside.close();
    this.#reservation.close();
  }

  /** A node's port looks free whenever the node is stopped. So a checker listens on a fifth port, which keeps other checkers off the four. */
  async #reservePorts(): Promise<number[]> {
    for (;;) {
      const first = PORT_MIN + randomInt(PORT_STEP);
      const ports = [1, 2, 3, 4].map((at) => first + at * PORT_STEP);
      if ((await Promise.all(ports.map(isTaken))).includes(true)) continue;
      try {
        await once(this.#reservation.listen(first, "127.0.0.1"), "listening");
        return ports;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
      }
    }
  }
}
