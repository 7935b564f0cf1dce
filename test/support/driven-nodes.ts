/** Replicas and nodes that a test drives by hand, with a manual clock and a storage whose writes complete on request. */
import type { Message } from "../../lib/core/wire/message.ts";
import { parsePolicyRule, Policies, type PolicyRule } from "../../lib/core/policy/names.ts";
import type { Output, ReplicaEvent } from "../../lib/core/interface/output.ts";
import type { Now, Storage, StorageChange } from "../../lib/core/ports.ts";
import { REPLICA_DEFAULTS } from "../../lib/cluster/config.ts";
import { createKv, type NodeKv } from "../../lib/cluster/kv/kv.ts";
import { Node, type NodeDeps } from "../../lib/cluster/node/node.ts";
import { Replica, type ReplicaOptions } from "../../lib/cluster/replica/replica.ts";
import { createMemoryStorage, type MemoryStorage } from "../../lib/storage/memory/memory.ts";
import { at, createClock, createRandom, type ManualClock } from "./deterministic.ts";
import { openTestStore, type TestStore } from "./stores.ts";
import { createMemoryNetwork, type MemoryNetwork } from "./memory-network.ts";

export interface HeldStorage extends Storage {
  /** All submitted batches, in order. */
  readonly batches: (readonly StorageChange[])[];
  /** The number of pending batches. */
  readonly waiting: number;
  /** Makes the first pending batch durable, and waits for the effects. */
  release(): Promise<void>;
  /** The first waiting batch fails. */
  fail(error: Error): Promise<void>;
  /** Releases all pending batches and stops holding new ones. */
  stopHolding(): Promise<void>;
}

export function createHeldStorage(below: MemoryStorage = createMemoryStorage()): HeldStorage {
  const batches: (readonly StorageChange[])[] = [];
  const held: { readonly durable: () => Promise<void>; readonly reject: (error: Error) => void }[] = [];
  let holding = true;
  const release = async (): Promise<void> => {
    await held.shift()?.durable();
    await flushMicrotasks();
  };
  return {
    batches,
    get waiting() {
      return held.length;
    },
    get: (key) => below.get(key),
    range: (from, to, limit) => below.range(from, to, limit),
    rangeBack: (from, to, limit) => below.rangeBack!(from, to, limit),
    close: () => below.close(),
    write(batch) {
      batches.push([...batch]);
      if (!holding) return below.write(batch);
      return new Promise((resolve, reject) => {
        const durable = async (): Promise<void> => {
          await below.write(batch);
          resolve();
        };
        held.push({ durable, reject });
      });
    },
    release,
    async fail(error) {
      held.shift()?.reject(error);
      await flushMicrotasks();
    },
    async stopHolding() {
      holding = false;
      while (held.length > 0) await release();
    },
  };
}

/** Resolves after all pending microtasks have run. Uses no timer. */
export function flushMicrotasks(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export type TestReplicaOptions = Partial<ReplicaOptions>;

export async function createTestReplica(name: string, options: TestReplicaOptions = {}): Promise<Replica> {
  return replicaOn(await openTestStore(name), name, options, at(0));
}

function replicaOn({ store }: TestStore, name: string, options: TestReplicaOptions, now: Now): Replica {
  const settings = { ...REPLICA_DEFAULTS, jitterMs: 0, pushEveryMs: 0, peers: [], name, address: name, ...options };
  return new Replica(store, settings, createRandom(seedOf(name)), now);
}

/** Nodes need different seeds, or they would generate the same id. */
function seedOf(name: string): number {
  return [...name].reduce((seed, char) => (seed * 31 + char.charCodeAt(0)) >>> 0, 0);
}

export interface DrivenNode {
  readonly node: Node;
  readonly kv: NodeKv;
  readonly storage: Storage;
  readonly sent: { readonly to: string; readonly message: Message }[];
  readonly events: ReplicaEvent[];
  /** Keys whose changes were published. */
  readonly changed: string[];
  readonly failures: Error[];
}

export interface DrivenNodeOptions extends TestReplicaOptions {
  readonly storage?: Storage;
  readonly clock?: ManualClock;
  /** Without a network, sent messages are only recorded. */
  readonly network?: MemoryNetwork;
  readonly onWatcherError?: (error: unknown) => void;
  readonly timing?: Pick<NodeDeps, "defer" | "later" | "pace">;
  /** Rules in the syntax of `--merge`. */
  readonly merge?: readonly string[];
}

export async function createDrivenNode(name: string, options: DrivenNodeOptions = {}): Promise<DrivenNode> {
  const { storage = createMemoryStorage(), clock = createClock(), network, onWatcherError, timing = {}, merge = [], ...rest } = options;
  const opened = await openTestStore(name, { storage: storage as MemoryStorage, policies: policiesOf(merge) });
  const replica = replicaOn(opened, name, rest, clock.now());
  const [sent, events, changed, failures]: [DrivenNode["sent"], ReplicaEvent[], string[], Error[]] = [[], [], [], []];
  const carrier = network?.transport(name);
  const transport = {
    send(to: string, message: Message): void {
      sent.push({ to, message });
      carrier?.send(to, message);
    },
  };
  const node = new Node(
    { replica, storage, clock, ...timing },
    {
      transport,
      onEvent: (event) => {
        events.push(event);
        kv.onEvent(event);
      },
      onChanges: (changes) => {
        changed.push(...changes.map(({ key }) => key));
        kv.onChanges(changes);
      },
      onArrivals: (keys) => {
        changed.push(...keys);
        kv.onArrivals(keys);
      },
      onFailure: (error) => failures.push(error),
    },
  );
  const kv: NodeKv = createKv({ node, storage, clock, name, address: name, ...(onWatcherError === undefined ? {} : { onWatcherError }) });
  network?.attach(name, node);
  return { node, kv, storage, sent, events, changed, failures };
}

export function policiesOf(merge: readonly string[]): Policies {
  return new Policies(merge.map((text) => parsePolicyRule(text) as PolicyRule));
}

/** Connected nodes on one in-memory network. `tick` advances the clock and ticks all of them. */
export async function createDrivenCluster(
  names: readonly string[],
  options: TestReplicaOptions & Pick<DrivenNodeOptions, "merge"> = {},
): Promise<{ readonly nodes: DrivenNode[]; readonly network: MemoryNetwork; readonly tick: (ms?: number) => Promise<void> }> {
  const [clock, network] = [createClock(), createMemoryNetwork()];
  const nodes: DrivenNode[] = [];
  for (const name of names) nodes.push(await createDrivenNode(name, { peers: names, clock, network, ...options }));
  const tick = async (ms = 1000): Promise<void> => {
    clock.advance(ms);
    for (const { node } of nodes) node.tick();
    for (const { kv } of nodes) kv.onTick();
    await flushMicrotasks();
  };
  await tick(0);
  return { nodes, network, tick };
}

/** Summarises outputs as strings: "send ping b", "reply push-ack", "changed k", "answer-client 1 ok", or an event with its peer. */
export function summarizeOutputs(outputs: readonly Output[]): string[] {
  return outputs.flatMap((output) => {
    switch (output.type) {
      case "send":
        return `send ${output.message.kind} ${output.to}`;
      case "reply":
        return `reply ${output.message.kind}`;
      case "answer-client":
        return `answer-client ${output.ticket} ${output.result.ok ? "ok" : output.result.error.code}`;
      case "changed":
        return output.changes.map(({ key }) => `changed ${key}`);
      case "arrived":
        return output.keys.map((key) => `changed ${key}`);
      case "event":
        // Only relevant to the data folder.
        if (output.event.kind === "members-changed") return [];
        return "peer" in output.event ? `${output.event.kind} ${output.event.peer}` : output.event.kind;
      case "again":
      case "continue":
      case "wake":
        return output.type;
    }
  });
}

/** Exposes a promise's result for synchronous checks. */
export function watched<T>(promise: Promise<T>): { value?: T } {
  const seen: { value?: T } = {};
  void promise.then((value) => (seen.value = value));
  return seen;
}

/** Makes the peer reply to a ping, so that the node pushes writes to it. */
export function meet(held: DrivenNode, peer: string): void {
  held.node.tick();
  const { message } = held.sent.at(-1)!;
  held.node.receive(peer, {
    ...(message as Message & { kind: "ping" }),
    kind: "pong",
    name: peer,
    address: peer,
    instance: peer.padEnd(8, "-"),
  });
}

/** The storage keys of the entry rows in a batch. */
export function entriesOf(batch: readonly StorageChange[]): string[] {
  return batch.map(({ key }) => key).filter((key) => key.startsWith("e"));
}
