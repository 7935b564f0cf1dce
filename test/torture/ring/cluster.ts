/** A ring of real processes. It uses the supervisor of `concord up`, which can stop, pause and wipe a node, and cut any single link. */
import { join } from "node:path";
import { startChild } from "../../../cmd/commands/up/child.ts";
import type { NodePlan } from "../../../cmd/commands/up/plan.ts";
import { createSupervisor, wireOf, type Supervisor } from "../../../cmd/commands/up/supervisor.ts";
import type { RingReport, RingStatus } from "../../../lib/core/interface/ring-status.ts";
import { plainEnvironment } from "../../support/processes.ts";
import { MAIN } from "../../support/launch.ts";
import { freePorts } from "../../support/ports.ts";
import { isRingSettled } from "../../support/rings.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { tryRequest } from "../clients.ts";

export const COPIES = 3;

export interface Status extends RingStatus {
  readonly ready: boolean;
  readonly keysHere: number;
  readonly count: number;
  readonly keys: number;
  readonly peers: readonly { readonly status: string; readonly inSync?: boolean }[];
}

/** Only a failing run waits this long. */
const WAIT_MS = 180_000;
const REQUEST_MS = 30_000;
const LINES_KEPT = 15;

export class TortureRing {
  /** The nodes that belong to the ring, whether they run or not. */
  members: NodePlan[];
  readonly #supervisor: Supervisor;
  readonly #lines = new Map<string, string[]>();

  /** `spare` more nodes can join later. */
  static async start(t: Teardown, nodes: number, spare: number): Promise<TortureRing> {
    const home = await temporaryFolder(t);
    const plans = (await freePorts(nodes + spare))
      .toSorted((a, b) => a - b)
      .map((port, at): NodePlan => {
        const [name, url] = [`node${at + 1}`, `http://127.0.0.1:${port}`];
        const folder = join(home, name);
        const flags = [`--port=${port}`, `--address=${url}`, `--id=${name}`, `--data=${folder}`, `--copies=${COPIES}`];
        return { name, port, url, folder, argv: ["serve", ...flags, "--pingfreq=1", "--timeout=3"], commandLine: "" };
      });
    const ring = new TortureRing(plans, nodes);
    t.teardown(() => Promise.all(ring.#supervisor.running.map((child) => (child.kill("SIGKILL"), child.ended))));
    await ring.settle();
    return ring;
  }

  private constructor(plans: readonly NodePlan[], nodes: number) {
    this.members = plans.slice(0, nodes);
    const program = { command: process.execPath, nodeFlags: MAIN.slice(0, -1), script: MAIN.at(-1)!, shown: "" };
    this.#supervisor = createSupervisor({
      plans: this.members,
      planNext: (at) => plans[at],
      start: (plan) => {
        const peers = this.members.filter((other) => other !== plan).map(({ url }) => url);
        const keep = (line: string) => void this.#lines.set(plan.name, [...(this.#lines.get(plan.name) ?? []), line].slice(-LINES_KEPT));
        return startChild({ ...plan, argv: [...plan.argv, `--peers=${peers.join(",")}`] }, program, plainEnvironment(), keep);
      },
      stop: async (child) => void (child.kill("SIGKILL"), await child.ended),
      onLost: () => undefined,
    });
  }

  /** Resolves when the new node listens. */
  async join(): Promise<NodePlan> {
    await this.#supervisor.add();
    const plan = this.#supervisor.plans.at(-1)!;
    this.members = [...this.members, plan];
    return plan;
  }

  /** `stop` is kill -9, and `start` also resumes a paused node. */
  async do(action: "stop" | "pause" | "start" | "wipe", ...nodes: readonly NodePlan[]): Promise<void> {
    await Promise.all(nodes.map(({ name }) => this.#supervisor.do(name, action)));
  }

  /** Cuts the links between these nodes and all others. */
  cutOff(nodes: readonly NodePlan[]): void {
    for (const other of this.members.filter((member) => !nodes.includes(member)))
      for (const node of nodes) void this.#supervisor.setWire(wireOf(node, other), "cut");
  }

  heal(): void {
    for (const wire of Array.from(this.#supervisor.cuts)) void this.#supervisor.setWire(wire, "join");
  }

  /** Repeats the request, because a node stays while a holder that it needs is down. */
  async leave(node: NodePlan): Promise<void> {
    const hasStopped = (): boolean => this.#supervisor.stateOf(node.name) === "stopped";
    await this.until(`${node.name} to leave`, async () => hasStopped() || void (await this.post(node, "/v1/members/leave")));
    this.members = this.members.filter((member) => member !== node);
  }

  /** The node must be stopped. The request is refused until the others have noticed that. */
  async forget(node: NodePlan): Promise<void> {
    this.members = this.members.filter((member) => member !== node);
    await this.until(`${node.name} to be forgotten`, () => this.post(this.members[0]!, `/v1/members/forget?name=${node.name}`));
  }

  async post({ url }: NodePlan, path: string): Promise<boolean> {
    return (await tryRequest(url + path, "POST", {}, undefined, REQUEST_MS))?.status === 200;
  }

  async get<T>({ url }: NodePlan, path: string): Promise<T | undefined> {
    const response = await tryRequest(url + path, "GET", {}, undefined, REQUEST_MS);
    return response?.status === 200 ? (JSON.parse(response.text) as T) : undefined;
  }

  /** Resolves once the ring is moving partitions to the node, or has finished that. */
  async untilAssigned(node: NodePlan): Promise<void> {
    await this.until(`${node.name} to get partitions`, async () => {
      const status = await this.get<Status>(node, "/status");
      return status !== undefined && status.moves.length + status.partitions.here.length > 0;
    });
  }

  /** Waits until all members have one table that lists exactly them, and every partition is on its holders and nowhere else. */
  settle(isAlso: (states: readonly Status[]) => boolean = () => true): Promise<readonly Status[]> {
    return this.until("the ring to settle", async () => {
      const states = (await Promise.all(this.members.map((member) => this.get<Status>(member, "/status")))).flatMap((state) => state ?? []);
      const isSettled = isRingSettled(states) && states.every(({ partitions }) => partitions.copies === COPIES);
      return states.length === this.members.length && isSettled && isAlso(states) && states;
    });
  }

  /** On a timeout, the error has the last log lines of all members, and the moves that are stuck. */
  async until<T>(what: string, poll: () => Promise<T> | T): Promise<Exclude<T, false | undefined>> {
    try {
      return await waitFor(what, poll, { withinMs: WAIT_MS });
    } catch (error) {
      const report = await this.get<RingReport>(this.members[0]!, "/v1/ring");
      const logs = this.members.flatMap(({ name }) => [`${name} (${this.#supervisor.stateOf(name)}):`, ...(this.#lines.get(name) ?? [])]);
      throw new Error([(error as Error).message, `moves: ${JSON.stringify(report?.moves)}`, ...logs].join("\n"), { cause: error });
    }
  }
}
