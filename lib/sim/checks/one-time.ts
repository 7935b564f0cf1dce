/**
 * The clients and the operator of a cluster with power cuts (generate/power-cuts.ts), with a user's checks:
 *
 *   two-times     once the faults are over, all nodes have one time
 *   time-wrong    after the operator has corrected all clocks, that time is right and confirmed
 *   time-late     if the wrong time was confirmed within the last hour, that takes less than ten minutes
 *   lock-ended    a lock lasts for its TTL in true time, but for the cases that the manual admits
 *   fence-fell    on a single node and with voters, each owner of a lock gets a greater fencing number
 *   held-unseen   a node that keeps expired values reports how far its removal lags
 */
import { FENCE_TICKS } from "../../core/data/time.ts";
import { ConcordError } from "../../core/errors.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import { runConfirmed } from "../../core/routing/confirmed.ts";
import { AGREE_MS } from "../../core/time/agreement.ts";
import { REPORT_VALID_MS } from "../../core/time/peer-times.ts";
import type { Excuse } from "../excuses.ts";
import { ENDING_MS, FIRST_CUT_MS, SHORT_LEAP_MS } from "../generate/power-cuts.ts";
import type { PlannedFault } from "../plan.ts";
import { EPOCH_MS } from "../world/clock.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { errorOf, holds } from "./reboots.ts";
import { PREFIX, write } from "./shops.ts";

const ERROR_MS = 3_000;
/** Clocks within a minute agree, and slewing closes that gap. */
const NEAR_MS = 60_000 + ERROR_MS;
const LOCK_MS = 60_000;
const SESSION_MS = 3_600_000;
/** Clocks correct a time of this age promptly. */
const YOUNG_MS = 3_600_000;
/** The other nodes leave a value to its writer for an hour. */
const HELD_AFTER_MS = 3_600_000 + 120_000;
/** A node boots and hears of its peers within this time, not counting leaps. */
const SETTLING_MS = 10_000;

/** Returns the check for when the nodes have converged. */
export function playPowerCuts(world: World, machines: readonly Machine[]): () => void {
  const { events, plan } = world;
  const endingMs = plan.endMs - ENDING_MS;
  const checkHeld = playSession(world, machines);
  if (plan.primary !== undefined || machines.length === 1) playLocks(world, machines);
  events.at(endingMs + 5_000, () => {
    checkOneTime(world, machines);
    checkHeld();
    if (plan.hubs !== undefined) checkHub(world, machines[0]!);
    for (const machine of machines) correctClock(world, machine);
  });
  events.at(endingMs + 14_000, () => awaitCorrection(world, machines));
  return () => {
    checkOneTime(world, machines);
    for (const machine of machines) {
      const { isGuessed } = machine.running!.clock.time;
      const errorMs = errorOf(world, machine);
      if (isGuessed || Math.abs(errorMs) > NEAR_MS)
        world.fail("time-wrong", `${machine.name} is off by ${errorMs} ms${isGuessed ? ", and guesses" : ""}`);
    }
  };
}

/** Lets the corrected clocks agree for a quarter of an hour. */
function awaitCorrection(world: World, machines: readonly Machine[]): void {
  const { events, plan } = world;
  const processes = machines.map(({ running }) => running);
  const hasRestarted = () => machines.some(({ running }, at) => running === undefined || running !== processes[at]);
  const isYoung = processes.every(
    (running) => running?.clock.time.isGuessed === false && running.clock.time.report(events.trueMs).ageMs < YOUNG_MS,
  );
  const leapAfter = (afterMs: number) => events.after(afterMs, () => events.leap(SHORT_LEAP_MS));
  [1_000, 6_000, 11_000, 16_000].forEach(leapAfter);
  events.after(10_999, () => {
    const late = machines.find((machine) => Math.abs(errorOf(world, machine)) > NEAR_MS);
    if (isYoung && !hasRestarted() && late !== undefined)
      world.fail("time-late", `${late.name} is still off by ${errorOf(world, late)} ms`);
  });
  // Voters crash at any moment until the plan ends. A node that starts times the clocks' agreement anew, so it needs ten more minutes.
  events.at(plan.endMs - 1, () => {
    if (hasRestarted()) [2_500, 4_000, 5_500].forEach(leapAfter);
  });
}

function correctClock(world: World, machine: Machine): void {
  const isStopped = world.prng.fork(`correction of ${machine.name}`).chance(0.3);
  if (isStopped) machine.crash();
  machine.clock.set(0);
  if (isStopped) machine.start();
}

function checkOneTime(world: World, machines: readonly Machine[]): void {
  const [first, ...others] = machines as [Machine, ...Machine[]];
  for (const other of others) {
    const aheadMs = errorOf(world, other) - errorOf(world, first);
    if (Math.abs(aheadMs) > ERROR_MS) world.fail("two-times", `the time of ${other.name} is ${aheadMs} ms ahead of that of ${first.name}`);
  }
}

function checkHub(world: World, hub: Machine): void {
  if (hub.clock.offsetMs === 0 && hub.running!.clock.time.isGuessed && errorOf(world, hub) < -NEAR_MS)
    world.fail("time-wrong", `a spoke has set ${hub.name} back, although its clock is right`);
}

/** Writes a value that expires during a long power cut, and returns its check. */
function playSession(world: World, machines: readonly Machine[]): () => void {
  const key = `${PREFIX}session`;
  let deadlineMs = Infinity;
  world.events.at(FIRST_CUT_MS - 1_000, () => {
    const writer = machines.find((machine) => machine.serves(key) && isDeciding(machine));
    if (writer === undefined) return;
    deadlineMs = writer.running!.clock.now().wallMs + SESSION_MS;
    write(writer, { key, value: Buffer.from("1"), ttlMs: SESSION_MS });
  });
  return () => {
    for (const machine of machines.filter((one) => holds(one, key))) {
      const { clock, node } = machine.running!;
      const lateMs = clock.now().wallMs - deadlineMs;
      // For ten minutes after a start, a guess removes nothing. A value below the floor waits only for that.
      const goesSoon = !node.replica.time.isCertain(clock.now()) && (node.replica.time.floorMs(clock.now()) ?? 0) >= deadlineMs;
      if (lateMs > HELD_AFTER_MS && clock.time.isGuessed && !goesSoon && node.replica.time.removalLagMs(clock.now()) < lateMs)
        world.fail("held-unseen", `${machine.name} keeps a value that expired ${lateMs} ms ago`);
    }
  };
}

function isDeciding({ isRunning, running }: Machine): boolean {
  return isRunning && (running!.node.primary?.route ?? "here") === "here";
}

interface Grant {
  readonly fence: number;
  /** Without and with the leaps. */
  readonly nowMs: number;
  readonly trueMs: number;
  /** The time of the node that has granted it, minus the true time. */
  readonly errorMs: number;
  readonly isGuessed: boolean;
  /** The primary's time has stepped back since the grant before, and some node has not heard of that yet. */
  readonly isAfterLoneStep?: boolean;
}

/** One lock is never released, and clients keep asking for it. Another one has a new owner at each turn. */
function playLocks(world: World, machines: readonly Machine[]): void {
  const { events, plan } = world;
  const value = Buffer.from("1");
  let held: Grant | undefined;
  let fence = 0;
  let owners = 0;
  const onGranted = (grant: Grant): void => {
    world.log(() => `the lock is granted, at a time that is ${grant.errorMs} ms ahead`);
    if (held !== undefined) checkLock(world, machines, held, grant);
    const hasOldTime = (machine: Machine): boolean => machine.isRunning && errorOf(world, machine) - grant.errorMs > ERROR_MS;
    const isAfterLoneStep = held !== undefined && held.errorMs - grant.errorMs > ERROR_MS && machines.some(hasOldTime);
    held = { ...grant, isAfterLoneStep };
  };
  const onFenced = (grant: Grant): void => {
    const mustRise = machines.length === 1 || plan.primary?.voters !== undefined;
    if (mustRise && grant.fence <= fence) world.fail("fence-fell", `the fencing number ${grant.fence} follows ${fence}`);
    fence = grant.fence;
  };
  const turn = async (): Promise<void> => {
    const machine = machines.find(isDeciding);
    // Other clients' writes use up the ticks of a timestamp that is ahead.
    for (let tick = 0; tick < FENCE_TICKS / 10; tick++) machine?.store!.stamps.next(machine.running!.clock.now().wallMs);
    const lock = { key: `${PREFIX}lock`, value, ttlMs: LOCK_MS, condition: { kind: "absent" } } as const;
    if (machine !== undefined) await acquire(world, machine, lock, onGranted);
    if (machine !== undefined) await acquire(world, machine, { key: `${PREFIX}fence`, value: Buffer.from(String(++owners)) }, onFenced);
  };
  for (let atMs = 1_000; atMs < plan.endMs; atMs += 1_000)
    events.at(atMs + 500, () => {
      world.hasPromisesToRun = true;
      void turn();
    });
  events.at(plan.endMs - 1, () => {
    if (held === undefined || fence === 0) world.fail("needless-refusal", "no client has ever got a lock");
  });
}

async function acquire(world: World, machine: Machine, operation: KvOperation, onGranted: (grant: Grant) => void): Promise<void> {
  if (!isDeciding(machine)) return;
  const { kv, node, clock } = machine.running!;
  const asked = { nowMs: world.events.nowMs, trueMs: world.events.trueMs };
  const run = async (): Promise<Grant | undefined> => {
    await kv.write([operation]);
    const { value, writtenMs, writtenTick = 0 } = kv.get(operation.key) ?? {};
    // If two turns share a batch, the number belongs to the second.
    if (writtenMs === undefined || Buffer.compare(value!, operation.value!) !== 0) return undefined;
    return {
      ...asked,
      errorMs: errorOf(world, machine),
      isGuessed: clock.time.isGuessed,
      fence: writtenMs * FENCE_TICKS + Math.min(writtenTick, FENCE_TICKS - 1),
    };
  };
  try {
    const grant = await (node.primary === undefined ? run() : runConfirmed(node.primary, true, run));
    if (grant !== undefined) onGranted(grant);
  } catch (error) {
    if (!(error instanceof ConcordError)) throw error;
  }
}

function checkLock(world: World, machines: readonly Machine[], first: Grant, second: Grant): void {
  const hasStepped = second.errorMs - first.errorMs > AGREE_MS;
  if (!world.shares.judges("lock-ended", hasStepped ? excuseOfStep(world, machines, first, second) : undefined)) return;
  const heldMs = second.trueMs - first.trueMs;
  if (heldMs < LOCK_MS - ERROR_MS) world.fail("lock-ended", `a lock of ${LOCK_MS} ms has a new owner after ${heldMs} ms`);
}

/** A confirmed time steps only if all machines reboot, or if the clocks agree on another. A split alone never moves it. */
function excuseOfStep({ plan }: World, machines: readonly Machine[], first: Grant, second: Grant): Excuse | undefined {
  const isRecent = (atMs: number): boolean => first.nowMs - SETTLING_MS <= atMs && atMs <= second.nowMs;
  const hasRebooted = ({ name }: Machine): boolean =>
    plan.faults.some(
      (fault) =>
        fault.kind === "restart-clock" && fault.reboots && fault.node === name && first.nowMs <= fault.atMs && isRecent(fault.atMs),
    );
  if (machines.every(hasRebooted)) return "time-guessed";
  // A clock that shows 1970 has no vote.
  const offsetsMs = machines.map(({ clock }) => clock.offsetMs).filter((offsetMs) => offsetMs !== -EPOCH_MS);
  const backersOf = ({ errorMs }: Grant): number => offsetsMs.filter((offsetMs) => Math.abs(offsetMs - errorMs) <= NEAR_MS).length;
  if (backersOf(second) === offsetsMs.length && backersOf(first) < offsetsMs.length) return "clocks-agree";
  // Followers take the time from pongs. If the primary fails before the next one, its successor goes on with the old time.
  if (first.isAfterLoneStep === true && backersOf(first) === offsetsMs.length) return "clocks-agree";
  const isUnsettled = [...plan.faults.flatMap(meetingsOf), plan.endMs - ENDING_MS + 5_000].some(isRecent);
  // A long leap outlasts the peers' reports, as a long split does. The first peer to answer is then the only one in reach.
  const meetsAgain = plan.faults.some((fault) => fault.kind === "leap" && fault.byMs > REPORT_VALID_MS && isRecent(fault.atMs));
  return first.isGuessed && (isUnsettled || (meetsAgain && backersOf(second) > 1)) ? "time-guessed" : undefined;
}

/** When the fault shows a guessing node another clock. */
function meetingsOf(fault: PlannedFault): number[] {
  if (fault.kind === "restart-clock" || fault.kind === "clock") return [fault.atMs];
  return fault.kind === "cut" ? [fault.untilMs] : [];
}
