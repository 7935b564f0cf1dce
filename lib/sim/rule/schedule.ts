/**
 * Generates a list of steps from a seed. A faulty network in virtual time decides whether and when each message arrives. The list itself
 * has no times, so steps can be removed and the rest printed as a story.
 */
import { Events } from "../events.ts";
import { Prng } from "../prng.ts";

/** What happens to the disk of a node that crashes. `old`: an earlier copy is restored. */
export type Disk = "kept" | "empty" | "old";

export type Step =
  | { readonly kind: "write"; readonly node: string; readonly key: string; readonly value: string }
  | { readonly kind: "delete"; readonly node: string; readonly key: string }
  /** Sends the node's whole current state. */
  | { readonly kind: "send"; readonly node: string; readonly to: string; readonly message: number }
  /** A message may arrive more than once. */
  | { readonly kind: "arrive"; readonly message: number }
  | { readonly kind: "copy"; readonly node: string }
  | { readonly kind: "crash"; readonly node: string; readonly disk: Disk };

const NODES = ["node1", "node2", "node3", "node4"];
const KEYS = ["door", "roof", "wall"];
const COLOURS = [
  ...["red", "blue", "green", "white", "black", "yellow", "brown", "pink", "grey", "orange", "purple", "gold"],
  ...["silver", "olive", "teal", "navy", "lime", "beige", "coral", "ivory"],
];

const END_MS = 60_000;
const GOSSIP_EVERY_MS = 4_000;

interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

interface Crash extends Span {
  readonly node: string;
  readonly disk: Disk;
}

/** The faults of one seed: crashes, partitions, and the shares of messages that are lost, delayed or duplicated. */
interface Faults {
  readonly crashes: readonly Crash[];
  readonly cuts: readonly (Span & { readonly between: readonly string[] })[];
  readonly lost: number;
  readonly late: number;
  readonly doubled: number;
}

export function generateSchedule(seed: number): Step[] {
  const prng = new Prng(`rule ${seed}`);
  const names = NODES.slice(0, prng.pick([2, 2, 3, 3, 4]));
  const faults = generateFaults(prng.fork("faults"), names);
  const events = new Events();
  const steps: Step[] = [];
  const isUp = (name: string): boolean => !faults.crashes.some((crash) => crash.node === name && isWithin(crash, events.nowMs));
  const network = prng.fork("network");
  let messages = 0;

  const send = (node: string, to: string): void => {
    const isCut = faults.cuts.some((cut) => isWithin(cut, events.nowMs) && cut.between.includes(node) && cut.between.includes(to));
    if (!isUp(node) || isCut || network.chance(faults.lost)) return;
    const message = ++messages;
    steps.push({ kind: "send", node, to, message });
    for (let copies = network.chance(faults.doubled) ? 2 : 1; copies > 0; copies--) {
      const delayMs = network.chance(faults.late) ? network.between(500, 20_000) : network.between(1, 50);
      events.after(delayMs, () => isUp(to) && steps.push({ kind: "arrive", message }));
    }
  };
  const broadcast = (node: string): void => names.filter((to) => to !== node).forEach((to) => send(node, to));

  for (const change of generateChanges(prng.fork("changes"), names)) {
    events.at(change.atMs, () => {
      if (!isUp(change.step.node)) return;
      steps.push(change.step);
      broadcast(change.step.node);
    });
  }
  for (const { node, disk, fromMs, untilMs } of faults.crashes) {
    if (disk === "old") events.at(Math.floor(fromMs / 2), () => isUp(node) && steps.push({ kind: "copy", node }));
    events.at(untilMs, () => steps.push({ kind: "crash", node, disk }));
  }
  for (let atMs = GOSSIP_EVERY_MS; atMs < END_MS; atMs += GOSSIP_EVERY_MS) {
    events.at(atMs, () => names.forEach((node) => send(node, network.pick(names.filter((name) => name !== node)))));
  }
  while (events.next(2 * END_MS));
  return steps;
}

function generateFaults(prng: Prng, names: readonly string[]): Faults {
  const some = (share: number): number => (prng.chance(0.5) ? share : 0);
  const spans = (most: number): Span[] =>
    Array.from({ length: prng.between(0, most) }, () => {
      const fromMs = prng.below(END_MS - 10_000);
      return { fromMs, untilMs: fromMs + prng.between(1_000, 20_000) };
    });
  const cuts = spans(3).map((span) => ({ ...span, between: [prng.pick(names), prng.pick(names)] }));
  const crashes = spans(2).map((span) => ({ ...span, node: prng.pick(names), disk: prng.pick(["kept", "kept", "empty", "old"] as const) }));
  return { cuts, crashes, lost: some(0.3), late: some(0.4), doubled: some(0.3) };
}

function generateChanges(prng: Prng, names: readonly string[]) {
  const keys = KEYS.slice(0, prng.between(1, KEYS.length));
  return COLOURS.slice(0, prng.between(3, COLOURS.length)).map((value) => {
    const place = { node: prng.pick(names), key: prng.pick(keys) };
    const step = prng.chance(0.3) ? ({ kind: "delete", ...place } as const) : ({ kind: "write", ...place, value } as const);
    return { atMs: prng.below(END_MS), step };
  });
}

function isWithin({ fromMs, untilMs }: Span, atMs: number): boolean {
  return atMs >= fromMs && atMs < untilMs;
}
