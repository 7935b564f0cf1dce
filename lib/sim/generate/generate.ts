/**
 * Generates the plan for a seed. Each seed enables a random subset of the faults and client behaviours (swarm testing, Groce et al., 2012).
 * With everything enabled at once, faults mask each other; a run with only restarts finds different bugs than a run with only lost
 * deletions.
 */
import { FAILOVER_MS } from "../../core/interface/primary.ts";
import type { FaultName, Plan, PlannedFault, PlannedNode, PlannedOperation, PlannedPart, Settings } from "../plan.ts";
import { FAULT_NAMES } from "../plan.ts";
import { generateMerging } from "./merging.ts";
import { generateSessions, isSessions } from "./sessions.ts";
import { generateFaults } from "./faults.ts";
import { generateLeaves, hasLeaves } from "./leaves.ts";
import { hasLongAbsence, LOSSLESS_FAULTS, LOSSLESS_RING_FAULTS, withLongAbsence } from "./long-absence.ts";
import { hasPowerCuts, powerCutsSizeOf, withPowerCuts } from "./power-cuts.ts";
import { generateFailures } from "./role-failures.ts";
import { hasReboots, rebootsSizeOf, withReboots } from "./reboots.ts";
import { hasManyRestarts, RESTART_FAULTS, stopsInOrder, withManyRestarts } from "./restarts.ts";
import { chooseRingFaults, duringMoves, generateChanges, generateRing } from "./ring.ts";
import { hasShops, shopsSizeOf, withShops } from "./shops.ts";
import { asStar, isStar, STAR_FAULTS, starSizeOf } from "./star.ts";
import { isUsedSeed, withUsedStore } from "./used-store.ts";
import { generateVotersPlan } from "./voters.ts";
import { withPlannedZones } from "./zones.ts";
import { Prng } from "../prng.ts";

export interface PlanLimits {
  /** A fixed number of nodes instead of one chosen by the seed. */
  readonly nodes?: number | undefined;
  /** A fixed number of client operations. */
  readonly operations?: number | undefined;
  /** Restricts the faults to these. Each seed still chooses a non-empty subset. */
  readonly faults?: readonly FaultName[] | undefined;
  /** The nodes run with `--copies`. With "zones" they also have `--zone`, and whole zones fail. */
  readonly ring?: boolean | "zones" | undefined;
  /** The nodes run with `--primary`, or with `--voters`. */
  readonly primary?: boolean | "voters" | undefined;
  /** Readers follow the feed: in every seed, or in those that choose them. */
  readonly readers?: true | "some" | undefined;
}

/** Readers switch the feed on, which changes repairs. So a third of the seeds has none, and neither have the low ones that the lessons show. */
const READERS_FROM_SEED = 1_000_000_000;

export function generatePlan(seed: number, limits: PlanLimits = {}): Plan {
  const plan = generateWithoutReaders(seed, limits);
  const prng = new Prng(`readers ${seed}`);
  const isChosen = prng.chance(2 / 3) && seed >= READERS_FROM_SEED;
  if (limits.readers === undefined || (limits.readers === "some" && !isChosen)) return plan;
  return { ...plan, hasReaders: true, settings: { ...plan.settings, storedDeletionsMax: prng.pick([8, 10_000, 10_000]) } };
}

function generateWithoutReaders(seed: number, limits: PlanLimits): Plan {
  const plan = generatePlanOfKind(seed, limits);
  return stopsInOrder(seed) ? { ...plan, stopsInOrder: true } : plan;
}

function generatePlanOfKind(seed: number, limits: PlanLimits): Plan {
  // Seven is prime to the periods of the other special seeds, so each kind sometimes keeps its idle end.
  const endsEarly = seed >= 100 && seed % 7 !== 0;
  const mayBeStar = limits.faults === undefined && limits.nodes === undefined && !limits.ring && !limits.primary;
  if (hasShops(seed) && mayBeStar)
    return withShops({ ...generateYoungPlan(seed, { ...limits, faults: ["loss", "duplicate"], nodes: shopsSizeOf(seed) }), endsEarly });
  if (hasManyRestarts(seed) && limits.faults === undefined && !limits.ring && !limits.primary)
    return withManyRestarts({ ...generateYoungPlan(seed, { ...limits, faults: RESTART_FAULTS }), endsEarly });
  if (hasReboots(seed) && mayBeStar)
    return withReboots({ ...generateYoungPlan(seed, { ...limits, faults: [], nodes: rebootsSizeOf(seed) }), endsEarly });
  if (hasPowerCuts(seed) && limits.faults === undefined) {
    const nodes = limits.nodes ?? powerCutsSizeOf(seed, limits);
    return withPowerCuts({ ...generateYoungPlan(seed, { ...limits, faults: [], nodes }), endsEarly });
  }
  if (isStar(seed) && mayBeStar) {
    const faults = hasLongAbsence(seed) ? LOSSLESS_FAULTS : STAR_FAULTS;
    const star = asStar({ ...generateYoungPlan(seed, { ...limits, faults, nodes: starSizeOf(seed) }), endsEarly });
    return hasLongAbsence(seed) ? withLongAbsence(star) : star;
  }
  if (hasLongAbsence(seed) && limits.faults === undefined) {
    const faults = limits.ring === true || limits.ring === "zones" ? LOSSLESS_RING_FAULTS : LOSSLESS_FAULTS;
    return withLongAbsence({ ...generateYoungPlan(seed, { ...limits, faults }), endsEarly });
  }
  const plan = { ...generateYoungPlan(seed, limits), endsEarly };
  return isUsedSeed(seed) && limits.operations === undefined ? withUsedStore(plan) : plan;
}

export function generateYoungPlan(seed: number, limits: PlanLimits): Plan {
  if (limits.ring === "zones") return withPlannedZones(generateRingPlan(seed, limits));
  if (limits.ring === true) return generateRingPlan(seed, limits);
  if (limits.primary === true) return generatePrimaryPlan(seed, limits);
  if (limits.primary === "voters") return generateVotersPlan(seed, limits, (own) => generatePrimaryPlan(seed, own));
  const prng = new Prng(`plan ${seed}`);
  const chosen = chooseFaults(prng.fork("faults chosen"), limits.faults);
  if (limits.faults === undefined && hasLeaves(seed)) chosen.add("leave");
  // The node that leaves for good may be the only link between the others.
  if (chosen.has("leave")) chosen.delete("different-peers");
  // With one-way links, a node that forgets its only reachable peer could never reconnect.
  if (chosen.has("one-side")) for (const name of ["forgotten", "left", "moved"] as const) chosen.delete(name);
  // The same applies to a node that no peer lists, once it has lost its member list.
  if (chosen.has("different-peers")) for (const name of ["left", "moved"] as const) chosen.delete(name);
  const differ = chosen.has("different-peers") && !chosen.has("one-side");
  const nodes = generateNodes(prng.fork("nodes"), limits.nodes, differ).map(addStart(prng, chosen)).map(addSpellings(prng, chosen));
  const names = nodes.map(({ name }) => name);
  const endMs = prng.between(25_000, 90_000);
  const { settings, operations } = generateClients(prng, hasExpiry(seed, chosen), names, endMs, limits);
  const faults = generateFaults(chosen, { prng: prng.fork("faults"), names, endMs, diskMs: settings.diskMs, operations });
  const leaves = chosen.has("leave") ? generateLeaves(prng.fork("leaves"), { names, endMs, operations, faults }) : [];
  return { seed, nodes, settings, operations, faults: [...faults, ...leaves].sort((a, b) => a.atMs - b.atMs), endMs };
}

/** Odd seeds test the promise for single failures. Even seeds add failures to the faults of an ordinary plan. */
function generatePrimaryPlan(seed: number, limits: PlanLimits): Plan {
  const hasSingleFailures = limits.faults === undefined ? seed % 2 === 1 : limits.faults.length === 0;
  const plan = generateYoungPlan(seed, { ...limits, primary: false, faults: hasSingleFailures ? [] : limits.faults });
  const failures = generateFailures(new Prng(`primary ${seed}`), plan.endMs, FAILOVER_MS, hasSingleFailures);
  const faults = [...plan.faults, ...failures].sort((a, b) => a.atMs - b.atMs);
  // The busy clients delete hundreds of values, which would take minutes to repair in tiny pages or steps.
  const settings = { ...plan.settings, answerBytesMax: Math.max(1_000, plan.settings.answerBytesMax), answerStepMax: 32 };
  return { ...plan, settings, faults, primary: { failoverMs: FAILOVER_MS, hasSingleFailures } };
}

function generateRingPlan(seed: number, limits: PlanLimits): Plan {
  const prng = new Prng(`ring ${seed}`);
  const chosen = chooseRingFaults(prng.fork("faults chosen"), limits.faults);
  const endMs = prng.between(25_000, 70_000);
  const { ring, nodes } = generateRing(prng.fork("ring"), limits.nodes, endMs);
  const names = nodes.map(({ name }) => name);
  const { settings, operations } = generateClients(prng, hasExpiry(seed, chosen), names, endMs, limits);
  const changes = generateChanges(prng.fork("changes"), chosen, { names, endMs, operations });
  const moments = [...operations, ...duringMoves(prng.fork("moments"), nodes, changes)];
  const faults = generateFaults(chosen, { prng: prng.fork("faults"), names, endMs, diskMs: settings.diskMs, operations: moments });
  // No member calls a node that has left. If it also loses its member list, and lists no peer that stays, it is rightly a cluster of its own.
  const gone = changes.flatMap((change) =>
    change.kind === "retire" || (change.kind === "leave" && change.returnsAfterMs === undefined) ? change.node : [],
  );
  const stranded = nodes.filter(({ name, peers }) => peers.every((peer) => peer === name || gone.includes(peer)));
  const cannotReturn = (fault: PlannedFault) => fault.kind === "left" && stranded.some(({ name }) => name === fault.node);
  const all = [...faults.filter((fault) => !cannotReturn(fault)), ...changes].sort((a, b) => a.atMs - b.atMs);
  return { seed, nodes: nodes.map(addSpellings(prng, chosen)), settings, ring, operations, faults: all, endMs };
}

function generateClients(
  prng: Prng,
  withExpiry: boolean,
  names: readonly string[],
  endMs: number,
  limits: PlanLimits,
): Pick<Plan, "settings" | "operations"> {
  const workload = chooseWorkload(prng.fork("workload"));
  const settings = generateSettings(prng.fork("settings"), workload);
  const all = generateOperations(prng.fork("operations"), workload, names, endMs, limits.operations);
  // With tiny repair pages, this many keys would take too long to converge.
  const planned = settings.answerBytesMax < 1_000 ? all.filter((operation) => !isSessions(operation)) : all;
  return { settings, operations: withExpiry ? planned : planned.map(withoutExpiry) };
}

/** Each of these faults is chosen by its own random stream, so that adding one does not change the plans of existing seeds. */
const CHOSEN_SEPARATELY: ReadonlySet<FaultName> = new Set([
  "one-side",
  "restart-twin",
  "late-start",
  "spelled-peers",
  "restart-clock",
  "discovered",
  "forgotten",
  "left",
  "moved",
]);

function chooseFaults(prng: Prng, only: readonly FaultName[] | undefined): Set<FaultName> {
  const allowed = only ?? FAULT_NAMES.filter((name) => !CHOSEN_SEPARATELY.has(name) && name !== "leave" && name !== "wrong-address");
  const share = prng.pick([0.1, 0.25, 0.25, 0.4]);
  const chosen = new Set(allowed.filter(() => prng.chance(share)));
  if (allowed.length > 0) chosen.add(prng.pick(allowed));
  for (const name of only === undefined ? CHOSEN_SEPARATELY : []) {
    // A node never meets a peer that it does not list and that cannot connect to it.
    if (prng.fork(name).chance(0.1) && !(name === "one-side" && chosen.has("different-peers"))) chosen.add(name);
  }
  return chosen;
}

/** Nodes start at random times, as when an operator starts them by hand. */
function addStart(prng: Prng, chosen: ReadonlySet<FaultName>): (node: PlannedNode) => PlannedNode {
  const random = prng.fork("late-start");
  return (node) => (chosen.has("late-start") ? { ...node, startMs: random.between(0, 9_000) } : node);
}

/** Lists each peer under one or more alias addresses, except in plans with one-way links. */
function addSpellings(prng: Prng, chosen: ReadonlySet<FaultName>): (node: PlannedNode) => PlannedNode {
  const random = prng.fork("spelled-peers");
  const isSpelled = chosen.has("spelled-peers") && !chosen.has("one-side");
  const spell = (name: string): string[] => random.pick([[name], [`${name}~b`], [name, `${name}~b`], [`${name}~b`, `${name}~c`]]);
  return (node) => (isSpelled ? { ...node, peers: node.peers.flatMap(spell) } : node);
}

function generateNodes(prng: Prng, fixed: number | undefined, differ: boolean): PlannedNode[] {
  const count = fixed ?? prng.pick([2, 2, 2, 3, 3, 3, 4]);
  const names = Array.from({ length: count }, (_, i) => `n${i + 1}`);
  return names.map((name, i) => {
    if (!differ || count === 1) return { name, peers: names, startMs: 0 };
    // A chain of peer lists keeps the cluster connected; all other links are random.
    const next = names[(i + 1) % count]!;
    const peers = names.filter((other) => other !== name && (other === next ? i < count - 1 || count === 2 : prng.chance(0.3)));
    return { name, peers, startMs: 0 };
  });
}

function generateSettings(prng: Prng, { bulk, breaker }: Workload): Settings {
  return {
    recentDeletionsMax: breaker ? 0 : prng.pick([0, 2, 2, 10_000]),
    answerBytesMax: bulk ? 2_000 : prng.pick([1, 200, 200, 1_000, 256 * 1024]),
    // At two rows per batch, a response with hundreds of rows would take too long.
    answerStepMax: bulk ? 32 : 2,
    pushKeysMax: prng.pick([2, 10_000, 10_000]),
    dropsAllowed: breaker ? 1 : 10_000,
    dropShareMax: breaker ? 0.1 : 0.5,
    // Simulated stores are small, so half of the plans inflate the entry size to make a sketch worthwhile.
    entryBytes: prng.pick([64, 1_000_000]),
    linkMs: prng.pick([5, 50, 400]),
    diskMs: prng.pick([2, 20, 200]),
    gatherMs: prng.pick([-1, -1, 0, 20]),
    // With few cells the small contexts of these stores are larger than a sketch, and differences of a few dots do not decode.
    firstCells: prng.pick([96, 96, 24, 4]),
  };
}

/** The client behaviour of one seed, mostly as shares of all operations. */
interface Workload {
  readonly keys: readonly string[];
  readonly hotKeys: number;
  readonly hot: number;
  readonly deletes: number;
  readonly tokens: number;
  readonly rewrites: number;
  readonly expiring: number;
  readonly batches: number;
  readonly copies: number;
  /** One operation that writes hundreds of keys: more than a page of the index holds. */
  readonly bulk: boolean;
  /** Many deletions, no list of recent deletions, and a low limit on what one repair may remove. */
  readonly breaker: boolean;
}

function chooseWorkload(prng: Prng): Workload {
  const some = (share: number, ...values: number[]): number => (prng.chance(share) ? prng.pick(values) : 0);
  const keyCount = prng.pick([1, 4, 12, 40]);
  const breaker = prng.chance(0.12);
  return {
    keys: Array.from({ length: keyCount }, (_, i) => (i % 7 === 6 ? `ключ/${i}` : `k${i}`)),
    hotKeys: Math.min(keyCount, prng.between(1, 3)),
    hot: prng.pick([0, 0.5, 0.9]),
    deletes: breaker ? 0.5 : some(0.7, 0.15, 0.4),
    tokens: some(0.6, 0.3, 0.7),
    rewrites: some(0.3, 0.3),
    expiring: some(0.4, 0.1, 0.5),
    batches: some(0.4, 0.2),
    copies: some(0.4, 0.3),
    bulk: prng.chance(0.01),
    breaker,
  };
}

function generateOperations(
  prng: Prng,
  workload: Workload,
  names: readonly string[],
  endMs: number,
  fixed: number | undefined,
): PlannedOperation[] {
  const count = fixed ?? prng.between(30, 110);
  const operations: PlannedOperation[] = [];
  let atMs = 0;
  for (let id = 1; id <= count; id++) {
    const draw = prng.below(10);
    // Cluster operations in time, so that many writes are concurrent.
    if (draw >= 5) atMs = prng.between(0, endMs - 1_000);
    else if (draw >= 3) atMs = Math.min(endMs - 1, atMs + prng.between(1, 60));
    const partCount = workload.bulk && id === 1 ? 400 : prng.chance(workload.batches) ? prng.between(2, 5) : 1;
    const parts = Array.from({ length: partCount }, (_, i) => generatePart(prng, workload, names, partCount > 5 ? `bulk${i}` : undefined));
    operations.push({ id, atMs, node: prng.pick(names), parts, copies: names.length > 1 && prng.chance(workload.copies) ? 2 : 1 });
  }
  const extra = fixed === undefined ? generateExtra(prng.fork("extra"), operations, names, endMs) : [];
  const merging = fixed === undefined ? generateMerging(prng.fork("merging"), names, endMs) : [];
  const sessions = fixed === undefined ? generateSessions(prng.fork("sessions"), names, endMs) : [];
  return [...operations.map(addDemands(prng.fork("demands"))), ...extra, ...merging, ...sessions].sort(
    (a, b) => a.atMs - b.atMs || a.id - b.id,
  );
}

/** In some seeds, clients make conditional writes. */
function addDemands(prng: Prng): (operation: PlannedOperation) => PlannedOperation {
  const share = prng.chance(0.4) ? prng.pick([0.15, 0.5]) : 0;
  const demand = (part: PlannedPart) => (prng.chance(share) ? { ...part, demand: prng.pick(["free", "here", "old"] as const) } : part);
  return (operation) => ({ ...operation, parts: operation.parts.map(demand) });
}

/** In some seeds keys that others write are touched, and read from several nodes. */
function generateExtra(prng: Prng, operations: readonly PlannedOperation[], names: readonly string[], endMs: number): PlannedOperation[] {
  const share = prng.chance(0.4) ? prng.pick([0.1, 0.4]) : 0;
  return operations
    .filter(() => prng.chance(share))
    .map(({ id, atMs, parts }) => {
      const kind = prng.pick(["touch", "read"] as const);
      const ttlMs = kind === "touch" && prng.chance(0.7) ? prng.between(1, 40_000) : 0;
      const part = { ...parts[0]!, kind, ttlMs, token: "none", rewrite: false, valueBytes: 0, demand: "none" } as const;
      const copies = kind === "read" && names.length > 1 ? prng.between(2, Math.min(3, names.length)) : 1;
      return {
        id: id + EXTRA_IDS,
        atMs: Math.min(endMs - 1, atMs + prng.between(0, 2_000)),
        node: prng.pick(names),
        parts: [part],
        copies,
      };
    });
}

/** Copied folders meet TTLs only among the seeds that no test pins. */
function hasExpiry(seed: number, chosen: ReadonlySet<FaultName>): boolean {
  return seed >= 3_000 || !chosen.has("restart-twin");
}

export function withoutExpiry(operation: PlannedOperation): PlannedOperation {
  return { ...operation, parts: operation.parts.map((part) => ({ ...part, ttlMs: 0 })) };
}

/** Above the ids of the ordinary operations. */
const EXTRA_IDS = 10_000;

function generatePart(prng: Prng, workload: Workload, names: readonly string[], bulkKey: string | undefined): PlannedPart {
  const hot = prng.chance(workload.hot);
  const key = bulkKey ?? (hot ? workload.keys[prng.below(workload.hotKeys)]! : prng.pick(workload.keys));
  return {
    key,
    kind: bulkKey === undefined && prng.chance(workload.deletes) ? "delete" : "put",
    demand: "none",
    token: prng.chance(workload.tokens) ? prng.pick(["here", "elsewhere", "old"]) : "none",
    tokenNode: prng.pick(names),
    rewrite: prng.chance(workload.rewrites),
    ttlMs: prng.chance(workload.expiring) ? prng.between(1, 40_000) : 0,
    valueBytes: prng.skewed(0, 300),
  };
}
