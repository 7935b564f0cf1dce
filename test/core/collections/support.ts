/** Nodes on an in-memory network whose links a test cuts, with short forms for changes of collections. */
import assert from "node:assert/strict";
import { prefixEnd } from "../../../lib/core/data/layout.ts";
import type { CollectionResult, CollectionType, MemberChange } from "../../../lib/core/interface/collections.ts";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createDrivenCluster, createDrivenNode, type DrivenNode } from "../../support/driven-nodes.ts";
import { rowsOf } from "../../support/stores.ts";
import { unreachable } from "../../../lib/core/interface/problems.ts";

const bytes = (text: string | Buffer): Buffer => Buffer.from(text);

export const set = (name: string | Buffer, value: string | Buffer = ""): MemberChange => ({
  kind: "set",
  name: bytes(name),
  value: bytes(value),
});
export const scored = (name: string | Buffer, score: number): MemberChange => ({ kind: "set", name: bytes(name), score });
export const remove = (name: string | Buffer): MemberChange => ({ kind: "remove", name: bytes(name) });
export const add = (name: string | Buffer, by: number): MemberChange => ({ kind: "increment", name: bytes(name), by });
export const push = (value: string, end: "left" | "right" = "right"): MemberChange => ({ kind: "push", end, value: bytes(value) });

export async function change({ kv }: DrivenNode, type: CollectionType, ...changes: MemberChange[]): Promise<CollectionResult> {
  return (await kv.write([{ key: "k", value: undefined, collection: { type, changes } }])).collections![0]!;
}

/** Without further options, deletes the key. */
export async function write({ kv }: DrivenNode, operation: Partial<KvOperation> = {}): Promise<boolean> {
  return (await kv.write([{ key: "k", value: undefined, ...operation }])).changed[0]!;
}

export function jsonAt({ kv }: DrivenNode): unknown {
  const found = kv.get("k");
  return found && JSON.parse(Buffer.from(found.value).toString());
}

export function rowKeys({ storage }: DrivenNode, prefix: string): string[] {
  return storage.range(prefix, prefixEnd(prefix), 100_000).rows.map(({ key }) => key);
}

/** Starts a node on a copy of the rows that `keeps` accepts. */
export async function restarted(node: DrivenNode, keeps: (row: string) => boolean = () => true): Promise<DrivenNode> {
  const storage = createMemoryStorage();
  await storage.write([...rowsOf(node.storage, "")].filter(([key]) => keeps(key)).map(([key, value]) => ({ key, value })));
  return createDrivenNode(node.kv.status().name, { storage });
}

export interface Cluster {
  readonly nodes: readonly DrivenNode[];
  readonly tick: (ms?: number) => Promise<void>;
  readonly cut: () => void;
  /** Loses the pushes to the other nodes, which stay up. */
  readonly withoutPushes: <T>(work: () => Promise<T>) => Promise<T>;
  /** Restores the links, and returns when all nodes hold the same entries. With `some`, the other nodes stay cut off. */
  readonly heal: (some?: readonly DrivenNode[]) => Promise<void>;
}

export async function startNodes(count: number, merge: readonly string[] = []): Promise<Cluster> {
  const names = ["a", "b", "c"].slice(0, count);
  const { nodes, network, tick } = await createDrivenCluster(names, { merge });
  const linkOnly = (linked: readonly DrivenNode[]): void => {
    for (const [at, name] of names.entries()) {
      const { node } = nodes[at]!;
      const receive: typeof node.receive = (from, message, reply) => {
        const sender = nodes[names.indexOf(from)]!;
        if (linked.includes(sender) && linked.includes(nodes[at]!)) node.receive(from, message, reply);
        else sender.node.unreachable(name, unreachable("the link is cut"));
      };
      network.attach(name, { receive, unreachable: (to, problem) => node.unreachable(to, problem) });
    }
  };
  return {
    nodes,
    tick,
    cut: () => linkOnly([]),
    async withoutPushes(work) {
      for (const [at, name] of names.entries()) {
        const { node } = nodes[at]!;
        const receive: typeof node.receive = (from, message, reply) => {
          if (message.kind !== "push") node.receive(from, message, reply);
          else reply?.({ kind: "push-ack", exchange: message.exchange, accepted: true });
        };
        network.attach(name, { receive, unreachable: (to, problem) => node.unreachable(to, problem) });
      }
      const result = await work();
      await tick(0);
      for (const [at, name] of names.entries()) network.attach(name, nodes[at]!.node);
      return result;
    },
    async heal(some = nodes) {
      linkOnly(some);
      const isSettled = (): boolean => new Set(some.map(({ node }) => JSON.stringify(node.replica.store.summary()))).size === 1;
      for (let seconds = 0; seconds === 0 || !isSettled(); seconds++) {
        assert.ok(seconds < 100, "the nodes do not converge");
        await tick();
      }
    },
  };
}
