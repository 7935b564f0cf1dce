/** The random stories of steps 3 and 5. Any part of a plan is a plan too, which shrinking relies on. */
import type { Prng } from "../../../../../lib/sim/prng.ts";

/** Nodes are 0 to 2. Each value is written once, so a read names its write. */
export type Action =
  | { readonly kind: "write"; readonly node: number; readonly key: string; readonly value: string }
  | { readonly kind: "delete"; readonly node: number; readonly key: string }
  | { readonly kind: "cut"; readonly node: number; readonly peers: readonly number[] }
  | { readonly kind: "delay" | "restart"; readonly node: number }
  /** `pause` lets a round of pings pass. `settle` heals all links, and then judges every key on every node. */
  | { readonly kind: "repeat" | "heal" | "pause" | "settle" };

const KEYS = ["red", "green", "blue", "black"];

/** Step 3 keeps new keys through any fault. An overwrite is safe only while there is none. */
export function planOfPairs(prng: Prng): Action[] {
  const write = (at: number): Action => ({ kind: "write", node: prng.below(3), key: `key-${at}`, value: `v${at}` });
  const actions = Array.from({ length: 16 }, (_, at) => (prng.chance(0.6) ? write(at) : faultOf(prng)));
  const victim = prng.below(3);
  const before = actions.splice(0, prng.between(4, 10)).filter((action) => action.kind !== "write" || action.node !== victim);
  const again = [...before, ...actions].filter(({ kind }) => kind === "write").slice(0, 1);
  const overwrites = again.map((action) => ({ ...action, node: prng.below(3), value: "new" }));
  return [...before, { kind: "restart", node: victim }, ...actions, ...overwrites];
}

export function planOfDots(prng: Prng): Action[] {
  let writes = 0;
  const change = (): Action => {
    const node = prng.below(3);
    const key = prng.pick(KEYS);
    return prng.chance(0.3) ? { kind: "delete", node, key } : { kind: "write", node, key, value: `v${++writes}` };
  };
  const some = (length: number): Action[] => Array.from({ length }, () => (prng.chance(0.75) ? change() : faultOf(prng)));
  const restart: Action = { kind: "restart", node: prng.below(3) };
  const first = [...some(12), { kind: "pause" } as const, ...some(8)];
  const second = [...some(10), restart, ...some(8)];
  return prng.chance(0.5) ? [...first, { kind: "settle" }, ...second] : [...second, { kind: "settle" }, ...first];
}

function faultOf(prng: Prng): Action {
  const node = prng.below(3);
  return prng.pick<Action>([
    { kind: "cut", node, peers: [(node + 1) % 3, (node + 2) % 3] },
    { kind: "cut", node, peers: [(node + 1) % 3] },
    { kind: "delay", node },
    { kind: "repeat" },
    { kind: "heal" },
  ]);
}
