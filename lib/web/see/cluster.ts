/** The state of the cluster at one moment, as `concord up` reports it, and what can be read from it. */
export interface ShownKey {
  readonly key: string;
  /** The value that reads return comes first. */
  readonly values: readonly { readonly text?: string; readonly dot: string; readonly node: string }[];
}

export interface NodeSnapshot {
  readonly name: string;
  /** The path prefix of this node's API. */
  readonly api: string;
  readonly url: string;
  readonly state: "starting" | "up" | "paused" | "stopping" | "stopped";
  /** Whether `concord up` can stop this node. */
  readonly ours: boolean;
  /** The prefix of its write IDs: a1, a2, … */
  readonly letter: string;
  /** Empty from the loss of its data until its next report. */
  readonly hash?: string;
  readonly keys?: number;
  /** Its version vector, such as "a1–3 b1". */
  readonly seen?: string;
  readonly shown?: readonly ShownKey[];
}

export interface ClusterSnapshot {
  readonly nodes: readonly NodeSnapshot[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

/** Whether all running nodes have the same data. */
export function agree({ nodes }: ClusterSnapshot): boolean {
  return new Set(nodes.filter(({ state }) => state === "up").map(({ hash }) => hash)).size < 2;
}

export function dotsOf({ values }: ShownKey): string {
  return values.map(({ dot }) => dot).join();
}

/** The reported keys that differ between nodes. */
export function differingKeys({ nodes }: ClusterSnapshot): ReadonlySet<string> {
  const held = nodes.map(({ shown = [] }) => new Map(shown.map((one) => [one.key, dotsOf(one)])));
  const keys = held.flatMap((one) => [...one.keys()]);
  return new Set(keys.filter((key) => held.some((one) => one.get(key) !== held[0]!.get(key))));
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
    const [one, other] = [nodes[ends[0]]!, nodes[ends[1]]!];
    const isIdle = one.state !== "up" || other.state !== "up";
    return { name, between, ends, state: cut ? "cut" : isIdle ? "idle" : one.hash === other.hash ? "equal" : "unequal" };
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
