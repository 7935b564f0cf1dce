/** Describes each step for beginners: one sentence for what happened, and one for why. */
import { brief, listed } from "../format.ts";
import { agree, namesIn, writerOf, type ClusterSnapshot, type NodeSnapshot, type Step } from "./story.ts";

export interface StepDescription {
  readonly what: string;
  readonly why: string;
}

export function describeStep(step: Step): StepDescription {
  const { kind, data, after, messages } = step;
  const { from = "", to = "" } = data;
  switch (kind) {
    case "begin":
      if (after.nodes.length === 1) return { what: "A single node.", why: "Start two or more to see replication." };
      return {
        what: agree(after) ? "Equal hashes: the nodes hold the same data." : "The hashes differ: the nodes hold different data.",
        why: "Each node is a separate process. They regularly exchange a hash of their data.",
      };
    case "node":
      return describeNode(step);
    case "wire":
      return describeWire(step);
    case "write":
      return describeWrite(step);
    case "differ":
      return {
        what: `${from} and ${to} ping each other: their hashes differ.`,
        why: "A ping shows that the data differs, but not which keys.",
      };
    case "ask":
      return {
        what: `${from} asks ${to}: I have seen ${data.seen || "nothing"}. What is new?`,
        why: "It sends only its version vector: which of each node's writes it has seen.",
      };
    case "answer":
      return {
        what: `${from} sends what ${to} has not seen: ${someOf((data.puts ?? []).map((key) => brief(key))) || "no value"}.`,
        why: data.deletes?.length
          ? `${to} removes ${someOf(data.deletes.map((key) => brief(key)))}: ${from} has seen that write but no longer has it, so it was deleted.`
          : messages.length > 1
            ? "Each node receives only what it is missing."
            : "Nothing else is sent.",
      };
    case "same":
      return {
        what: "Equal hashes again: all running nodes hold the same data.",
        why: describeSiblings(after) ?? "Checking this took one hash comparison, not one per key.",
      };
  }
}

function describeNode({ data: { node = "", is, why }, after }: Step): StepDescription {
  const others = after.nodes.filter(({ name, state }) => name !== node && state === "up");
  const consequence =
    others.length === 0 ? "No node is left to serve requests." : "The others still serve reads and writes. There is no leader to lose.";
  if (is === "stopped") return { what: `${node} ${why === undefined ? "is stopped" : why}.`, why: consequence };
  if (is === "paused")
    return { what: `${node} is paused: it neither receives nor sends.`, why: `To the others this looks like a cut link. ${consequence}` };
  if (is === "wiped")
    return { what: `${node} has lost its disk.`, why: "It restarts empty and has seen no writes. Will the others lose their data too?" };
  if (is === "starting") return { what: `${node} starts.`, why: "It still has its data, but does not know what it missed." };
  return { what: `${node} is up.`, why: "The next ping will show whether it is in sync." };
}

function describeWire({ data: { between: [one, other] = ["", ""], cut } }: Step): StepDescription {
  if (cut !== true) return { what: `${one} and ${other} are connected again.`, why: "They will ping each other now." };
  return {
    what: `The link between ${one} and ${other} is cut.`,
    why: "Both are running. Neither can tell whether the other has crashed or is only unreachable.",
  };
}

function describeWrite(step: Step): StepDescription {
  const { data, after } = step;
  const writer = writerOf(data) ?? "";
  const names = namesIn(data);
  const { shown = [], keys = 0 } = after.nodes.find(({ name }) => name === writer) ?? {};
  const valueOf = (name: string) => shown.find(({ key }) => key === name)?.values[0];
  // A large store reports only its first keys, so a key that is not listed may have been written or deleted.
  const verbFor = (name: string): "writes" | "deletes" | "changes" => {
    if (data.deletes !== undefined) return data.deletes.includes(name) ? "deletes" : "writes";
    return valueOf(name) !== undefined ? "writes" : shown.length >= keys ? "deletes" : "changes";
  };
  const labelOf = (name: string): string => {
    const value = valueOf(name);
    return `${brief(name)}${value === undefined || verbFor(name) === "deletes" ? "" : ` = ${brief(value.text ?? "a value")}`}`;
  };
  const phrases = (["writes", "changes", "deletes"] as const).flatMap((verb) => {
    const some = names.filter((name) => verbFor(name) === verb).map(labelOf);
    return some.length === 0 ? [] : [`${verb} ${someOf(some)}`];
  });
  const first = names.map(valueOf).find((value) => value !== undefined);
  const idText = first === undefined ? "" : `The write's ID is ${first.dot}. `;
  return { what: `${writer} ${phrases.length === 0 ? "accepts a write" : listed(phrases)}.`, why: idText + describeDelivery(step, writer) };
}

function describeDelivery({ after: { nodes, wires }, messages }: Step, writer: string): string {
  const others = nodes.filter(({ name }) => name !== writer);
  const isReached = ({ name, state }: NodeSnapshot): boolean =>
    state === "up" && Object.entries(wires).every(([wire, { cut }]) => !cut || !isBetween(wire, writer, name));
  if (others.length > 0 && !others.some(isReached)) return "No peer is reachable, but the write is still accepted.";
  // Under load, one message may carry the writes of several steps.
  if (!messages.some(({ kind, arrives }) => kind === "data" && arrives)) return "It is saved to disk.";
  const all = others.length === 1 ? others[0]!.name : "the others";
  return `It is saved to disk and sent to ${others.every(isReached) ? all : "the reachable nodes"} at once.`;
}

function isBetween(wire: string, one: string, other: string): boolean {
  return wire === `${one}-${other}` || wire === `${other}-${one}`;
}

const NAMED_MAX = 3;

function someOf(names: readonly string[]): string {
  return names.length <= NAMED_MAX ? listed(names) : `${names.slice(0, NAMED_MAX).join(", ")} and more`;
}

function describeSiblings({ nodes }: ClusterSnapshot): string | undefined {
  const key = nodes.flatMap(({ shown = [] }) => shown).find(({ values }) => values.length > 1);
  if (key === undefined) return undefined;
  return `${brief(key.key)} has ${key.values.length} values on every node, because they were written concurrently. Reads return the later one, but all are kept until a client replaces them.`;
}
