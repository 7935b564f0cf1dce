/**
 * Two real nodes connected through counting proxies, and the scenarios whose traffic is measured. test/e2e/wire.test.ts uses small stores,
 * and test/bench/wire.ts large ones.
 */
import { cp, rm } from "node:fs/promises";
import type { RepairReceipt } from "../../lib/core/interface/output.ts";
import { allUp, createProcessCluster, putAll, sameHash, type ProcessCluster } from "./process-clusters.ts";
import { NodeProcess } from "./processes.ts";
import type { TcpProxy } from "./proxy.ts";
import type { Teardown } from "./teardown.ts";
import { loseContext, writeUsedStore } from "./used-store.ts";
import { waitFor } from "./wait.ts";
import { PINGS, recordInto, REPAIR, sumOf, type Sums, type WireMessage } from "./wire-tap.ts";

export interface Counted {
  /** All bytes in both directions, from reconnection until the hashes match. */
  readonly allBytes: number;
  readonly pings: Sums;
  /** The repair initiated by the returning node. */
  readonly repair: Sums;
  /** The repair initiated by the other node. */
  readonly repairBack: Sums;
  readonly receipt: RepairReceipt;
  readonly took: number;
}

/** 100 bytes as JSON. The size does not affect the results, because entries are counted separately. */
const VALUE = "v".repeat(98);

/** The number of pairs per request. */
const PAIRS_PER_REQUEST = 20_000;

/** The number of concurrent deletes. */
const CONCURRENT_DELETES = 32;

export interface WireOptions {
  /** The number of keys that are written twice. */
  readonly again?: number;
  /** The keys are those of a used store (used-store.ts). */
  readonly isUsed?: boolean;
  /** The node implementation. Default: child processes. */
  readonly Node?: typeof NodeProcess;
}

async function alone(node: NodeProcess): Promise<void> {
  await waitFor(`${node.name} to report its peer as dead`, async () => (await node.status())?.peers[0]?.status === "dead", {
    nodes: [node],
  });
}

/** The proxy in front of one node, and the messages that it has forwarded. */
interface Link {
  readonly proxy: TcpProxy;
  readonly messages: WireMessage[];
}

export class Wire {
  readonly stays: NodeProcess;
  readonly returns: NodeProcess;
  readonly toStays: Link;
  readonly toReturns: Link;
  #writes = 0;

  private constructor({ nodes, proxies }: ProcessCluster, messages: readonly WireMessage[][]) {
    [this.stays, this.returns] = nodes as [NodeProcess, NodeProcess];
    [this.toStays, this.toReturns] = proxies.map((proxy, at) => ({ proxy, messages: messages[at]! })) as [Link, Link];
  }

  /** Starts two nodes with the same `keys` keys. */
  static async create(t: Teardown, keys: number, { again = 0, isUsed = false, Node = NodeProcess }: WireOptions = {}): Promise<Wire> {
    const messages: WireMessage[][] = [[], []];
    const [proxied, each] = [(at: number) => recordInto(messages[at]!), (at: number) => ({ name: at === 0 ? "stays" : "returns" })];
    const wire = new Wire(await createProcessCluster(t, { count: 2, Node, proxied, each, pingfreq: 10, timeout: 15 }), messages);
    if (isUsed) await writeUsedStore(wire.stays.options.folder!, { keys, keyAt: (index) => `key-${index}`, valueBytes: 100 });
    await wire.stays.start();
    if (!isUsed) await wire.write(0, keys);
    for (let n = 0; n < again; n += PAIRS_PER_REQUEST) {
      // Spread over the whole store, so that a context rebuilt from the entries has gaps everywhere.
      await wire.write(0, Math.min(PAIRS_PER_REQUEST, again - n), (i) => Math.floor(((n + i) * keys) / again));
    }
    // Copy the folder, because joining takes half a minute with a million keys.
    await wire.stays.end("SIGTERM");
    await cp(wire.stays.options.folder!, wire.returns.options.folder!, { recursive: true });
    await wire.stays.start();
    await wire.returns.start();
    return wire;
  }

  /** Writes new values on the node that stays. */
  async write(from: number, count: number, keyOf = (i: number): number => from + i): Promise<void> {
    const round = this.#writes++;
    for (let done = 0; done < count; done += PAIRS_PER_REQUEST) {
      const size = Math.min(PAIRS_PER_REQUEST, count - done);
      const pairs = Array.from({ length: size }, (_, i) => ({ key: `key-${keyOf(done + i)}`, value: `${round}${VALUE}` }));
      await putAll(this.stays, pairs);
    }
  }

  /** Deletes keys on the node that stays. */
  async remove(count: number, keyOf: (i: number) => number): Promise<void> {
    for (let done = 0; done < count; done += CONCURRENT_DELETES) {
      const keys = Array.from({ length: Math.min(CONCURRENT_DELETES, count - done) }, (_, i) => `key-${keyOf(done + i)}`);
      await Promise.all(keys.map((key) => this.stays.client.delete(key)));
    }
  }

  /** Like `outage`, but with a network split instead of a restart. */
  async split(meanwhile: () => Promise<void>): Promise<Counted> {
    const links = [this.toStays, this.toReturns];
    await Promise.all(links.map(({ proxy }) => proxy.close()));
    await alone(this.returns);
    const since = (await this.returns.client.status()).lastRepair?.endedMs ?? 0;
    await meanwhile();
    await alone(this.stays);
    this.reset();
    const startedMs = performance.now();
    await Promise.all(links.map(({ proxy }) => proxy.listen()));
    await this.waitForSameHash(600_000);
    return this.counted(performance.now() - startedMs, since);
  }

  /** Stops one node, runs `meanwhile`, restarts the node, and measures the traffic until both converge. */
  async outage(meanwhile: () => Promise<void>): Promise<Counted> {
    // The remaining node must notice the outage. Otherwise it pushes the writes, and a late push leaves nothing to repair.
    await allUp([this.stays, this.returns]);
    await this.returns.end("SIGTERM");
    await alone(this.stays);
    await meanwhile();
    this.reset();
    const startedMs = performance.now();
    await this.returns.launch();
    await this.waitForSameHash(600_000);
    return this.counted(performance.now() - startedMs);
  }

  reset(): void {
    for (const { proxy, messages } of [this.toStays, this.toReturns]) {
      proxy.resetCounts();
      messages.length = 0;
    }
  }

  async waitForSameHash(withinMs = 60_000): Promise<void> {
    await sameHash([this.stays, this.returns], withinMs);
  }

  /** Waits until both nodes report that they are in sync, so that only pings follow. */
  async inSync(): Promise<void> {
    const nodes = [this.stays, this.returns];
    const knows = async (node: NodeProcess): Promise<boolean> => (await node.status())?.peers[0]?.inSync === true;
    await waitFor("both nodes to report that they are in sync", async () => (await Promise.all(nodes.map(knows))).every(Boolean), {
      nodes,
      withinMs: 60_000,
    });
    this.reset();
  }

  /** `since`: the end time of the previous repair. */
  async counted(took: number, since = 0): Promise<Counted> {
    const crossings: readonly WireMessage[] = [...this.toStays.messages, ...this.toReturns.messages];
    const allBytes = this.toStays.proxy.bytes + this.toReturns.proxy.bytes;
    const [pings, repair, repairBack] = [
      sumOf(crossings, PINGS),
      sumOf(this.toStays.messages, REPAIR),
      sumOf(this.toReturns.messages, REPAIR),
    ];
    const repaired = async (): Promise<RepairReceipt | undefined> => {
      const status = await this.returns.status();
      const last = status?.repairingWith === undefined ? status?.lastRepair : undefined;
      return last !== undefined && last.endedMs > since ? last : undefined;
    };
    const receipt = await waitFor("the receipt", repaired, { nodes: [this.stays, this.returns], withinMs: 120_000 });
    return { allBytes, pings, repair, repairBack, receipt, took };
  }

  /** Restarts the node that stays, so that it forgets its recent deletions. */
  async forgetDeletions(): Promise<void> {
    await this.stays.end("SIGTERM");
    await this.stays.start();
    await waitFor("its sketch to be built", () => this.stays.status().then((status) => status?.sketchReady === true), {
      withinMs: 120_000,
    });
  }

  /** Removes the stopped node's metadata, including its context. It rebuilds both from its entries. */
  async loseContext(): Promise<void> {
    await this.#loseRecord("returns");
  }

  /** Like `loseContext`, and also restarts the other node without its metadata. */
  async loseBothContexts(): Promise<void> {
    await this.loseContext();
    await this.stays.end("SIGTERM");
    await this.#loseRecord("stays");
    await this.stays.start();
  }

  async #loseRecord(of: "returns" | "stays"): Promise<void> {
    await loseContext(this[of].options.folder!);
  }

  /** Deletes the stopped node's data folder. */
  async empty(): Promise<void> {
    await rm(this.returns.options.folder!, { recursive: true });
  }
}
