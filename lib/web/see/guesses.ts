/** "Guess first": a question before something is done whose outcome surprises most people. What then happens is the answer. */
import { brief } from "../words.ts";
import type { SeenCluster, SeenNode } from "./story.ts";

export interface Guess {
  /** Each is asked once. */
  readonly name: string;
  readonly question: string;
  readonly answers: readonly string[];
  readonly right: number;
  readonly because: string;
}

export type Deed =
  | { readonly node: string; readonly does: "stop" | "pause" | "wipe" | "start" }
  | { readonly wire: string; readonly does: "cut" | "join" };

export function guessFor(deed: Deed, cluster: SeenCluster): Guess | undefined {
  if ("wire" in deed) return deed.does === "cut" ? undefined : ofJoining(deed.wire, cluster);
  const node = cluster.nodes.find(({ name }) => name === deed.node)!;
  const others = cluster.nodes.filter(({ name, state }) => name !== deed.node && state === "up");
  if (others.length === 0) return undefined;
  if (deed.does === "stop") {
    return {
      name: "stop",
      question: `${node.name} stops. Where can one still write?`,
      answers: ["Nowhere, until it is back", "Only at the leader", "At every node that is up"],
      right: 2,
      because: "No node is special: each takes writes by itself.",
    };
  }
  if (deed.does === "wipe") {
    return {
      name: "wipe",
      question: `${node.name} will come back empty. What happens to the data of the others?`,
      answers: ["It is deleted there too", "It stays, and fills the empty node", "The nodes stay different"],
      right: 1,
      because: "A node that has seen nothing cannot say that anything was deleted.",
    };
  }
  return deed.does === "start" ? ofStarting(node, others[0]!) : undefined;
}

function ofStarting(node: SeenNode, other: SeenNode): Guess | undefined {
  const deleted = (node.shown ?? []).find(({ key }) => !(other.shown ?? []).some((shown) => shown.key === key));
  if (deleted !== undefined && other.keys === other.shown?.length) {
    const gone = brief(deleted.key);
    return {
      name: "deleted",
      question: `${node.name} still has ${gone}. The others have deleted it. What happens when ${node.name} is back?`,
      answers: [`${gone} comes back everywhere`, `${gone} goes from ${node.name} too`, "The nodes stay different"],
      right: 1,
      because: "The others have seen that write and do not hold it: so they know that it was deleted, without keeping anything for it.",
    };
  }
  if (node.hash === other.hash) return undefined;
  return {
    name: "missed",
    question: `${node.name} has missed something. What has to travel when it is back?`,
    answers: ["Everything that the others hold", "Only what it has not seen", "Nothing: it asks when somebody reads"],
    right: 1,
    because: "It says how far it has seen each node's writes. That is enough to know what is missing.",
  };
}

function ofJoining(wire: string, { nodes }: SeenCluster): Guess | undefined {
  const [one, other] = nodes.filter(({ name }) => wire.split("-").includes(name));
  for (const { key, values } of one?.shown ?? []) {
    const [here, there] = [values[0], other?.shown?.find((shown) => shown.key === key)?.values[0]];
    if (here === undefined || there === undefined || here.dot === there.dot || here.text === there.text) continue;
    return {
      name: "join",
      question: `${brief(key)} is ${brief(here.text ?? "one value")} at ${one!.name} and ${brief(there.text ?? "another")} at ${other!.name}. What is it when they meet?`,
      answers: [
        "One of the two, and the other is lost",
        "Both are kept, and all nodes show the same one",
        "An error, until somebody repairs it",
      ],
      right: 1,
      because: "Unless one writer had seen the other's value: then the newer one takes its place.",
    };
  }
  return undefined;
}
