/** Describes each step for beginners: one sentence for what happened, and one for why. */
import { brief, briefKey, fromDifference } from "../format.ts";
import { describeInGroup, groupOf } from "./agreed.ts";
import { describeReply, describeTakeover } from "./describe-primary.ts";
import { describeInRing } from "./describe-ring.ts";
import {
  agree,
  isCutOff,
  isRing,
  linksOf,
  nodeIn,
  textsOf,
  valueText,
  versionAt,
  type ClusterSnapshot,
  type NodeSnapshot,
} from "./cluster.ts";
import type { StepDescription } from "./step.ts";
import { commonEndOf, linksChangedIn, namesIn, writerOf, type Step } from "./story.ts";
import { listed } from "../../client/doctor/wording.ts";

export function describeStep(step: Step): StepDescription {
  const group = groupOf(step.after);
  return { ...describeInFull(step), ...(isRing(step.after) && describeInRing(step)), ...(group && describeInGroup(step, group)) };
}

/** For nodes that all hold everything. */
function describeInFull(step: Step): StepDescription {
  const { kind, data, after } = step;
  const { from = "", to = "" } = data;
  switch (kind) {
    case "begin":
      if (after.nodes.length === 1) return { what: "A single node.", why: "Start two or more to see replication." };
      return {
        what: agree(after) ? "Same picture, same data: the nodes agree." : "The pictures differ: the nodes hold different data.",
        why: "Each node is a real process. Its picture shows its hash, a fingerprint of all its data. Write something, or cut a link.",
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
        why: "It sends no data, only the IDs of the writes that it has seen.",
      };
    case "answer":
      return { what: `${from} sends what ${to} has not seen: ${someOf(namesSentIn(step))}.`, why: describeAnswer(step) };
    case "primary":
      return describeTakeover(step);
    case "same":
      return {
        what: "Same picture again: all running nodes hold the same data.",
        why: describeSiblings(after) ?? "Checking this took one hash comparison, not one per key.",
      };
    default:
      return { what: "", why: "" };
  }
}

function describeNode({ data: { node = "", is, why }, before, after }: Step): StepDescription {
  const others = after.nodes.filter(({ name, state }) => name !== node && state === "up");
  const consequence = others.length === 0 ? "No node is left to serve requests." : describeLoss(nodeIn(before, node));
  if (is === "stopped") return { what: `${node} ${why === undefined ? "is stopped" : why}.`, why: consequence };
  if (is === "paused")
    return { what: `${node} is paused: it neither receives nor sends.`, why: `To the others this looks like a cut link. ${consequence}` };
  if (is === "added") return { what: `${node} is added.`, why: "It starts empty, and will copy the data from the others." };
  if (is === "wiped")
    return { what: `${node} has lost its disk.`, why: "Its data is gone, and so is its record of the writes that it had seen." };
  if (is !== "starting") return { what: `${node} is up.`, why: "A ping will show whether it has the same data as the others." };
  if (nodeIn(before, node)?.hash === "") return { what: `${node} starts empty.`, why: "It has no data and has seen no writes." };
  return { what: `${node} starts.`, why: "It loads what is on its disk, and does not know what it missed." };
}

function describeLoss(lost: NodeSnapshot | undefined): string {
  const role = lost?.role;
  if ((lost?.spareVoters ?? 1) <= 0) return "The others serve only while they are a majority of the voters.";
  if (role === undefined) return "The others still serve reads and writes. There is no leader to lose.";
  return role === "primary" ? "It was the primary, so another node takes over." : "It was not the primary, so the others go on.";
}

function describeAnswer({ data: { from, to, deletes = [] }, before, messages }: Step): string {
  const removed = deletes.filter((key) => versionAt(nodeIn(before, to), key) !== "").map((key) => briefKey(key));
  if (removed.length > 0) return `${to} removes ${someOf(removed)}: ${from} has seen that write but no longer has it, so it was deleted.`;
  if (deletes.length > 0) return `${to} has nothing to remove. It only notes that it has seen those writes.`;
  return messages.length > 1 ? "Each node receives only what it is missing." : "Nothing else is sent.";
}

function namesSentIn({ data: { puts = [], deletes = [] } }: Step): string[] {
  return [...puts.map((key) => briefKey(key)), ...deletes.map((key) => `the deletion of ${briefKey(key)}`)];
}

function describeWire(step: Step): StepDescription {
  const links = linksChangedIn(step);
  const one = commonEndOf(links)!;
  const others = links.flat().filter((name) => name !== one);
  const named = others.length > NAMED_MAX ? `${others.length} nodes` : listed(others);
  if (step.data.cut !== true) {
    const what = others.length === 1 ? `${one} and ${others[0]} are connected again.` : `${one} is connected to ${named} again.`;
    return { what, why: "The next ping will show whether they have the same data." };
  }
  const why = "A node cannot tell whether a silent peer has crashed or is only unreachable.";
  const alone = step.after.nodes.length > 2 ? [one, ...others].find((name) => isCutOff(step.after, name)) : undefined;
  if (alone !== undefined) return { what: `${alone} is cut off from all other nodes.`, why };
  if (others.length > 1) return { what: `The links from ${one} to ${named} are cut.`, why };
  return { what: `The link between ${one} and ${others[0]} is cut.`, why };
}

const VALUE_CHARS = 28;

function describeWrite(step: Step): StepDescription {
  const { data, after } = step;
  const writer = writerOf(data) ?? "";
  const names = namesIn(data);
  const node = nodeIn(after, writer);
  const verbFor = (name: string): "writes" | "deletes" | "changes" => {
    const version = step.isReported === false ? undefined : versionAt(node, name);
    if (version !== undefined) return version === "" ? "deletes" : "writes";
    return data.deletes?.includes(name) === true ? "deletes" : "changes";
  };
  const withValue = (name: string): string => {
    const value = verbFor(name) === "writes" ? node?.shown?.find(({ key }) => key === name)?.values[0] : undefined;
    const text = value && fromDifference(valueText(value), textsOf(step.before, name), VALUE_CHARS);
    return briefKey(name, names) + (text === undefined ? "" : ` = ${brief(text, VALUE_CHARS)}`);
  };
  const headline = (labelOf: (name: string) => string, count: number): string => {
    const phrases = (["writes", "changes", "deletes"] as const).flatMap((verb) => {
      const some = names.slice(0, count).filter((name) => verbFor(name) === verb);
      return some.length === 0 ? [] : [`${verb} ${listed(some.map(labelOf))}`];
    });
    return `${writer} ${listed(phrases) || "accepts a write"}${names.length > count ? ", and more" : ""}.`;
  };
  const choices = [headline(withValue, NAMED_MAX), ...[NAMED_MAX, 2, 1].map((count) => headline((name) => briefKey(name, names), count))];
  const what = choices.find(({ length }) => length <= HEADLINE_CHARS_MAX) ?? choices.at(-1)!;
  return { what, why: describeIds(step, node?.letter) + describeDelivery(step, writer) };
}

/** One line on a projector. A second line would move the stage. */
const HEADLINE_CHARS_MAX = 80;

function describeIds({ counters }: Step, letter = ""): string {
  if (counters === undefined) return "";
  const [first, last] = counters;
  return first === last ? `The write's ID is ${letter}${last}. ` : `Its changes have the IDs ${letter}${first}–${last}. `;
}

function describeDelivery(step: Step, writer: string): string {
  const { before, messages } = step;
  const links = linksOf(before, writer);
  const working = links.filter(({ state }) => state !== "cut" && state !== "idle");
  const node = nodeIn(before, writer);
  if (node?.role === "primary") return describeReply(step, node, working.length);
  if (links.length > 0 && working.length === 0) return "No other node is reachable, but the write is still accepted.";
  // Under load, one message may carry the writes of several steps.
  if (!messages.some(({ kind, arrives }) => kind === "data" && arrives)) return "It is saved.";
  const all = links.length === 1 ? links[0]!.between.find((name) => name !== writer) : "the others";
  return `It is saved, and sent to ${working.length === links.length ? all : "the reachable nodes"} at once.`;
}

const NAMED_MAX = 3;

function someOf(names: readonly string[]): string {
  const some = names.slice(0, names.slice(0, NAMED_MAX).join().length > HEADLINE_CHARS_MAX / 2 ? 1 : NAMED_MAX);
  return some.length === names.length ? listed(names) : `${some.join(", ")} and more`;
}

function describeSiblings({ nodes }: ClusterSnapshot): string | undefined {
  const key = nodes.flatMap(({ state, shown = [] }) => (state === "up" ? shown : [])).find(({ values }) => values.length > 1);
  if (key === undefined) return undefined;
  return `${briefKey(key.key)} has ${key.values.length} values, a conflict: no writer had seen the other values. All are kept until a new write replaces them.`;
}
