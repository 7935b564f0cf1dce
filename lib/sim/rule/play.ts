/**
 * Runs a schedule with a merge rule, and stops at the first step after which a node holds the wrong values.
 *
 * No reference implementation is needed. Each write records which earlier writes its node had seen. A node must hold a value if it has seen
 * that write, and has seen no write or delete of the same key that had itself seen it. This holds for every node after every step,
 * regardless of network faults.
 */
import { nameOf, problemIn, type Dot, type Entry, type Held, type MergeRule } from "./rule.ts";
import type { Step } from "./schedule.ts";

/** A write or delete, with the indexes of the operations that its node had seen. */
interface Operation {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly entry: Entry | undefined;
  /** The number of the step. */
  readonly step: number;
  readonly seen: ReadonlySet<number>;
}

export interface Flaw {
  readonly kind: "lost" | "back" | "twice" | "made up" | "broken";
  readonly node: string;
  /** The number of the last step that was played. */
  readonly step: number;
  readonly entry?: Entry;
  /** The step that wrote the entry. */
  readonly written?: number;
  /** For a resurrected entry: the step that removed it. */
  readonly ended?: { readonly step: number; readonly how: "replaced" | "deleted" };
  /** For a rule that threw or returned invalid data: the error. */
  readonly problem?: string;
}

interface NodeState {
  held: Held;
  seen: Set<number>;
  dot: Dot;
  copy: { readonly held: Held; readonly seen: ReadonlySet<number> } | undefined;
}

export function play(rule: MergeRule, steps: readonly Step[]): Flaw | undefined {
  const operations: Operation[] = [];
  const states = new Map<string, NodeState>();
  const messages = new Map<number, { readonly held: Held; readonly seen: ReadonlySet<number>; readonly to: string }>();
  let names = 0;
  /** A node gets a new name at each start. Otherwise a restored copy could give the same dot to two writes. */
  const begin = (held: Held, seen: ReadonlySet<number>, copy?: NodeState["copy"]): NodeState => {
    return { held, seen: new Set(seen), dot: { by: letterOf(names++), count: 0 }, copy };
  };
  const stateOf = (name: string): NodeState => {
    if (!states.has(name)) states.set(name, begin(rule.NOTHING, new Set()));
    return states.get(name)!;
  };
  const change = (state: NodeState, key: string, value: string | undefined, step: number): void => {
    // Deleting a missing key does nothing.
    if (value === undefined && !expectedLive(operations, state.seen).some((operation) => operation.key === key)) return;
    const dot = (state.dot = { by: state.dot.by, count: state.dot.count + 1 });
    const entry = value === undefined ? undefined : { key, value, dot };
    operations.push({ key, entry, step, seen: new Set(state.seen) });
    state.seen.add(operations.length - 1);
    const held = structuredClone(state.held);
    state.held = entry === undefined ? rule.remove(held, key, dot) : rule.write(held, entry);
  };
  const perform = (step: Step, at: number): string => {
    if (step.kind === "arrive") {
      const message = messages.get(step.message);
      if (message === undefined) return "";
      const state = stateOf(message.to);
      state.held = rule.merge(structuredClone(state.held), structuredClone(message.held));
      for (const operation of message.seen) state.seen.add(operation);
      return message.to;
    }
    const state = stateOf(step.node);
    const { held, seen, copy } = state;
    if (step.kind === "write") change(state, step.key, step.value, at);
    else if (step.kind === "delete") change(state, step.key, undefined, at);
    else if (step.kind === "copy") state.copy = { held, seen: new Set(seen) };
    else if (step.kind === "send") messages.set(step.message, { held: structuredClone(held), seen: new Set(seen), to: step.to });
    else if (step.disk === "empty") states.set(step.node, begin(rule.NOTHING, new Set()));
    else if (step.disk === "old" && copy !== undefined) states.set(step.node, begin(copy.held, copy.seen, copy));
    else states.set(step.node, begin(held, seen, copy));
    return step.node;
  };

  for (const [at, step] of steps.entries()) {
    let node = step.kind === "arrive" ? (messages.get(step.message)?.to ?? "") : step.node;
    try {
      node = perform(step, at);
    } catch (error) {
      return { kind: "broken", node, step: at, problem: error instanceof Error ? `${error.name}: ${error.message}` : String(error) };
    }
    if (node === "") continue;
    const { held, seen } = states.get(node)!;
    const problem = problemIn(held);
    if (problem !== undefined) return { kind: "broken", node, step: at, problem: `its result ${problem}` };
    const flaw = compare(held.entries, operations, seen);
    if (flaw !== undefined) return { ...flaw, node, step: at };
  }
  return undefined;
}

/** The writes that a node must hold, given the operations that it has seen. */
function expectedLive(operations: readonly Operation[], seen: ReadonlySet<number>): Operation[] {
  const known = [...seen].map((number) => [number, operations[number]!] as const);
  return known
    .filter(([number, { key, entry }]) => entry !== undefined && !known.some(([, later]) => later.key === key && later.seen.has(number)))
    .map(([, operation]) => operation);
}

function compare(
  entries: readonly Entry[],
  operations: readonly Operation[],
  seen: ReadonlySet<number>,
): Omit<Flaw, "node" | "step"> | undefined {
  const expected = expectedLive(operations, seen);
  const found = new Set<Operation>();
  for (const entry of entries) {
    const number = operations.findIndex((operation) => operation.entry !== undefined && isSame(operation.entry, entry));
    const operation = operations[number];
    if (operation === undefined || !seen.has(number)) return { kind: "made up", entry };
    if (found.has(operation)) return { kind: "twice", entry, written: operation.step };
    found.add(operation);
    if (expected.includes(operation)) continue;
    const end = [...seen].map((other) => operations[other]!).find((other) => other.key === operation.key && other.seen.has(number))!;
    return {
      kind: "back",
      entry,
      written: operation.step,
      ended: { step: end.step, how: end.entry === undefined ? "deleted" : "replaced" },
    };
  }
  const lost = expected.find((operation) => !found.has(operation));
  return lost === undefined ? undefined : { kind: "lost", entry: lost.entry!, written: lost.step };
}

function isSame(one: Entry, other: Entry): boolean {
  return nameOf(one.dot) === nameOf(other.dot) && one.key === other.key && one.value === other.value;
}

/** a, b, … z, aa, ab, … */
function letterOf(number: number): string {
  const letter = String.fromCharCode("a".charCodeAt(0) + (number % 26));
  return number < 26 ? letter : letterOf(Math.floor(number / 26) - 1) + letter;
}
