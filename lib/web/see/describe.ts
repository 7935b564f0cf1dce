/** Each step in a sentence, and why it is so in another. For people who see it for the first time. */
import { brief, listed } from "../words.ts";
import { agree, namesIn, writerOf, type SeenCluster, type SeenNode, type Step } from "./story.ts";

export interface Said {
  readonly what: string;
  readonly why: string;
}

export function said(step: Step): Said {
  const { kind, data, after, messages } = step;
  const { from = "", to = "" } = data;
  switch (kind) {
    case "begin":
      if (after.nodes.length === 1) return { what: "One node, by itself.", why: "With two or more of them you see how they agree." };
      return {
        what: agree(after) ? "Equal signs: the nodes hold the same data." : "The signs differ: the nodes hold different data.",
        why: "Each node is a process of its own. They tell each other their signs again and again.",
      };
    case "node":
      return ofNode(step);
    case "wire":
      return ofWire(step);
    case "write":
      return ofWrite(step);
    case "differ":
      return { what: `${from} and ${to} ping each other: their signs differ.`, why: "A ping tells that something differs, not what." };
    case "ask":
      return {
        what: `${from} asks ${to}: I have seen ${data.seen || "nothing"}. What is new?`,
        why: "That is all it says of what it has: how far it has seen each node's writes.",
      };
    case "answer":
      return {
        what: `${from} sends what ${to} has not seen: ${someOf((data.puts ?? []).map((key) => brief(key))) || "no value"}.`,
        why: data.deletes?.length
          ? `And ${someOf(data.deletes.map((key) => brief(key)))} goes: ${from} has seen that write and does not hold it any more, so it was deleted.`
          : messages.length > 1
            ? "Each gets what it lacks. Nothing else moves."
            : "Nothing else moves.",
      };
    case "same":
      return {
        what: "Equal signs again: all that are up hold the same.",
        why: severalIn(after) ?? "Nobody has compared a single key for that, only one hash.",
      };
  }
}

function ofNode({ data: { node = "", is, why }, after }: Step): Said {
  const others = after.nodes.filter(({ name, state }) => name !== node && state === "up");
  const goOn =
    others.length === 0
      ? "Nobody is left to answer."
      : "The others go on, for reads and for writes. There is no leader that could be missing.";
  if (is === "stopped") return { what: `${node} ${why === undefined ? "is stopped" : why}.`, why: goOn };
  if (is === "paused")
    return { what: `${node} is halted: it hears nothing and says nothing.`, why: `To the others that looks like a broken wire. ${goOn}` };
  if (is === "wiped")
    return { what: `${node} has lost its disk.`, why: "It comes back empty and has seen nothing. Will it empty the others?" };
  if (is === "starting") return { what: `${node} starts.`, why: "It still has what it had, and does not know what it has missed." };
  return { what: `${node} is up.`, why: "The next ping tells whether it holds what the others hold." };
}

function ofWire({ data: { between: [one, other] = ["", ""], cut } }: Step): Said {
  if (cut !== true) return { what: `${one} and ${other} are joined again.`, why: "They will ping each other now." };
  return {
    what: `The wire between ${one} and ${other} is cut.`,
    why: "Both run. Neither can know whether the other is dead, or only out of reach.",
  };
}

function ofWrite(step: Step): Said {
  const { data, after } = step;
  const writer = writerOf(data) ?? "";
  const names = namesIn(data);
  const { shown = [], keys = 0 } = after.nodes.find(({ name }) => name === writer) ?? {};
  const valueOf = (name: string) => shown.find(({ key }) => key === name)?.values[0];
  // Of many keys a node shows the first ones: what is not among them may have been written or deleted.
  const fateOf = (name: string): "takes" | "deletes" | "changes" => {
    if (data.deletes !== undefined) return data.deletes.includes(name) ? "deletes" : "takes";
    return valueOf(name) !== undefined ? "takes" : shown.length >= keys ? "deletes" : "changes";
  };
  const nameIt = (name: string): string => {
    const value = valueOf(name);
    return `${brief(name)}${value === undefined || fateOf(name) === "deletes" ? "" : ` = ${brief(value.text ?? "a value")}`}`;
  };
  const deeds = (["takes", "changes", "deletes"] as const).flatMap((fate) => {
    const some = names.filter((name) => fateOf(name) === fate).map(nameIt);
    return some.length === 0 ? [] : [`${fate} ${someOf(some)}`];
  });
  const first = names.map(valueOf).find((value) => value !== undefined);
  const called = first === undefined ? "" : `The write is called ${first.dot}. `;
  return { what: `${writer} ${deeds.length === 0 ? "takes a write" : listed(deeds)}.`, why: called + whomItReaches(step, writer) };
}

function whomItReaches({ after: { nodes, wires }, messages }: Step, writer: string): string {
  const others = nodes.filter(({ name }) => name !== writer);
  const isReached = ({ name, state }: SeenNode): boolean =>
    state === "up" && Object.entries(wires).every(([wire, { cut }]) => !cut || !isBetween(wire, writer, name));
  if (others.length > 0 && !others.some(isReached)) return "Nobody can be reached, and it is taken all the same.";
  // While many write, one message may bring what several steps tell of.
  if (!messages.some(({ kind, arrives }) => kind === "data" && arrives)) return "It is on the disk.";
  const all = others.length === 1 ? others[0]!.name : "the others";
  return `It is on the disk, and goes to ${others.every(isReached) ? all : "those that can be reached"} in the same moment.`;
}

function isBetween(wire: string, one: string, other: string): boolean {
  return wire === `${one}-${other}` || wire === `${other}-${one}`;
}

const NAMED_MAX = 3;

function someOf(names: readonly string[]): string {
  return names.length <= NAMED_MAX ? listed(names) : `${names.slice(0, NAMED_MAX).join(", ")} and more`;
}

function severalIn({ nodes }: SeenCluster): string | undefined {
  const key = nodes.flatMap(({ shown = [] }) => shown).find(({ values }) => values.length > 1);
  if (key === undefined) return undefined;
  return `${brief(key.key)} has ${key.values.length} values, on all of them: their writers did not know of each other. The later one is shown, and nothing is lost until somebody decides.`;
}
