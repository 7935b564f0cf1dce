/** How the cluster is, in a sentence or two that are true: who is up, and whether they hold the same. */
import { nameOf, type Cluster, type ClusterNode } from "../status.ts";
import { duration, listed } from "../words.ts";

/** While somebody writes, nodes differ for moments all the time: what is on its way is no difference yet. */
const DIFFERS_MS = 3_000;

const NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve"];

export function verdictOf(cluster: Cluster): string {
  return `${whoIsUp(cluster)} ${whoDiffers(cluster.nodes)}`.trim();
}

function whoIsUp({ nodes, nowMs }: Cluster): string {
  const [up, unheard] = [nodes.filter(isUp), nodes.filter(({ state }) => state === "unknown")];
  const down = nodes.filter(({ state }) => state === "down");
  if (nodes.length === 1) return `${nameOf(nodes[0]!)} is up, and knows no other node.`;
  if (up.length === nodes.length) return up.length === 2 ? "Both nodes are up." : `All ${inWords(up.length)} nodes are up.`;
  const since = down.length === 1 && down[0]!.sinceMs !== undefined ? ` for ${duration(nowMs - down[0]!.sinceMs)}` : "";
  const isDown = `${listed(down.map(nameOf))} ${down.length === 1 ? "has" : "have"} been down${since}`;
  const isUnheard = `${listed(unheard.map(nameOf))} ${unheard.length === 1 ? "has" : "have"} not been heard yet`;
  const away = [...(down.length > 0 ? [isDown] : []), ...(unheard.length > 0 ? [isUnheard] : [])].join(", and ");
  return `${away}. ${up.length === 1 ? `Only ${nameOf(up[0]!)} is` : `The other ${inWords(up.length)} are`} up.`;
}

function whoDiffers(nodes: readonly ClusterNode[]): string {
  const up = nodes.filter(isUp);
  if (up.length < 2) return "";
  const { odd, forMs } = oddOnes(nodes);
  if (odd.length === 0) return up.length === 2 ? "Both hold the same data." : "They hold the same data.";
  const isRepaired = up.some(({ status }) => status?.repairing !== undefined);
  const than = up.length === 2 ? nameOf(up.find((node) => !odd.includes(node))!) : "the others";
  const verb = odd.length === 1 ? "has" : "have";
  return `${listed(odd.map(nameOf))} ${verb} held other data than ${than} for ${duration(forMs)}${isRepaired ? `, and ${odd.length === 1 ? "is" : "are"} being repaired` : ""}.`;
}

/** The nodes that hold something else than most. All are compared with the one that was asked: when all others differ from it and not from each other, it is the odd one. */
export function oddOnes(nodes: readonly ClusterNode[]): { readonly odd: readonly ClusterNode[]; readonly forMs: number } {
  const [asked, ...others] = nodes.filter(isUp);
  const differing = others.filter(({ lagMs = 0 }) => lagMs >= DIFFERS_MS);
  const forMs = Math.max(0, ...differing.map(({ lagMs = 0 }) => lagMs));
  const hashes = new Set(differing.map(({ status }) => status?.hash));
  const isAskedOdd = others.length > 1 && differing.length === others.length && hashes.size === 1;
  return { odd: isAskedOdd ? [asked!] : differing, forMs };
}

export function isUp({ state }: ClusterNode): boolean {
  return state === "up" || state === "slow";
}

function inWords(number: number): string {
  return NUMBERS[number] ?? String(number);
}
