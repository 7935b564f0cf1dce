/** The state of the cluster at one moment, as `concord up` reports it, and what can be read from it. */
import { looksBinary, oneLine } from "../format.ts";

export interface ShownKey {
  readonly key: string;
  /** Only in a ring. */
  readonly partition?: number;
  /** The version of a collection or a merged value, which no single dot identifies. */
  readonly tag?: string;
  /** The value that reads return comes first. */
  readonly values: readonly { readonly text?: string; readonly dot: string; readonly node: string }[];
}

/** A node's copy of a partition. */
export interface Copy {
  readonly partition: number;
  readonly state: "filling" | "ready" | "closed" | "dropping";
  readonly hash: string;
  readonly keys: number;
  /** The number of writes that it has accepted from clients. */
  readonly writes: number;
}

/** The etcd group, as one node sees it. */
export interface Group {
  readonly mode: string;
  readonly hasMajority: boolean;
  readonly leader: string;
  readonly voters: number;
  readonly needed: number;
}

export interface NodeSnapshot {
  readonly name: string;
  /** The path prefix of this node's API. */
  readonly api: string;
  readonly url: string;
  readonly state: "starting" | "up" | "paused" | "stopping" | "stopped";
  /** Whether `concord up` can stop this node. */
  readonly ours: boolean;
  readonly zone?: string;
  /** The prefix of its write IDs: a1, a2, … */
  readonly letter: string;
  /** Empty from the loss of its data until its next report. */
  readonly hash?: string;
  readonly keys?: number;
  /** Its version vector, such as "a1–3 b1". */
  readonly seen?: string;
  /** Of a large store, only the first keys, the conflicts and the recent keys. */
  readonly shown?: readonly ShownKey[];
  /** The keys that were written or deleted last, latest first. */
  readonly recent?: readonly string[];
  /** Only in a ring: the number of partitions, and this node's copies. */
  readonly partitions?: number;
  readonly copies?: readonly Copy[];
  /** Only with --primary. */
  readonly role?: string;
  readonly hasSecondCopy?: boolean;
  /** The primary from which it awaits the answer to a write, or "". */
  readonly forwardsTo?: string;
  /** Only with voters: how many more of them may fail, as this node sees it. Negative without a majority. */
  readonly spareVoters?: number;
  /** Only with agreement. */
  readonly agreement?: Group;
  readonly shownAgreed?: readonly ShownKey[];
}

export interface ClusterSnapshot {
  readonly nodes: readonly NodeSnapshot[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

export function isRing({ nodes }: ClusterSnapshot): boolean {
  return nodes.some(({ partitions }) => partitions !== undefined);
}

export function copyOf(node: NodeSnapshot | undefined, partition: number): Copy | undefined {
  return node?.copies?.find((copy) => copy.partition === partition);
}

export function isReady(node: NodeSnapshot | undefined, partition: number): boolean {
  return copyOf(node, partition)?.state === "ready";
}

export function holdersOf({ nodes }: ClusterSnapshot, partition: number): string[] {
  return nodes.filter((node) => isReady(node, partition)).map(({ name }) => name);
}

/** The partitions whose ready copies on these nodes differ. A copy without a hash belongs to a move that is being replayed. */
export function differingPartitions(nodes: readonly NodeSnapshot[]): ReadonlySet<number> {
  const ready = nodes.flatMap(({ copies = [] }) => copies).filter(({ state, hash }) => state === "ready" && hash !== "");
  const hashes = new Map(ready.map(({ partition, hash }) => [partition, hash]));
  return new Set(ready.filter(({ partition, hash }) => hashes.get(partition) !== hash).map(({ partition }) => partition));
}

/** In a ring, only the partitions that several of the nodes serve are compared. */
export function haveSameData(nodes: readonly NodeSnapshot[]): boolean {
  return isRing({ nodes, wires: {} }) ? differingPartitions(nodes).size === 0 : new Set(nodes.map(({ hash }) => hash)).size < 2;
}

/** Whether all running nodes have the same data. */
export function agree({ nodes }: ClusterSnapshot): boolean {
  return haveSameData(nodes.filter(({ state }) => state === "up"));
}

export function versionOf({ tag, values }: ShownKey): string {
  return tag ?? values.map(({ dot }) => dot).join();
}

/** The version of a key at a node: "" if the key is absent, and undefined if the node's preview does not tell. */
export function versionAt(node: NodeSnapshot | undefined, key: string): string | undefined {
  const { shown = [], shownAgreed = [], recent = [], keys = 0 } = node ?? {};
  const found = [...shown, ...shownAgreed].find((one) => one.key === key);
  if (found !== undefined) return versionOf(found);
  return shown.length >= keys || recent.includes(key) ? "" : undefined;
}

export function valueText({ text }: ShownKey["values"][number]): string {
  return text === undefined || looksBinary(text) ? "‹bytes›" : oneLine(text);
}

/** The values of a key on all nodes. */
export function textsOf({ nodes }: ClusterSnapshot, key: string): string[] {
  return nodes.flatMap(({ shown = [] }) => shown.find((one) => one.key === key)?.values.map(valueText) ?? []);
}

/** The reported keys that differ between nodes. */
export function differingKeys({ nodes }: ClusterSnapshot): ReadonlySet<string> {
  const differs = ({ key, partition }: ShownKey): boolean => {
    const holders = nodes.filter((node) => partition === undefined || isReady(node, partition));
    return new Set(holders.flatMap((node) => versionAt(node, key) ?? [])).size > 1;
  };
  return new Set(nodes.flatMap(({ shown = [] }) => shown.filter(differs).map(({ key }) => key)));
}

export interface Link {
  /** Such as node1-node2. */
  readonly name: string;
  readonly between: readonly [string, string];
  /** The indexes of the two nodes. */
  readonly ends: readonly [number, number];
  /** `idle`: a node at one end is not running. Otherwise the state says whether the two nodes have the same data. */
  readonly state: "cut" | "idle" | "equal" | "unequal";
}

export function linksIn({ nodes, wires }: ClusterSnapshot): Link[] {
  return Object.entries(wires).map(([name, { cut }]) => {
    const between = name.split("-") as [string, string];
    const ends = between.map((end) => nodes.findIndex((node) => node.name === end)) as [number, number];
    const one = nodes[ends[0]]!;
    const other = nodes[ends[1]]!;
    const isIdle = one.state !== "up" || other.state !== "up";
    return { name, between, ends, state: cut ? "cut" : isIdle ? "idle" : haveSameData([one, other]) ? "equal" : "unequal" };
  });
}

export function linksOf(cluster: ClusterSnapshot, name: string): Link[] {
  return linksIn(cluster).filter(({ between }) => between.includes(name));
}

/** Whether all links of the node are cut. */
export function isCutOff(cluster: ClusterSnapshot, name: string): boolean {
  const links = linksOf(cluster, name);
  return links.length > 0 && links.every(({ state }) => state === "cut");
}

export function nodeIn({ nodes }: ClusterSnapshot, name: string | undefined): NodeSnapshot | undefined {
  return nodes.find((node) => node.name === name);
}
