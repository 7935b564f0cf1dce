/** The "Guess first" quiz: questions asked before actions whose outcome surprises most people. */
import { brief } from "../format.ts";
import type { ClusterSnapshot, NodeSnapshot } from "./cluster.ts";

export interface Guess {
  /** Identifies the question, so that it is asked only once. */
  readonly name: string;
  readonly question: string;
  readonly answers: readonly string[];
  readonly right: number;
  readonly because: string;
}

export type Action =
  | { readonly node: string; readonly does: "stop" | "pause" | "wipe" | "start" }
  | { readonly wires: readonly string[]; readonly does: "cut" | "join" };

export function guessFor(action: Action, cluster: ClusterSnapshot): Guess | undefined {
  if ("wires" in action) return action.does === "cut" ? undefined : guessForJoin(action.wires[0]!, cluster);
  const node = cluster.nodes.find(({ name }) => name === action.node)!;
  const others = cluster.nodes.filter(({ name, state }) => name !== action.node && state === "up");
  if (others.length === 0) return undefined;
  if (action.does === "stop") {
    return {
      name: "stop",
      question: `${node.name} stops. Where can clients still write?`,
      answers: ["Nowhere, until it is back", "Only at the leader", "At every node that is up"],
      right: 2,
      because: "No node is special: each one accepts writes on its own.",
    };
  }
  if (action.does === "wipe") {
    return {
      name: "wipe",
      question: `${node.name} will come back empty. What happens to the data of the others?`,
      answers: ["It is deleted there too", "It stays, and fills the empty node", "The nodes stay different"],
      right: 1,
      because: "An empty node has seen no writes, so it cannot claim that any were deleted.",
    };
  }
  return action.does === "start" ? guessForStart(node, others[0]!) : undefined;
}

function guessForStart(node: NodeSnapshot, other: NodeSnapshot): Guess | undefined {
  const deleted = (node.shown ?? []).find(({ key }) => !(other.shown ?? []).some((shown) => shown.key === key));
  if (deleted !== undefined && other.keys === other.shown?.length) {
    const gone = brief(deleted.key);
    return {
      name: "deleted",
      question: `${node.name} still has ${gone}. The others have deleted it. What happens when ${node.name} is back?`,
      answers: [`${gone} comes back everywhere`, `${gone} is deleted on ${node.name} too`, "The nodes stay different"],
      right: 1,
      because: "The others have seen that write but no longer have it, so it must have been deleted. No tombstone is needed.",
    };
  }
  if (node.hash === other.hash) return undefined;
  return {
    name: "missed",
    question: `${node.name} has missed some writes. What must be sent when it is back?`,
    answers: ["Everything that the others hold", "Only what it has not seen", "Nothing: it fetches keys on each read"],
    right: 1,
    because: "It reports which of each node's writes it has seen. That is enough to find the missing ones.",
  };
}

function guessForJoin(wire: string, { nodes }: ClusterSnapshot): Guess | undefined {
  const [one, other] = nodes.filter(({ name }) => wire.split("-").includes(name));
  for (const { key, values } of one?.shown ?? []) {
    const [here, there] = [values[0], other?.shown?.find((shown) => shown.key === key)?.values[0]];
    if (here === undefined || there === undefined || here.dot === there.dot || here.text === there.text) continue;
    return {
      name: "join",
      question: `${brief(key)} is ${brief(here.text ?? "one value")} at ${one!.name} and ${brief(there.text ?? "another")} at ${other!.name}. What happens when they reconnect?`,
      answers: [
        "One value wins, and the other is lost",
        "Both are kept, and all nodes show the same one",
        "An error, until an operator fixes it",
      ],
      right: 1,
      because: "Both are kept unless one writer had seen the other's value. In that case the newer value replaces it.",
    };
  }
  return undefined;
}
