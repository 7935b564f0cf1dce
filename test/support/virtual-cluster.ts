/** A cluster in virtual time that a test drives step by step. It runs on the simulator's machines, so all of the simulator's checks apply. */
import assert from "node:assert/strict";
import type { Kv } from "../../lib/core/interface/kv.ts";
import type { Plan, PlannedNode, PlannedOperation, PlannedPart } from "../../lib/sim/plan.ts";
import { keepTicking, run } from "../../lib/sim/simulate.ts";
import { Clients } from "../../lib/sim/world/clients.ts";
import { Machine } from "../../lib/sim/world/machine.ts";
import { Network } from "../../lib/sim/world/network.ts";
import { World } from "../../lib/sim/world/world.ts";

export const SETTINGS = {
  ...{ recentDeletionsMax: 1_000, answerBytesMax: 400, answerStepMax: 32, pushKeysMax: 1_000, dropsAllowed: 1_000, dropShareMax: 0.5 },
  ...{ entryBytes: 64, firstCells: 96, linkMs: 5, diskMs: 5, gatherMs: -1 },
};

const PATIENCE_MS = 300_000;

/** n1, n2, … The first `founders` list each other, and the others list them. */
export function listing(count: number, founders = count): PlannedNode[] {
  const names = Array.from({ length: count }, (_, at) => `n${at + 1}`);
  return names.map((name) => ({ name, peers: names.slice(0, founders), startMs: 0 }));
}

/** n1 has no peers, and the others join it. */
export function joining(count: number): PlannedNode[] {
  return listing(count, 1).map((node, at) => (at === 0 ? { ...node, peers: [] } : { ...node, joins: true }));
}

export class VirtualCluster {
  readonly world: World;
  readonly network: Network;
  readonly #machines: Map<string, Machine>;
  readonly #clients: Clients;
  #operations = 0;

  constructor(nodes: readonly PlannedNode[], mode: Partial<Pick<Plan, "ring" | "primary" | "faults" | "settings">> = {}) {
    const plan: Plan = { seed: 1, nodes, settings: SETTINGS, operations: [], faults: [], endMs: 0, ...mode };
    this.world = new World(plan, true);
    this.network = new Network(this.world);
    this.#machines = new Map(nodes.map((node) => [node.name, new Machine(this.world, this.network, node)]));
    this.#clients = new Clients(this.world, this.#machines);
    for (const machine of this.#machines.values()) {
      this.network.attach(machine.name, machine);
      keepTicking(this.world, machine);
    }
  }

  get running(): Machine[] {
    return [...this.#machines.values()].filter(({ isRunning }) => isRunning);
  }

  machine(name: string): Machine {
    return this.#machines.get(name)!;
  }

  kv(name: string): Kv {
    return this.machine(name).running!.kv;
  }

  /** The number of keys that the node serves. */
  countAt(name: string): number {
    return this.kv(name).list({ prefix: "", limit: 1_000 }).entries.length;
  }

  async start(...names: string[]): Promise<void> {
    for (const name of names) this.machine(name).start();
    await this.until("the nodes to run", () => names.every((name) => this.machine(name).isRunning));
  }

  /** Stops the node and empties its folder. */
  wipe(name: string): void {
    this.machine(name).crash();
    this.machine(name).alter("empty", undefined);
  }

  /** Cuts the node off until the returned function is called. */
  isolate(name: string): () => void {
    const links = [...this.#machines.keys()].flatMap((other) => [[name, other] as const, [other, name] as const]);
    const cut = { kind: "cut", shape: "split", atMs: 0, untilMs: Infinity, links } as const;
    this.network.begin(cut);
    return () => this.network.end(cut);
  }

  /** Writes or deletes each key at a node that serves it, preferably at `node`, and gives the pushes time to arrive. */
  async write(names: readonly string[], kind: PlannedPart["kind"] = "put", node = "n1"): Promise<void> {
    for (const key of names) this.perform({ node, parts: [{ key, kind }] });
    await this.pass(500);
  }

  /** Starts one client request. */
  perform({
    node,
    parts,
    copies = 1,
  }: {
    node: string;
    parts: (Pick<PlannedPart, "key" | "kind"> & Partial<PlannedPart>)[];
    copies?: number;
  }): void {
    const plain = { demand: "none", token: "none", tokenNode: node, rewrite: false, ttlMs: 0, valueBytes: 20 } as const;
    const id = ++this.#operations;
    const operation: PlannedOperation = { id, atMs: 0, node, copies, parts: parts.map((part) => ({ ...plain, ...part })) };
    this.#clients.perform(operation);
  }

  async pass(ms: number): Promise<void> {
    await run(this.world, this.world.events.nowMs + ms);
    assert.equal(this.world.failure, undefined);
  }

  async until(what: string, isReached: () => boolean, stepMs = 1): Promise<void> {
    const endMs = this.world.events.nowMs + PATIENCE_MS;
    while (!isReached()) {
      if (this.world.events.nowMs >= endMs) assert.fail(`waited in vain for ${what}${this.hint()}`);
      await this.pass(stepMs);
    }
  }

  protected hint(): string {
    return "";
  }

  /** Lets time pass until the promise has settled. */
  async result<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = () => (isSettled = true);
    promise.then(settle, settle);
    await this.until("a result", () => isSettled);
    return promise;
  }

  /** The lines of the transcript that contain the text. */
  lines(text: string): string[] {
    return this.world.transcript!.filter((line) => line.includes(text));
  }
}

export function keys(count: number, prefix = "k"): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`);
}
