/** The instruments for one load on one fresh server. */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { memoryBytes, untilQuiet } from "../cluster/usage.ts";
import type { Bystander, BystanderOrder, BystanderReport } from "./bystanders-process.ts";
import { Dialer, type RedisClient } from "./connections.ts";
import type { Started } from "./targets.ts";

export const SECTIONS = {
  cpu: "CPU time of the server, µs per",
  memory: "Memory, kB per",
  wait: "Longest wait, ms",
  latency: "Clients that connect for each request",
} as const;

export type Section = keyof typeof SECTIONS;

/** Fewer than a listener's backlog, so that no connection waits for a retransmission. */
const OPENING_AT_ONCE = 50;

/** One repetition of a load. Returns how many deliveries, requests or jobs it had. */
export type Round = () => Promise<number>;

export interface TrialSetup {
  readonly server: Started;
  readonly hasHttp: boolean;
  readonly clients: number;
  readonly seconds: number;
  /** Runs bystanders-process.ts. */
  readonly bystanders: ChildProcess;
  /** A text in place of a number says why there is none. */
  readonly record: (section: Section, row: string, figure: number | string) => void;
}

export class Trial {
  readonly dialer: Dialer;
  readonly clients: number;
  readonly seconds: number;
  readonly record: TrialSetup["record"];
  readonly #setup: TrialSetup;

  constructor(setup: TrialSetup) {
    this.dialer = new Dialer(setup.server.address);
    this.clients = setup.clients;
    this.seconds = setup.seconds;
    this.record = setup.record;
    this.#setup = setup;
  }

  /** A new client that has had the reply to its first command. */
  async connect(...words: readonly string[]): Promise<RedisClient> {
    const client = this.dialer.redis();
    await client.call(...words);
    return client;
  }

  async openMany<Client>(open: (at: number) => Promise<Client>, count = this.clients): Promise<Client[]> {
    const clients: Client[] = [];
    let next = 0;
    const openRest = async (): Promise<void> => {
      while (next < count) clients.push(await open(next++));
    };
    await Promise.all(Array.from({ length: OPENING_AT_ONCE }, openRest));
    return clients;
  }

  /** Warms up for half of the time, and then measures whole rounds. */
  async cpu(row: string, round: Round, seconds = this.seconds): Promise<void> {
    await repeatFor(seconds / 2, round);
    const beforeUs = this.#cpuUs();
    const count = await repeatFor(seconds, round);
    this.record("cpu", row, (this.#cpuUs() - beforeUs) / count);
  }

  async memory<Clients>(row: string, open: () => Promise<Clients>): Promise<Clients> {
    await this.untilQuiet();
    const before = memoryBytes(this.#setup.server);
    const clients = await open();
    await this.untilQuiet();
    this.record("memory", row, (memoryBytes(this.#setup.server) - before) / 1_000 / this.clients);
    return clients;
  }

  /** Records the longest wait of each kind of bystander. */
  async waits(row: string, work: () => Promise<unknown>): Promise<void> {
    const bystanders: Bystander[] = ["open connection", "new connection"];
    if (this.#setup.hasHttp) bystanders.push("/livez");
    for (const [at, waits] of (await this.beside(bystanders, work)).entries())
      this.record("wait", `${row}: ${bystanders[at]}`, typeof waits === "string" ? waits : waits.at(-1)!);
  }

  async beside(bystanders: readonly Bystander[], work: () => Promise<unknown>): Promise<BystanderReport> {
    await this.#tellBystanders({ address: this.#setup.server.address, bystanders });
    await work();
    return (await this.#tellBystanders("stop")) as BystanderReport;
  }

  untilQuiet(): Promise<void> {
    return untilQuiet([this.#setup.server]);
  }

  async #tellBystanders(message: BystanderOrder | "stop"): Promise<unknown> {
    this.#setup.bystanders.send(message);
    return (await once(this.#setup.bystanders, "message"))[0];
  }

  /** Of all threads. The scheduler counts nanoseconds; the ticks of /proc/PID/stat are too coarse for a short load. */
  #cpuUs(): number {
    const tasks = `/proc/${this.#setup.server.child.pid}/task`;
    const nanoseconds = readdirSync(tasks).map((task) => Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, "latin1")));
    return nanoseconds.reduce((sum, one) => sum + one) / 1_000;
  }
}

/** Runs at least one round. Returns the sum of their counts. */
export async function repeatFor(seconds: number, round: Round): Promise<number> {
  const endMs = performance.now() + 1_000 * seconds;
  let count = 0;
  do count += await round();
  while (performance.now() < endMs);
  return count;
}
