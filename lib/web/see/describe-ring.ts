/** Describes the steps of a partitioned cluster, where they differ from those of full replication (describe.ts). */
import { briefKey } from "../format.ts";
import { agree, holdersOf, nodeIn, type ClusterSnapshot } from "./cluster.ts";
import type { StepDescription } from "./step.ts";
import { namesIn, writerOf, type Step } from "./story.ts";
import { listed, plural } from "../../client/doctor/wording.ts";

export function describeInRing(step: Step): Partial<StepDescription> {
  const { kind, data, after } = step;
  const { from = "", to = "" } = data;
  switch (kind) {
    case "begin":
      return {
        what: `The keys are divided into ${after.nodes.find(({ partitions }) => partitions)?.partitions} partitions. ${agree(after) ? "Their copies agree." : "Some copies differ."}`,
        why: "A ring shows the partitions that a node holds, and how many keys are in them. Write something, or add a node.",
      };
    case "assign":
    case "move":
    case "drop":
      return describeMoves(step);
    case "node":
      return describeNode(step);
    case "write":
      return describeWrite(step);
    case "differ":
      return { what: `${from} and ${to} ping each other: a partition differs.`, why: "They compare only the partitions that both hold." };
    case "ask":
      return { what: `${from} asks ${to}: what is new in partition ${data.partition}?` };
    case "same":
      return { what: "The copies of each partition agree again." };
    default:
      return {};
  }
}

function describeMoves({ kind, moves = [], messages }: Step): StepDescription {
  const names = [...new Set(moves.map(({ node }) => node))];
  const who = names.length > 3 ? `${names.length} nodes` : listed(names);
  const s = names.length === 1 ? "s" : "";
  const some = plural(moves.length, "partition");
  if (kind === "assign")
    return { what: `${who} get${s} ${some} to hold.`, why: "A new copy is empty, and serves no client yet. The old holders still do." };
  if (kind === "drop")
    return {
      what: `${who} drop${s} ${some} that others hold now.`,
      why: "A node drops a copy only after each holder has sent a receipt: it has all the data on its disk.",
    };
  if (messages.length === 0) return { what: `${who} now serve${s} ${some}.`, why: "The copies are complete." };
  return {
    what: `${some} ${moves.length === 1 ? "travels" : "travel"} to ${who}.`,
    why: "Each is copied from a node that has it. All other partitions stay where they are.",
  };
}

function describeNode({ data: { node, is }, after }: Step): Partial<StepDescription> {
  if (is === "added") return { why: "It holds no partition yet. It will take its share from the others." };
  if (is === "up") return { why: "Its first pings tell it which partitions it should hold." };
  if (is !== "stopped" && is !== "paused") return {};
  const { copies = [] } = nodeIn(after, node) ?? {};
  const unavailable = unavailableIn(after);
  if (unavailable > 0)
    return { why: `No running node holds ${plural(unavailable, "partition")}. Requests for their keys fail until one returns.` };
  return {
    why:
      copies.length === 0
        ? "The other nodes hold every partition."
        : "Nothing moves: the other holders serve its partitions until it returns.",
  };
}

function unavailableIn({ nodes, wires }: ClusterSnapshot): number {
  const running = { nodes: nodes.filter(({ state }) => state === "up"), wires };
  const { partitions = 0 } = nodes.find((node) => node.partitions) ?? {};
  return Array.from({ length: partitions }, (_, at) => holdersOf(running, at)).filter(({ length }) => length === 0).length;
}

function describeWrite({ data, before, after }: Step): Partial<StepDescription> {
  const [name = "", ...more] = namesIn(data);
  const writer = writerOf(data);
  const partition =
    data.partition ?? [after, before].flatMap((cluster) => nodeIn(cluster, writer)?.shown ?? []).find(({ key }) => key === name)?.partition;
  const forwarding = "Any node forwards a request to a holder.";
  if (more.length > 0 || partition === undefined) return { why: `Each key goes only to the holders of its partition. ${forwarding}` };
  return { why: `${briefKey(name)} is in partition ${partition}, held by ${listed(holdersOf(after, partition))}. ${forwarding}` };
}
