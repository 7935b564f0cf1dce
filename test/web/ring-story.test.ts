/** The story of a ring, from events to sentences. */
import test from "ava";
import { agree, differingKeys, linksIn, type ClusterSnapshot, type Copy, type NodeSnapshot } from "../../lib/web/see/cluster.ts";
import { describeStep } from "../../lib/web/see/describe.ts";
import { addEvent, beginStory, type ClusterEvent, type Story } from "../../lib/web/see/story.ts";

const copy = (partition: number, hash = "h", state: Copy["state"] = "ready", writes = 0): Copy => ({
  partition,
  state,
  hash,
  keys: 1,
  writes,
});

function clusterOf(...held: readonly (readonly Copy[])[]): ClusterSnapshot {
  const nodes = held.map((copies, at): NodeSnapshot => {
    const name = `node${at + 1}`;
    return { name, api: "", url: "", state: "up", ours: true, letter: "", hash: name, partitions: 2, copies };
  });
  return { nodes, wires: { "node1-node2": { cut: false }, "node1-node3": { cut: false } } };
}

type Told = readonly [event: string, data: ClusterEvent["data"]];

const report = (node: string, ...copies: Copy[]): Told => ["store", { node, changed: [], change: { nodes: { [node]: { copies } } } }];

function tell(cluster: ClusterSnapshot, ...events: readonly Told[]): Story {
  return events.reduce((story, [event, data], at) => addEvent(story, { id: String(at), event, data }), beginStory(cluster));
}

const sentences = ({ steps }: Story): string[] => steps.slice(1).map((step) => describeStep(step).what);

test("nodes are compared only in the partitions that both serve", (t) => {
  const filling = clusterOf([copy(0), copy(1)], [copy(0)], [copy(1, "other", "filling")]);
  t.true(agree(filling));
  const nodes = filling.nodes.with(0, {
    ...filling.nodes[0]!,
    shown: [{ key: "apple", partition: 1, values: [{ dot: "x:1", node: "" }] }],
  });
  t.is(differingKeys({ ...filling, nodes }).size, 0);
  const apart = clusterOf([copy(0), copy(1)], [copy(0)], [copy(1, "other")]);
  t.false(agree(apart));
  t.deepEqual(
    linksIn(apart).map(({ state }) => state),
    ["equal", "unequal"],
  );
});

test("overlapping moves are told as assignments, transfers and drops", (t) => {
  const story = tell(
    clusterOf([copy(0), copy(1)], [copy(0), copy(1)], []),
    report("node3", copy(0, "", "filling"), copy(1, "", "filling")),
    ["repair-answer", { from: "node1", to: "node3", partition: 0, entries: 1, puts: ["apple"] }],
    report("node3", copy(0), copy(1, "", "filling")),
    report("node1", copy(1)),
    ["repair-answer", { from: "node2", to: "node3", partition: 1, entries: 0 }],
    report("node3", copy(0), copy(1)),
    report("node2", copy(0)),
  );
  t.deepEqual(sentences(story), [
    "node3 gets 2 partitions to hold.",
    "2 partitions travel to node3.",
    "node1 and node2 drop 2 partitions that others hold now.",
  ]);
  const [, , move, drop] = story.steps;
  const trips = [move!, drop!].map(({ messages }) => messages.map(({ from, to, label }) => `${from} ${to} ${label}`));
  t.deepEqual(trips, [
    ["node1 node3 1 partition", "node2 node3 1 partition"],
    ["node3 node1 1 receipt", "node3 node2 1 receipt"],
  ]);
  const counts = ({ nodes }: ClusterSnapshot): number[] => nodes.map(({ copies }) => copies!.length);
  t.deepEqual([move!.after, drop!.after].map(counts), [
    [2, 2, 2],
    [1, 1, 2],
  ]);
});

test("a repair is told only if a shared partition differs", (t) => {
  const answer: Told = ["repair-answer", { from: "node1", to: "node2", partition: 0, entries: 1, puts: ["apple"] }];
  t.deepEqual(sentences(tell(clusterOf([copy(0), copy(1)], [copy(0)], [copy(1)]), answer)), []);
  t.deepEqual(sentences(tell(clusterOf([copy(0), copy(1)], [copy(0, "old")], [copy(1)]), answer, report("node2", copy(0)))), [
    "node2 asks node1: what is new in partition 0?",
    "node1 sends what node2 has not seen: apple.",
    "The copies of each partition agree again.",
  ]);
});
