/**
 * Injects the failures that aim at a role. In a plan of single failures each waits until the cluster is whole and the status shows a second
 * copy. The role must then move only when its holder fails, in time, and without errors if it is handed over.
 */
import { Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import type { PrimaryEvent, Split } from "../../core/interface/primary.ts";
import type { Covered } from "../coverage.ts";
import type { DiskFate, PlannedFailure } from "../plan.ts";
import type { Faults } from "../world/faults.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

const RETRY_MS = 20;

/** How long a failure waits for its worst moment. */
const AIM_MS = 1_000;

/** What a takeover may take beyond the failover time, on a fast network. */
const TAKEOVER_MS = 2_000;

/** On a slow one, it also waits for this many messages and syncs. */
const TAKEOVER_STEPS = 8;

/** How long a primary that wakes up may take to store the claim of its successor. */
const YIELD_MS = 1_000;

export class Failures {
  readonly #world: World;
  readonly #machines: ReadonlyMap<string, Machine>;
  readonly #faults: Faults;
  readonly #isSingle: boolean;
  /** Until when the last failure lasts. */
  #untilMs = 0;
  /** The node that must keep the role. */
  #keeper: Machine | undefined;
  /** The term that the keeper has won, if no failure has come since. */
  #wonTerm: number | undefined;
  /** The primary that was last paused or cut off. It may not know the outcome of its requests. */
  #paused: Machine | undefined;
  /** The terms that such a primary has lost. Their requests may end only after the next failure has begun. */
  readonly #lostTerms = new Set<number>();
  #pausedTerm = 0;
  /** The last victim, if it may have stored its successor's writes but not its claim. It cannot rule out a split then. */
  #failedAsItYielded: string | undefined;
  /** The splits that were judged. All nodes repeat each. */
  readonly #splits = new Set<string>();
  #changes = 0;
  /** The writes that clients were told of, or have read. */
  readonly #shown = new Context();
  readonly #aimed = new Set<PlannedFailure>();

  constructor(world: World, machines: ReadonlyMap<string, Machine>, faults: Faults) {
    this.#world = world;
    this.#machines = machines;
    this.#faults = faults;
    this.#isSingle = world.plan.primary?.hasSingleFailures === true;
  }

  /** The worst moment is just after a reply that some node lacks. */
  aim(failure: PlannedFailure): void {
    this.#aimed.add(failure);
    this.#world.events.after(AIM_MS, () => this.#aimed.delete(failure) && this.#perform(failure));
  }

  onReply(dots: readonly Dot[]): void {
    for (const dot of dots) this.#shown.add(dot);
    const [failure] = this.#aimed;
    if (failure === undefined || [...this.#machines.values()].every(({ disk }) => dots.every((dot) => disk.knows(dot)))) return;
    this.#aimed.delete(failure);
    this.#world.events.after(0, () => this.#perform(failure));
  }

  #perform(failure: PlannedFailure): void {
    const { events, plan, prng, coverage } = this.#world;
    const machines = [...this.#machines.values()];
    const primary = machines.find(({ isRunning, running }) => isRunning && running!.node.primary!.route === "here");
    if (events.nowMs + failure.forMs >= plan.endMs || machines.length < 2) return;
    if (primary === undefined || (this.#isSingle && !this.#isWhole(primary))) return events.after(RETRY_MS, () => this.aim(failure));
    const follower = prng.fork(`follower ${failure.atMs}`).pick(machines.filter((machine) => machine !== primary));
    const isAtPrimary = failure.how === "hand-over" || (failure.victim === "primary" && failure.how !== "cut-off");
    const victim = isAtPrimary ? primary : follower;
    if (failure.how === "break-record" && !this.#world.mayLoseData(victim.name)) return events.after(RETRY_MS, () => this.aim(failure));
    // With two nodes, a cut is a network split.
    if (failure.how === "cut-off" && this.#isSingle && machines.length === 2) return;
    this.#world.log(() => `failure: ${failure.how} of ${victim.name} for ${failure.forMs} ms`);
    coverage.count(`${failure.how}-of-${isAtPrimary ? "primary" : "follower"}` as Covered);
    const isYielding = victim === this.#paused && !isAtPrimary && events.nowMs < this.#untilMs + YIELD_MS;
    this.#failedAsItYielded = isYielding ? victim.name : undefined;
    this.#untilMs = events.nowMs + failure.forMs + 1;
    this.#keeper = isAtPrimary ? undefined : primary;
    this.#wonTerm = undefined;
    if (this.#paused !== undefined && this.#paused !== primary) this.#lostTerms.add(this.#pausedTerm);
    this.#pausedTerm = primary.running!.node.primary!.status().term;
    this.#paused = isAtPrimary && ["pause", "stall", "isolate", "firewall"].includes(failure.how) ? primary : undefined;
    if (isAtPrimary) this.#expectTakeover(failure, primary, follower);
    this.#inject(failure, victim, isAtPrimary ? follower : primary);
  }

  onEvent(machine: Machine, event: PrimaryEvent): void {
    if (event.kind === "primary-split") this.#world.coverage.count("two-primaries");
    if (event.kind === "primary-alone") this.#world.coverage.count("alone");
    if (event.kind === "primary-split" && this.#isSingle) this.#checkSplit(machine, event.split);
    if (event.kind !== "primary-changed" || !event.primary.isSelf) return;
    this.#world.coverage.count(event.why);
    // The claims of one term can cross on a slow link. The lower one may win first, and then gives way.
    const isNeedless = (this.#keeper ?? machine) !== machine && event.primary.term !== this.#wonTerm;
    if (this.#judges("needless-takeover") && isNeedless)
      this.#world.fail("needless-takeover", `${machine.name} takes the role from ${this.#keeper?.name}, which has not failed`);
    if (this.#isSingle && !machine.disk.knewAllUntilNow(this.#shown))
      this.#world.fail("acknowledged-lost", `${machine.name} begins to serve without a write that a client knows of`);
    this.#changes++;
    this.#keeper = machine;
    this.#wonTerm = event.primary.term;
  }

  onUnknownOutcome(machine: Machine, term: number): void {
    this.#world.coverage.count("unknown-outcome");
    const hasFailed = (machine === this.#paused && term === this.#pausedTerm) || this.#lostTerms.has(term);
    if (this.#judges("needless-error") && !hasFailed) this.#world.fail("needless-error", `${machine.name} does not know an outcome`);
  }

  #checkSplit(reporter: Machine, { yielded, untilMs }: Split): void {
    const split = `${yielded} ${untilMs}`;
    if (this.#splits.has(split)) return;
    this.#splits.add(split);
    if (this.#world.shares.judges("two-primaries", yielded === this.#failedAsItYielded ? "split-suspected" : undefined))
      this.#world.fail("two-primaries", `${reporter.name} reports a split`);
  }

  /** While failures overlap, no takeover and no error is needless. */
  #judges(check: string): boolean {
    return this.#isSingle && this.#world.shares.judges(check, this.#isOverloaded() ? "write-too-slow" : undefined);
  }

  /**
   * Whether a write is on its way whose pushes take several failover times. The primary may resign then, with unknown outcomes. The other
   * checks still demand that the write is stored whole or not at all, and that nothing acknowledged is lost.
   */
  #isOverloaded(): boolean {
    const { events, plan } = this.#world;
    const { pushEntriesMax = Infinity, failoverMs } = plan.primary!;
    return plan.operations.some(({ atMs, parts }) => {
      const pushesMs = (parts.length / pushEntriesMax) * (plan.settings.linkMs + plan.settings.diskMs);
      return pushesMs > 2 * failoverMs && atMs <= events.nowMs && events.nowMs <= atMs + 2 * pushesMs;
    });
  }

  #isWhole(primary: Machine): boolean {
    const { term, hasSecondCopy } = primary.running!.node.primary!.status();
    const follows = ({ isAwake, isLeaving, running }: Machine): boolean => {
      const status = running?.node.primary!.status();
      return (
        isAwake &&
        !isLeaving &&
        status?.term === term &&
        status.reached.length === this.#machines.size - 1 &&
        status.voters?.members.some(({ state }) => state !== "counts") !== true
      );
    };
    return this.#world.events.nowMs >= this.#untilMs && hasSecondCopy && [...this.#machines.values()].every(follows);
  }

  #expectTakeover({ how, forMs }: PlannedFailure, primary: Machine, successor: Machine): void {
    const { events, plan, shares, pushesDroppedMs } = this.#world;
    const { linkMs, diskMs } = plan.settings;
    const slowMs = linkMs <= 5 && diskMs <= 20 ? 0 : TAKEOVER_STEPS * (linkMs + diskMs);
    // A primary's heartbeats go on until its disk has taken the failover time for one batch.
    const limitMs = (how === "stall" ? 2 : 1) * plan.primary!.failoverMs + TAKEOVER_MS + slowMs;
    if (!this.#isSingle || forMs < limitMs) return;
    const changes = this.#changes;
    const beganMs = events.nowMs;
    events.after(limitMs, () => {
      // The role goes only to a follower that keeps up, and behind a tiny push queue none may.
      const isBehind = (name: string) => name === primary.name || (pushesDroppedMs.get(`${primary.name} ${name}`) ?? -1) >= beganMs;
      const lags = how === "hand-over" ? isBehind(successor.name) : how === "fill-disk" && this.#machines.keys().every(isBehind);
      const isLate = this.#changes === changes;
      if (shares.judges("slow-takeover", isLate && lags ? "successor-lags" : undefined) && isLate)
        this.#world.fail("slow-takeover", `no new primary ${limitMs} ms after ${how}`);
    });
  }

  /** `other`: the primary, or a follower if the victim is the primary. */
  #inject({ how, forMs }: PlannedFailure, victim: Machine, other: Machine): void {
    const { events } = this.#world;
    const node = victim.name;
    const atMs = events.nowMs;
    const untilMs = events.nowMs + forMs;
    switch (how) {
      case "kill":
      case "lose-disk":
        this.#faults.dropFramesOf(victim);
        return this.#faults.perform({ kind: "restart", atMs, node, downMs: forMs, disk: how === "kill" ? "kept" : "empty" });
      case "break-record":
        return this.#breakRecord(victim, forMs);
      case "pause":
        return this.#faults.perform({ kind: "pause", atMs, node, forMs });
      case "stall":
        return victim.stall(untilMs);
      case "fill-disk":
        victim.disk.fullUntilMs = untilMs;
        return;
      case "cut-off":
      case "isolate":
      case "firewall": {
        // For the nodes, the cut lasts until their next heartbeats are answered.
        this.#untilMs += TAKEOVER_MS;
        const others = how === "cut-off" ? [other.name] : [...this.#machines.keys()].filter((name) => name !== node);
        const links = others.flatMap((name) => [[node, name] as const, [name, node] as const]);
        return this.#faults.perform({ kind: "cut", shape: "cut-asymmetric", atMs, untilMs, links, refuses: how === "firewall" });
      }
      case "leave":
        return this.#afterHandover(victim, undefined, () =>
          this.#faults.perform({ kind: "leave", atMs, node, timeoutMs: 10_000, returnsAfterMs: forMs }),
        );
      case "stop":
        return this.#stop(victim, forMs);
      case "hand-over":
        return this.#afterHandover(victim, other.name, () => undefined);
    }
  }

  /** The worst case is that the other copies of the last write are away when the victim returns. */
  #breakRecord(victim: Machine, downMs: number): void {
    const { events, prng } = this.#world;
    const restart = (machine: Machine, disk: DiskFate, forMs: number): void => {
      this.#faults.dropFramesOf(machine);
      this.#faults.perform({ kind: "restart", atMs: events.nowMs, node: machine.name, downMs: forMs, disk });
    };
    const holders = [...this.#machines.values()].filter((other) => other !== victim && other.disk.knewAllUntilNow(this.#shown));
    const areAway = prng.fork(`holders ${events.nowMs}`).chance(0.7);
    restart(victim, "broken-record", areAway ? 1 : downMs);
    for (const holder of areAway ? holders : []) restart(holder, "kept", downMs);
  }

  #afterHandover(machine: Machine, to: string | undefined, then: () => void): void {
    const { events } = this.#world;
    const untilMs = this.#untilMs;
    const end = (): void => {
      this.#untilMs = Math.max(untilMs, events.nowMs + 1);
      if (events.nowMs < this.#world.plan.endMs) then();
    };
    this.#untilMs = Infinity;
    machine.whenAwake(() => {
      machine.running?.node.primary!.handOver(to).then(end, end);
    });
  }

  /** As on SIGTERM. */
  #stop(machine: Machine, downMs: number): void {
    const { events } = this.#world;
    const { running } = machine;
    const exit = (): void => {
      this.#untilMs = events.nowMs + downMs + 1;
      if (machine.running === running) this.#faults.restart(machine, downMs);
    };
    this.#untilMs = Infinity;
    machine.whenAwake(() => {
      void running?.node.primary!.retire().then(() => events.after(1, exit));
    });
  }
}
