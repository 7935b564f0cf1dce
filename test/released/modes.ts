/** Clusters in each mode, whose nodes run a release or the current version. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ExecutionContext } from "ava";
import type { MemberView } from "../../lib/index.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { send } from "../support/http.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import type { Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { kindsOf, type KindReplies, type Kinds } from "./kinds.ts";
import { FOURTH } from "./releases.ts";

/** `plain-voters` hold no consumer group or binary key, so their folders have another format. */
export type Mode = "unpartitioned" | "ring" | "zones" | "agreed" | "primary" | "voters" | "plain-voters";

/** The modes of a new recording, and the number of nodes. On a ring, the first node does not hold all keys. */
export const RECORDED_NODES = { unpartitioned: 1, zones: 3, agreed: 1, primary: 1, voters: 3, "plain-voters": 3 } as const;

export function kindsIn(release: string, mode: Mode): Kinds {
  return kindsOf(mode === "plain-voters" ? FOURTH : release);
}

export function helpersFor(release: string, mode: Mode) {
  const { read: readKinds, write: writeKinds } = kindsIn(release, mode);
  /** Waits for replication. A lasting difference fails the assertion, which shows it. */
  async function expectKinds(t: ExecutionContext, nodes: readonly NodeProcess[], mark: string, expected: KindReplies): Promise<void> {
    for (const { url, name } of nodes) {
      const isEqual = async () => isDeepStrictEqual(await readKinds(url, mark).catch(() => undefined), expected);
      await waitFor(`${mark} to reach ${name}`, isEqual).catch(() => undefined);
      t.deepEqual(await readKinds(url, mark), expected, `${mark} at ${name}`);
    }
  }
  return { readKinds, writeKinds, expectKinds };
}

export class ModeCluster {
  readonly nodes: NodeProcess[] = [];
  readonly #t: Teardown;
  readonly #mode: Mode;
  readonly #home: string;
  readonly #etcdPorts: readonly number[];
  readonly ports: readonly number[];

  private constructor(t: Teardown, mode: Mode, home: string, ports: readonly number[]) {
    this.#t = t;
    this.#mode = mode;
    this.#home = home;
    this.ports = ports.slice(0, ports.length / 2);
    this.#etcdPorts = ports.slice(ports.length / 2);
    // Stopped gracefully, so that no etcd writes to its folder while that is removed.
    t.teardown(() => this.stop());
  }

  /** The nodes' folders are node0, node1, … in `home`. */
  static async create(t: Teardown, mode: Mode, home: string, count: number): Promise<ModeCluster> {
    return new ModeCluster(t, mode, home, await freePorts(2 * count));
  }

  /** One node in `home`, for a restored backup. A single voter would have no majority. */
  static alone(t: Teardown, mode: Mode, home: string): Promise<ModeCluster> {
    return ModeCluster.create(t, mode.endsWith("voters") ? "primary" : mode, home, 1);
  }

  /** Starts these nodes, or restarts them. Without a program they run the current version. */
  async start(
    program?: readonly string[],
    positions: readonly number[] = this.ports.map((_, at) => at),
    extra: readonly string[] = [],
  ): Promise<void> {
    await Promise.all(positions.map((at) => this.#startOne(at, program, extra)));
    await waitFor(`the ${this.#mode} cluster to settle`, () => this.#isSettled(), { nodes: this.nodes });
  }

  /** Stops a node, and leaves it an empty folder. */
  async discardFolder(at: number): Promise<void> {
    await this.nodes[at]!.end("SIGTERM");
    await rm(this.nodes[at]!.options.folder!, { recursive: true });
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.end("SIGTERM")));
  }

  async #startOne(at: number, program: readonly string[] | undefined, extra: readonly string[]): Promise<void> {
    await this.nodes[at]?.end("SIGTERM");
    const peers = this.ports.length === 1 ? [] : this.ports.map((port) => `http://localhost:${port}`);
    const options = { name: `node${at}`, folder: join(this.#home, `node${at}`), peers, timeout: 15 };
    const port = this.ports[at]!;
    const node =
      program === undefined ? new InProcessNode(this.#t, port, options) : new NodeProcess(this.#t, port, { ...options, program });
    this.nodes[at] = node;
    this.#t.teardown(() => node.end("SIGTERM").then(() => undefined));
    const ring = ["--copies=2", "--partitions=8"];
    const voters = ["--voters=node0,node1,node2", "--failover=10"];
    const flags = {
      voters,
      "plain-voters": voters,
      unpartitioned: [],
      ring,
      zones: [...ring, `--zone=${at < 2 ? "east" : "west"}`],
      primary: ["--primary", "--failover=10"],
      agreed: ["--agree", `--agree-listen=${this.#etcdPorts[at]}`, "--merge=lock:=agreed"],
    };
    await node.start({ extra: [...flags[this.#mode], ...extra] });
  }

  async #isSettled(): Promise<boolean> {
    const count = this.nodes.length;
    const statuses = await Promise.all(this.nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
    return statuses.every(({ ready, peers, partitions, moves, agreement, primary }) => {
      if (ready !== true || (peers as MemberView[]).filter(({ status }) => status === "alive").length < count - 1) return false;
      if (this.#mode.endsWith("voters")) return primary.primary !== undefined && primary.voters.spare === 1;
      if (this.#mode === "primary") return primary.primary !== undefined && (count === 1 || primary.hasSecondCopy === true);
      if (this.#mode === "ring" || this.#mode === "zones")
        return partitions.nodes === count && partitions.short.length + moves.length === 0;
      return this.#mode === "unpartitioned" || (agreement.hasMajority === true && agreement.voters === count);
    });
  }
}
