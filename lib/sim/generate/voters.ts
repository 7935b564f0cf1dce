/** Plans a cluster with voters. One seed in four has single failures, and the others any number of faults at once. */
import { FAULT_NAMES, type FaultName, type Plan, type PlannedFailure, type PlannedFault, type VoterLimits } from "../plan.ts";
import { Prng } from "../prng.ts";
import { generateFailuresOf } from "./role-failures.ts";

/** Voters connect to each other directly, cannot leave or be forgotten, and do not run on copies of one folder. */
const EXCLUDED: readonly FaultName[] = [
  "one-side",
  "different-peers",
  "discovered",
  "leave",
  "left",
  "forgotten",
  "restart-twin",
  "forged",
];

export const VOTER_FAULT_NAMES = FAULT_NAMES.filter((name) => !EXCLUDED.includes(name));

const WAYS: readonly PlannedFailure["how"][] = [
  "kill",
  "lose-disk",
  "pause",
  "stall",
  "fill-disk",
  "cut-off",
  "isolate",
  "firewall",
  "stop",
  "hand-over",
];

interface Limits {
  readonly nodes?: number | undefined;
  readonly faults?: readonly FaultName[] | undefined;
}

/** `generateBase`: plans the same cluster with a primary only. */
export function generateVotersPlan(seed: number, limits: Limits, generateBase: (limits: Limits) => Plan): Plan {
  const prng = new Prng(`voters ${seed}`);
  // As in the other modes, wrong addresses happen only on request.
  const faults = limits.faults ?? (seed % 4 === 1 ? [] : VOTER_FAULT_NAMES.filter((name) => name !== "wrong-address"));
  const isFree = faults.length > 0 && limits.nodes === undefined;
  const kind = isFree ? prng.pick(["plain", "plain", "changed", "follower", "replaced", "converted", "changed"] as const) : "plain";
  const count = limits.nodes ?? (kind === "changed" ? 5 : prng.pick([3, 3, 5]));
  const base = generateBase({ ...limits, faults, nodes: kind === "follower" || kind === "replaced" ? count + 1 : count });
  const names = base.nodes.slice(0, count).map(({ name }) => name);
  const { failoverMs } = base.primary!;
  const failures = Array.from({ length: faults.length === 0 ? 1 : 3 }, () => generateFailuresOf(WAYS, prng, base.endMs, failoverMs)).flat();
  const others = base.faults.flatMap((fault) => (fault.kind === "failure" ? [] : refusingAtTimes(fault, prng)));
  // Without one history, a cut push confirms half a transaction.
  const pushEntriesMax = kind === "converted" ? 8_192 : prng.fork("pushes").pick([2, 3, 5, 8, 8_192]);
  const storage = isFree ? storageFaultsOf(prng.fork("storage"), base) : { faults: [], limits: {} };
  const primary = { ...base.primary!, pushEntriesMax, limits: storage.limits, voters: [{ names, fromMs: 0 }] };
  const plan = { ...base, faults: [...others, ...failures, ...storage.faults], primary };
  const varied =
    kind === "plain" || kind === "follower" ? plan : kind === "replaced" ? withReplacement(plan, prng) : withChange(plan, prng, kind);
  return { ...varied, faults: varied.faults.toSorted((a, b) => a.atMs - b.atMs) };
}

function storageFaultsOf(prng: Prng, { endMs, primary }: Plan): { readonly faults: PlannedFailure[]; readonly limits: VoterLimits } {
  const { failoverMs } = primary!;
  const limits = {
    undoRowsMax: prng.chance(0.3) ? prng.between(1, 12) : undefined,
    syncMs: prng.chance(0.12) ? prng.between(failoverMs / 6, failoverMs / 2) : undefined,
    hasFullKeys: prng.chance(0.3),
  };
  return { faults: prng.chance(0.6) ? generateFailuresOf(["break-record"], prng, endMs, failoverMs) : [], limits };
}

function refusingAtTimes(fault: PlannedFault, prng: Prng): PlannedFault {
  return fault.kind === "cut" ? { ...fault, refuses: prng.chance(0.3) } : fault;
}

/** The last machine starts late, under the name of a voter that is only cut off. That one then reaches some of the others again. */
function withReplacement(plan: Plan, prng: Prng): Plan {
  const names = plan.nodes.slice(0, -1).map(({ name }) => name);
  const spare = plan.nodes.at(-1)!;
  const old = prng.pick(names);
  const atMs = prng.between(5_000, plan.endMs / 2);
  const cut = (side: readonly string[], fromMs: number, untilMs: number): PlannedFault => {
    const rest = [...names, spare.name].filter((name) => !side.includes(name));
    const links = side.flatMap((one) => rest.flatMap((other) => [[one, other] as const, [other, one] as const]));
    return { kind: "cut", shape: "split", atMs: fromMs, untilMs, links };
  };
  const backMs = atMs + prng.between(2_000, 8_000);
  const side = [old, ...names.filter((name) => name !== old).slice(0, names.length >> 1)];
  const nodes = [...plan.nodes.slice(0, -1), { ...spare, startMs: atMs, replaces: old }];
  return { ...plan, nodes, faults: [...plan.faults, cut([old], atMs, backMs), cut(side, backMs, Math.min(plan.endMs, backMs + 15_000))] };
}

/** A rolling restart gives the nodes their first list, or a list of another size. */
function withChange(plan: Plan, prng: Prng, kind: "converted" | "changed"): Plan {
  const all = plan.nodes.map(({ name }) => name);
  const [before, after] = kind === "changed" && prng.chance(0.5) ? [all, all.slice(0, 3)] : [all.slice(0, 3), all];
  const fromMs = prng.between(5_000, plan.endMs / 3);
  const stepMs = prng.between(100, 2_500);
  const restarts = all.map((node, at): PlannedFault => ({
    kind: "restart",
    atMs: fromMs + at * stepMs,
    node,
    downMs: prng.skewed(1, 3_000),
    disk: "kept",
  }));
  const voters = [...(kind === "changed" ? [{ names: before, fromMs: 0 }] : []), { names: after, fromMs }];
  return { ...plan, faults: [...plan.faults, ...restarts], primary: { ...plan.primary!, voters } };
}
