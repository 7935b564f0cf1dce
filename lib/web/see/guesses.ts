/** The "Guess first" quiz: questions asked before actions whose outcome surprises most people. */
import { brief, briefKey } from "../format.ts";
import { isRing, type ClusterSnapshot, type NodeSnapshot } from "./cluster.ts";

export interface Guess {
  /** Identifies the question, so that it is asked only once. */
  readonly name: string;
  readonly question: string;
  readonly answers: readonly string[];
  readonly right: number;
  readonly because: string;
}

export type Action =
  | { readonly does: "add" }
  | { readonly node: string; readonly does: "stop" | "pause" | "wipe" | "start" }
  | { readonly wires: readonly string[]; readonly does: "cut" | "join" };

export function guessFor(action: Action, cluster: ClusterSnapshot): Guess | undefined {
  if (action.does === "add") return GUESS_FOR_ADD;
  if ("wires" in action) return action.does === "cut" ? undefined : guessForJoin(action.wires[0]!, cluster);
  const node = cluster.nodes.find(({ name }) => name === action.node)!;
  const others = cluster.nodes.filter(({ name, state }) => name !== action.node && state === "up");
  if (others.length === 0) return undefined;
  if (isRing(cluster)) return action.does === "stop" ? guessForStopInRing(node) : undefined;
  if (action.does === "stop" && node.agreement === undefined && node.role === undefined) {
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

const GUESS_FOR_ADD: Guess = {
  name: "add",
  question: "A node is added. Which keys move?",
  answers: ["All keys get a new place", "Only the new node's share", "None: it gets only new keys"],
  right: 1,
  because: "The new node takes a few partitions from each of the others. All other partitions stay where they are.",
};

function guessForStopInRing({ name }: NodeSnapshot): Guess {
  return {
    name: "stop",
    question: `${name} stops. What happens to its partitions?`,
    answers: ["They move to other nodes at once", "They are deleted", "Nothing moves"],
    right: 2,
    because: "The node may be back in a moment. Its partitions move only if it leaves, or if an operator removes it.",
  };
}

function guessForStart(node: NodeSnapshot, other: NodeSnapshot): Guess | undefined {
  const deleted = (node.shown ?? []).find(({ key }) => !(other.shown ?? []).some((shown) => shown.key === key));
  if (deleted !== undefined && other.keys === other.shown?.length) {
    const gone = briefKey(deleted.key);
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
  for (const { key, tag, values } of one?.shown ?? []) {
    const here = values[0];
    const there = other?.shown?.find((shown) => shown.key === key)?.values[0];
    // Collections merge, and never keep two values.
    if (tag !== undefined) continue;
    if (here === undefined || there === undefined || here.dot === there.dot || here.text === there.text) continue;
    return {
      name: "join",
      question: `${briefKey(key)} is ${brief(here.text ?? "one value")} at ${one!.name} and ${brief(there.text ?? "another")} at ${other!.name}. What happens when they reconnect?`,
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
