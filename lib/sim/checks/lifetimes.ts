/**
 * Checks that values live as long as their TTL, measured in the simulation's true time, which no node can see.
 *
 * A node that restarts with a wrong clock and no other time source cannot know the time until it meets a peer that does. Until then, its
 * reads and the TTLs that it assigns are not checked. It must still not remove values early.
 */
import type { Sibling } from "../../core/data/entry.ts";
import { EXPIRY, expiryAfter, keyFromBytes, keyOfRow } from "../../core/data/layout.ts";
import type { Store } from "../../core/store/store.ts";
import type { Coverage } from "../coverage.ts";
import type { Events } from "../events.ts";
import type { Ledger } from "./ledger.ts";
import { SESSIONS_MAX } from "../generate/sessions.ts";
import { losesFolder, type Plan, type PlannedFault } from "../plan.ts";
import type { MachineClock, NodeClock } from "../world/clock.ts";

/** The part of the world that these checks need. */
interface WorldView {
  readonly plan: Plan;
  readonly events: Events;
  readonly coverage: Coverage;
  readonly ledger: Ledger;
  fail(check: string, detail: string): void;
}

/** Tolerances: the skew between synchronised nodes, and the drift of cluster time as a share of the TTL. */
const ERROR_MS = 1_500;
const ERROR_SHARE = 0.02;

/** Faults that delay a message or its receiver. Clock synchronisation can then be wrong by half the delay. */
const SLOW = new Set(["delay", "reorder", "pause", "slow-disk"]);
const SLOW_ERROR_MS = 16_000;

interface Lifetime {
  readonly endsMs: number;
  readonly ttlMs: number;
}

export class Lifetimes {
  readonly #world: WorldView;
  readonly #errorMs: number;
  /** Keyed by expiry in cluster time. A merge always keeps one of the assigned expiries. */
  readonly #lifetimes = new Map<number, Lifetime>();
  /** Nodes that cannot know the time. */
  readonly #lost = new Set<string>();
  /** Nodes whose time is more than a guess from their own clock. */
  readonly #sure = new Set<string>();
  /** Set when nodes without a reliable time may have agreed on a wrong one. TTLs cannot be checked after that. */
  #isUnknowable = false;

  constructor(world: WorldView) {
    this.#world = world;
    const { faults, settings } = world.plan;
    this.#errorMs = ERROR_MS + settings.linkMs + settings.diskMs + (faults.some(({ kind }) => SLOW.has(kind)) ? SLOW_ERROR_MS : 0);
  }

  /** Called when a node starts. `isLost` is true if its only time source is its own clock, which is wrong. */
  start(node: string, isLost: boolean): void {
    this.#sure.delete(node);
    if (!isLost) return;
    this.#lost.add(node);
    this.#world.coverage.count("time-lost");
  }

  /** Records that the node has been in contact with the members that are up. */
  meet(node: string, isGuessing: boolean, members: readonly { readonly name: string; readonly isUp: boolean }[]): void {
    const peers = members.filter(({ isUp }) => isUp).map(({ name }) => name);
    const isNewlySure = !isGuessing && !this.#sure.has(node);
    if (isNewlySure) this.#sure.add(node);
    // The first nodes to become sure have adopted the guess of one of them.
    const isFirst = isNewlySure && !peers.some((peer) => this.#sure.has(peer));
    if (isFirst && [node, ...peers].some((one) => this.#lost.has(one))) this.#isUnknowable = true;
    // A node that is still guessing may have adopted a wrong guess.
    if (isGuessing && peers.some((peer) => this.#lost.has(peer))) this.#lost.add(node);
    // A node that is still guessing has learned nothing from its peers.
    if (!this.#lost.has(node) || peers.length === 0 || isGuessing) return;
    if (peers.every((peer) => this.#lost.has(peer))) {
      this.#isUnknowable = true;
      return;
    }
    this.#lost.delete(node);
    this.#world.coverage.count("time-learned");
  }

  /** Records a value that a node wrote or touched. `nowMs` is the node's own time. */
  issue(node: string, { expiresAtMs }: Sibling, nowMs: number): void {
    if (expiresAtMs === 0 || this.#lost.has(node)) return;
    const ttlMs = expiresAtMs - nowMs;
    this.#lifetimes.set(expiresAtMs, { endsMs: this.#world.events.trueMs + ttlMs, ttlMs });
  }

  checkSwept(node: string, sibling: Sibling): void {
    this.#check(node, sibling, "removed-too-soon");
  }

  /** Checks a read that showed the value, or hid it as expired. */
  checkRead(node: string, sibling: Sibling, isShown: boolean): void {
    if (!this.#lost.has(node)) this.#check(node, sibling, isShown ? "shown-too-long" : "hidden-too-soon");
  }

  #check(node: string, sibling: Sibling, check: "removed-too-soon" | "hidden-too-soon" | "shown-too-long"): void {
    const lifetime = this.#lifetimes.get(sibling.expiresAtMs);
    if (lifetime === undefined || this.#isUnknowable) return;
    const leftMs = lifetime.endsMs - this.#world.events.trueMs;
    const wrongMs = check === "shown-too-long" ? -leftMs : leftMs;
    this.#world.coverage.count(check === "shown-too-long" ? "lived" : "ended");
    if (wrongMs > this.#errorMs + ERROR_SHARE * lifetime.ttlMs)
      this.#world.fail(check, `at ${node}: ${this.#world.ledger.label(sibling.dot)}, by ${Math.round(wrongMs)} ms`);
  }
}

/** The part of a simulated machine that `checkSwept` needs. */
interface Sweeper {
  readonly name: string;
  readonly clock: MachineClock;
  readonly stores: readonly Store[];
  readonly running: { readonly clock: NodeClock } | undefined;
}

/** Checks that expired values were removed promptly. Skipped if a short push queue or an uncertain clock may delay the sweep. */
export function checkSwept(world: WorldView, machine: Sweeper): void {
  const { settings, faults } = world.plan;
  if (settings.pushKeysMax <= SESSIONS_MAX || faults.some(mayLoseTime)) return;
  // A single node has no peer to confirm its time, and waits before it removes anything.
  if (world.plan.nodes.length === 1 && machine.running!.clock.time.isGuessed) return;
  const end = expiryAfter(machine.clock.now().wallMs - SWEPT_WITHIN_MS);
  const [due] = machine.stores.flatMap(({ reader }) => reader.range(EXPIRY, end, 1).rows);
  if (due !== undefined)
    world.fail("expired-kept", `${machine.name} still holds ${keyFromBytes(keyOfRow(due.value))}, which expired long ago`);
}

const SWEPT_WITHIN_MS = 5_000;

/** A node that loses its data directory also loses its saved cluster time. */
function mayLoseTime(fault: PlannedFault): boolean {
  return losesFolder(fault) || fault.kind === "clock" || fault.kind === "restart-clock";
}
