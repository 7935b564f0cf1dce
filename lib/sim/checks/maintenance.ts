/**
 * Checks what an operator relies on during maintenance (lib/cluster/maintenance/).
 *
 *   only-copy        after a yes from `may-stop`, or a stop that lets the folder go, other disks hold what this one held when it was asked
 *   unfit-copy       its own writes are then on a node that has a disk, has space, and stays
 *   ready-too-soon   a new or emptied node that is ready holds the settled values of its share, if it sees a peer that has them
 *
 * All are waived if a disk has lost something meanwhile.
 */
import { createFilling, type Filling, type FillingMark } from "../../cluster/maintenance/filling.ts";
import { StopCheck } from "../../cluster/maintenance/stop-check.ts";
import type { ClusterMember, Replica } from "../../cluster/replica/replica.ts";
import { ringOf } from "../../cluster/ring/ring.ts";
import type { Prng } from "../prng.ts";
import type { Machine, RunningNode } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { fateOf, type WriteRecord } from "./ledger.ts";

const WAIT_MS = 3_000;
const POLL_MS = 50;

/** Questions add messages, so only one seed in ten has them. In `--primary`, the odd one has single failures. */
export function hasStopQuestions({ seed }: { readonly seed: number }): boolean {
  return seed >= 100 && (seed % 20 === 17 || seed % 20 === 18);
}

/** Only its announcement is simulated. */
export function isInMemory({ plan, prng }: World, name: string): boolean {
  return hasStopQuestions(plan) && prng.fork(`memory of ${name}`).chance(0.2);
}

export function scheduleStopQuestions(world: World, machines: readonly Machine[]): void {
  for (const machine of machines) new Operator(world, machine, machines).askLater();
}

class Operator {
  readonly #world: World;
  readonly #machine: Machine;
  readonly #others: readonly Machine[];
  readonly #prng: Prng;
  readonly #checks = new WeakMap<RunningNode, StopCheck>();

  constructor(world: World, machine: Machine, machines: readonly Machine[]) {
    this.#world = world;
    this.#machine = machine;
    this.#others = machines.filter((other) => other !== machine);
    this.#prng = world.prng.fork(`operator of ${machine.name}`);
  }

  askLater(): void {
    const { events, plan } = this.#world;
    const atMs = events.nowMs + this.#prng.between(100, 3_000 * (1 + this.#others.length));
    if (atMs + 2 * WAIT_MS < plan.endMs) events.at(atMs, () => this.#ask());
  }

  #ask(): void {
    const { events, plan, ledger, coverage } = this.#world;
    const { running, isAwake, disk, name } = this.#machine;
    // The failures of a primary fill disks themselves.
    if (plan.primary === undefined && this.#prng.chance(0.15)) disk.fullUntilMs = events.nowMs + 10_000;
    if (running === undefined || !isAwake || this.#machine.isLeaving) return this.askLater();
    const check = this.#checks.get(running) ?? new StopCheck(running.node, running.clock);
    this.#checks.set(running, check);
    const askedMs = events.nowMs;
    const held = ledger.records.filter(({ dot }) => disk.knows(dot));
    const deleted = held.filter(({ dot }) => !disk.isLive(dot));
    const unfit = this.#others.filter((other) => this.#isUnfit(other));
    // A stop is only rehearsed: the node gives its verdict, and runs on.
    const stops = this.#prng.chance(0.4);
    const question = stops ? check.askBeforeStop() : check.ask();
    const answer = (reasons: readonly string[], records: readonly WriteRecord[]): void => {
      this.#world.log(() => `${name} ${stops ? "may lose its folder" : "may stop"}: ${reasons.join("; ") || "yes"}`);
      coverage.count(reasons.length === 0 ? "may-stop-yes" : "may-stop-no");
      if (reasons.length === 0 && this.#world.lastLossMs < askedMs) this.#checkYes(records, deleted, unfit);
      running.node.replica.isStopping = false;
      this.askLater();
    };
    const later = (afterMs: number, step: () => void): void =>
      events.after(afterMs, () =>
        this.#machine.whenAwake(() => (running === this.#machine.running && this.#machine.isRunning ? step() : this.askLater())),
      );
    const conclude = () =>
      answer(question.conclude(), [...held, ...ledger.records.filter(({ dot, node }) => node === name && disk.knows(dot))]);
    const poll = (): void => {
      const { reasons, isPending } = question.poll();
      if (isPending && events.nowMs < askedMs + WAIT_MS) later(POLL_MS, poll);
      else if (stops) later(this.#prng.below(WAIT_MS), conclude);
      else answer(reasons, held);
    };
    later(0, poll);
  }

  #isUnfit({ name, disk, running, isLeaving }: Machine): boolean {
    const world = this.#world;
    if (isInMemory(world, name) && !isInMemory(world, this.#machine.name)) return true;
    return disk.fullUntilMs > world.events.nowMs || isLeaving || running?.node.replica.isStopping === true;
  }

  /** `unfit`: the nodes that were unfit when the question was asked. */
  #checkYes(records: readonly WriteRecord[], deleted: readonly WriteRecord[], unfit: readonly Machine[]): void {
    const { name, disk } = this.#machine;
    if (this.#others.some((other) => other.disk.damaged)) return;
    const all = this.#others.map((other) => other.disk);
    const fit = this.#others.filter((other) => !unfit.includes(other) || !this.#isUnfit(other)).map((other) => other.disk);
    const revived = deleted.find((record) => fateOf(record, all) === "live");
    if (revived !== undefined) this.#world.fail("only-copy", `${name} may stop, but no other disk knows that ${revived.key} was replaced`);
    for (const record of records.filter(({ dot }) => disk.isLive(dot))) {
      const what = `${name} may stop, but ${this.#world.ledger.label(record.dot)} of ${record.key}`;
      if (fateOf(record, all) === "unknown") this.#world.fail("only-copy", `${what} is on no other disk`);
      if (record.node === name && fateOf(record, fit) === "unknown") this.#world.fail("unfit-copy", `${what} has no copy that counts`);
    }
  }
}

/** Checks the first moment at which a new or emptied node is ready and has something to hold. */
export function watchReadiness(world: World, name: string, replica: Replica, mark: FillingMark): Omit<Filling, "notReady"> | undefined {
  const filling = createFilling(replica, mark);
  if (filling === undefined && !mark.isSet) return undefined;
  const { ledger, events, coverage } = world;
  const startMs = events.nowMs;
  const earlier = ledger.records.filter(({ fate }) => fate === "live");
  let hasWaited = false;
  let isChecked = false;
  const probe = (): void => {
    if (isChecked || world.lastLossMs > startMs) return;
    if (filling?.notReady() !== undefined) return void (hasWaited = true);
    const ring = ringOf(replica);
    const share = earlier.filter((record) => isOwed(world, name, replica, record, mark.isSet));
    // From then on it stays ready, also when a peer gets ahead or a ring gives it more.
    isChecked = ring === undefined ? replica.membership.members().some((peer) => hasMore(peer, 0)) : (ring.table?.nodes.length ?? 0) > 1;
    if (isChecked && hasWaited) coverage.count("ready-after-filling");
    const contexts = Array.from(replica.placement.copies, ({ store }) => store.context);
    const lacking = share.find(({ dot }) => !contexts.some((context) => context.hasCounter(dot.incarnation, dot.counter)));
    if (lacking !== undefined) world.fail("ready-too-soon", `${name} is ready without ${ledger.label(lacking.dot)} of ${lacking.key}`);
  };
  return {
    onEvent(event) {
      filling?.onEvent(event);
      probe();
    },
    onTick() {
      filling?.onTick();
      probe();
    },
  };
}

/** Whether the value belongs to the node's share, all other complete copies hold it, and the node sees one that it must wait for. */
function isOwed({ disks }: World, name: string, replica: Replica, { dot, key, fate }: WriteRecord, wasFilling: boolean): boolean {
  const ring = ringOf(replica);
  const copies = [...disks].filter(([other, disk]) => other !== name && (!ring || disk.isComplete(ring.stores.partitionOf(key))));
  if (fate !== "live" || !copies.every(([, disk]) => disk.isLive(dot))) return false;
  const sources = replica.placement.peersServing(key).filter(({ isUp }) => isUp);
  if (ring === undefined) return sources.some((peer) => hasMore(peer, wasFilling ? 0 : replica.store.count));
  return sources.length > 0 && ring.table?.holders[ring.stores.partitionOf(key)]!.includes(replica.self.id) === true;
}

function hasMore({ isUp, summary }: ClusterMember, count: number): boolean {
  return isUp && (summary?.count ?? 0) > count;
}
