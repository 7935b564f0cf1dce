/** The judge of the random check: it allows whatever step 5's rules can produce, and no more where the outcome is certain. */
import test from "ava";
import { Ledger } from "../../../../cmd/commands/lesson/build/random/ledger.ts";
import { planOfDots, type Action } from "../../../../cmd/commands/lesson/build/random/plan.ts";
import { Prng } from "../../../../lib/sim/prng.ts";

/** Each value is written once, so it serves as its own dot. */
interface State {
  readonly keyOf: ReadonlyMap<string, string>;
  readonly context: ReadonlySet<string>;
}

const EMPTY: State = { keyOf: new Map(), context: new Set() };

function merged(a: State, b: State): State {
  const keptOf = (one: State, other: State) => [...one.keyOf].filter(([dot]) => other.keyOf.has(dot) || !other.context.has(dot));
  return { keyOf: new Map([...keptOf(a, b), ...keptOf(b, a)]), context: new Set([...a.context, ...b.context]) };
}

function valuesOf({ keyOf }: State, key: string): string[] {
  return [...keyOf].flatMap(([dot, its]) => (its === key ? dot : [])).sort();
}

/** Plays a plan on the rules of the page. Any message that was sent over an open link may arrive at any time, and often. */
function firstRefusal(prng: Prng): string | undefined {
  const [ledger, states, cuts, keys] = [new Ledger(), [EMPTY, EMPTY, EMPTY], new Set<string>(), new Set<string>()];
  const sent: { readonly to: number; readonly state: State }[] = [];
  const isOpen = (from: number, to: number): boolean => !cuts.has(`${from}${to}`);
  const send = (from: number, state: State): void => {
    for (const to of [0, 1, 2]) if (isOpen(from, to) && to !== from) sent.push({ to, state });
  };
  const plan: Action[] = [...planOfDots(prng), { kind: "settle" }];
  for (const action of plan) {
    if (action.kind === "write" || action.kind === "delete") {
      const { node, key } = action;
      const [old, added] = [valuesOf(states[node]!, key), action.kind === "write" ? [action.value] : []];
      const change = { keyOf: new Map(added.map((dot) => [dot, key])), context: new Set([...old, ...added]) };
      ledger.change(node, key, added[0], old[0]);
      keys.add(key);
      states[node] = merged(states[node]!, change);
      send(node, change);
    }
    if (action.kind === "cut") for (const peer of action.peers) cuts.add(`${action.node}${peer}`).add(`${peer}${action.node}`);
    if (action.kind === "heal" || action.kind === "settle") cuts.clear();
    if (action.kind === "restart") {
      states[action.node] = EMPTY;
      ledger.restart(action.node);
    }
    ledger.flow(isOpen);
    while (prng.chance(0.6)) {
      const from = prng.below(3);
      if (prng.chance(0.3)) send(from, states[from]!);
      const message = sent[sent.length - 1 - prng.skewed(0, sent.length)];
      if (message !== undefined) states[message.to] = merged(states[message.to]!, message.state);
    }
    if (action.kind !== "settle") continue;
    states.fill(states.reduce(merged));
    sent.length = 0;
    for (const key of keys) {
      const values = valuesOf(states[0]!, key);
      // A node may show any sibling.
      if (!(values.length === 0 ? [undefined] : values).every((value) => ledger.allowed(key).includes(value))) return key;
      ledger.settle(key, values[0]);
    }
  }
  return undefined;
}

test("the ledger allows every outcome of the rules", (t) => {
  const refused = Array.from({ length: 2_000 }, (_, seed) => seed).filter((seed) => firstRefusal(new Prng(String(seed))) !== undefined);
  t.deepEqual(refused, []);
});

test("a value must go if a node has replaced it, and stay if none can have", (t) => {
  const ledger = new Ledger();
  ledger.change(0, "k", "old", undefined);
  ledger.flow(() => true);
  ledger.change(1, "k", "new", "old");
  t.deepEqual(ledger.allowed("k"), ["new"]);
  ledger.flow((from, to) => from !== 2 && to !== 2);
  ledger.change(2, "k", undefined, undefined);
  t.deepEqual(ledger.allowed("k"), ["new"], "the deletion has not seen it");
  ledger.restart(1);
  t.deepEqual(ledger.allowed("k"), ["old", "new", undefined], "the write may be lost with its node");
  ledger.settle("k", "new");
  ledger.change(2, "k", undefined, "new");
  t.deepEqual(ledger.allowed("k"), [undefined]);
});
