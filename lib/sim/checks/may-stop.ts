/**
 * Asks nodes whether they may stop, and checks each yes. A key is excused if a disk has lost it meanwhile.
 *
 *   only-copy    other disks hold what this one held when it was asked
 *   unfit-copy   its own writes are on a node that has a disk, has space, and stays
 */
import { StopCheck, type StopQuestion } from "../../cluster/maintenance/stop-check.ts";
import { isInMemory } from "../generate/may-stop.ts";
import type { Prng } from "../prng.ts";
import type { Disk } from "../world/disk.ts";
import type { Machine, RunningNode } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { fateOf, type WriteRecord } from "./ledger.ts";

const WAIT_MS = 3_000;
const POLL_MS = 50;

/** The stop that each node is rehearsing. */
const rehearsals = new WeakMap<RunningNode, StopQuestion>();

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
    const { events, plan, ledger, coverage, losses, shares } = this.#world;
    const { running, isAwake, disk, name } = this.#machine;
    // The failures of a primary fill disks themselves.
    if (plan.primary === undefined && this.#prng.chance(0.15)) disk.fullUntilMs = events.nowMs + 10_000;
    if (running === undefined || !isAwake || this.#machine.isLeaving) return this.askLater();
    const check = this.#checks.get(running) ?? new StopCheck(running.node, running.clock);
    this.#checks.set(running, check);
    const askedMs = events.nowMs;
    const held = ledger.records.filter(({ dot }) => disk.knows(dot));
    const deleted = held.filter(({ dot }) => !disk.isLive(dot));
    const stayedUnfit = this.#others.map((other) => this.#watchUnfit(other));
    // A stop is only rehearsed: the node gives its verdict, and runs on.
    const stops = this.#prng.chance(0.4);
    const question = stops ? check.askBeforeStop() : check.ask();
    if (stops) rehearsals.set(running, question);
    const answer = (reasons: readonly string[], records: readonly WriteRecord[]): void => {
      this.#world.log(() => `${name} ${stops ? "may lose its folder" : "may stop"}: ${reasons.join("; ") || "yes"}`);
      coverage.count(reasons.length === 0 ? "may-stop-yes" : "may-stop-no");
      const fit = this.#others.filter((_, at) => !stayedUnfit[at]!()).map((other) => other.disk);
      const judged = (some: readonly WriteRecord[]) => some.filter(({ key }) => shares.judges("only-copy", losses.excuseFor(key, askedMs)));
      if (reasons.length === 0) this.#checkYes(judged(records), judged(deleted), fit);
      rehearsals.delete(running);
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

  /** Returns a test of whether one cause has kept the node unfit since this call. Between two causes it may have answered as fit. */
  #watchUnfit(other: Machine): () => boolean {
    const { name, disk, running, isLeaving } = other;
    const world = this.#world;
    if (isInMemory(world, name) && !isInMemory(world, this.#machine.name)) return () => true;
    const { fullUntilMs } = disk;
    const stop = running && rehearsals.get(running);
    const isSameStop = () => stop !== undefined && stop === (other.running && rehearsals.get(other.running));
    return () => fullUntilMs > world.events.nowMs || (isLeaving && other.isLeaving) || isSameStop();
  }

  #checkYes(records: readonly WriteRecord[], deleted: readonly WriteRecord[], fit: readonly Disk[]): void {
    const { name, disk } = this.#machine;
    const all = this.#others.map((other) => other.disk);
    // A voter's rewind may have brought a value back here too, or have forgotten its dot in order to fetch it again.
    const isRewound = ({ dot }: WriteRecord): boolean =>
      this.#world.plan.primary?.voters !== undefined && (disk.isLive(dot) || !disk.knows(dot));
    const revived = deleted.find((record) => !isRewound(record) && fateOf(record, all) === "live");
    if (revived !== undefined) this.#world.fail("only-copy", `${name} may stop, but no other disk knows that ${revived.key} was replaced`);
    // A write that all disks had lost can only come from a dead process, whose late push looks like one of its successor.
    // A deposed primary may have discarded a write that no client knows of, in a batch that has not reached its disk.
    const isDiscarded = ({ dot }: WriteRecord): boolean => this.#world.mayDiscard(dot) && this.#machine.store?.context.has(dot) === false;
    for (const record of records.filter((one) => disk.isLive(one.dot) && one.fate !== "unknown" && !isDiscarded(one))) {
      const what = `${name} may stop, but ${this.#world.ledger.label(record.dot)} of ${record.key}`;
      if (fateOf(record, all) === "unknown") this.#world.fail("only-copy", `${what} is on no other disk`);
      if (record.node === name && fateOf(record, fit) === "unknown") this.#world.fail("unfit-copy", `${what} has no copy that counts`);
    }
  }
}
