/**
 * Checks recorded histories against the promise of a cluster with a primary.
 *
 * The promise is weaker than linearizability in one point: a write without a reply may have been decided on a node that then failed, and
 * arrives when that node returns. Its condition is not evaluated again. All other calls must fit one order.
 */
import { findViolation, type Call, type Step } from "../agree/linearizable.ts";
import { read } from "../agree/steps.ts";
import { lateFromMs, type ReachOf, type Recorded } from "./late-merges.ts";

/** What a write does if it arrives late. */
export interface Merge {
  /** One step for each key, because the keys may arrive one by one. */
  readonly parts: readonly Step[];
  /** It replaces the value. An increment does not, so it cannot undo another change. */
  readonly overwrites: boolean;
}

export interface LateCall extends Call, Recorded {
  readonly merge: Merge;
  /** Its condition is a version token, which also changes when a late value loses against the current one. */
  readonly comparesVersions?: boolean;
}

/** Ends a state in which a late value has lost against the current one. */
const SIBLING = "~";

export function findContradiction(calls: readonly LateCall[], initial: string, reachOf: ReachOf = () => "harmful"): string | undefined {
  const changes = calls.filter(({ step, end }) => step !== read && end !== undefined && end.reply !== "no");
  const expand = (call: LateCall): Call[] => {
    if (call.end !== undefined) return [{ ...call, step: besideSibling(call) }];
    const variant = (steps: readonly Step[], untilMs?: number): Call => ({
      ...call,
      untilMs,
      sameAs: untilMs === undefined && new Set(steps).size === 1 ? steps[0] : undefined,
      effects: (state) => steps.map((step) => step(state.replace(SIBLING, ""))[0]),
    });
    if (reachOf(call) === "prompt") return [variant([call.step], lateFromMs(call))];
    if (reachOf(call) === "whole") return [variant([call.step])];
    const { parts, overwrites } = call.merge;
    const sibling: Step[] = calls.some((one) => one.comparesVersions) ? [(state) => [state + SIBLING, ""]] : [];
    const whole = parts.length === 1 ? [call.step] : [];
    if (reachOf(call) === "harmful" || !overwrites) return parts.map((part) => variant([part, ...whole, ...sibling]));
    const nextChangeMs = Math.min(...changes.map(({ startMs }) => startMs).filter((ms) => ms > lateFromMs(call)));
    return [...parts.map((part) => variant([part, ...whole], nextChangeMs)), variant(sibling)];
  };
  return findViolation(calls.flatMap(expand), initial);
}

function besideSibling({ step, end, comparesVersions }: LateCall): Step {
  return (state) => {
    if (!state.endsWith(SIBLING)) return step(state);
    if (comparesVersions === true && end!.reply === "no") return [state, "no"];
    const [next, reply] = step(state.slice(0, -1));
    return [next + SIBLING === state ? state : next, reply];
  };
}

export interface QueueCall extends Recorded {
  /** `move` pops a job and pushes it to a second list. A reply is the job, or "" for none. `list` replies with all waiting jobs. */
  readonly does: "push" | "pop" | "move" | "list";
  /** The job of a push. */
  readonly job: string;
}

/** The two lists of a queue after all nodes have converged. */
export interface QueueEnd {
  readonly waiting: readonly string[];
  readonly moved: readonly string[];
}

/** Holds after any fault: no acknowledged job vanishes, no move is torn, and no job is invented. */
export function findLostJob(calls: readonly QueueCall[], { waiting, moved }: QueueEnd): string | undefined {
  const pushes = calls.filter(({ does }) => does === "push");
  const present = new Set([...waiting, ...moved, ...jobsTaken(calls, "pop")]);
  const invented = [...present].find((job) => !pushes.some((push) => push.job === job));
  if (invented !== undefined) return `job ${invented} exists, but its push was refused or never sent`;
  const torn = jobsTaken(calls, "move").find((job) => !moved.includes(job));
  if (torn !== undefined) return `job ${torn} was moved, but is not in the second list`;
  const missing = pushes.filter(({ job, end }) => end !== undefined && !present.has(job)).map(({ job }) => job);
  const unanswered = calls.filter(({ does, end }) => does === "pop" && end === undefined).length;
  return missing.length > unanswered ? `jobs ${missing.join()} are gone, but only ${unanswered} pops had no reply` : undefined;
}

/** Holds while there is one primary: each job is handed out once, in the order of the pushes. `moved`: the second list in the end. */
export function findQueueContradiction(
  calls: readonly QueueCall[],
  moved: readonly string[],
  reachOf: ReachOf = () => "harmful",
): string | undefined {
  const taken = [...jobsTaken(calls, "pop"), ...jobsTaken(calls, "move")];
  const twice = taken.find((job, at) => taken.indexOf(job) < at);
  if (twice !== undefined) return `job ${twice} was handed out twice`;
  const seen = new Set(calls.flatMap(({ does, end }) => (does === "push" ? [] : jobsIn(end?.reply ?? ""))));
  const pushedMs = new Map(calls.filter(({ does }) => does === "push").map(({ job, startMs }) => [job, startMs]));
  const expand = (call: QueueCall): Call[] => {
    const { does, job, end } = call;
    const step: Step = does === "push" ? (state) => [[...jobsIn(state), job].join(), "ok"] : does === "list" ? read : popFirst;
    if (end !== undefined) return [{ ...call, step }];
    // No reply depends on this push, and trying all its places would be slow.
    if (does === "push" && !seen.has(job)) return [];
    if (reachOf(call) === "prompt") return [{ ...call, step, untilMs: lateFromMs(call) }];
    if (reachOf(call) === "whole") return [{ ...call, step }];
    // A late job is sorted by the time of its push, and not appended. A late pop removes the job that it took then.
    const insert = (jobs: string[]) => [...jobs, job].map((_, at) => jobs.toSpliced(at, 0, job).join());
    const take = (jobs: string[]) => jobs.flatMap((one, at) => (pushedMs.get(one)! < lateFromMs(call) ? jobs.toSpliced(at, 1).join() : []));
    return [{ ...call, step, effects: (state) => [step(state)[0], ...(does === "push" ? insert : take)(jobsIn(state))] }];
  };
  return findViolation(calls.flatMap(expand), "") ?? findReturnedJob(calls, moved, reachOf);
}

/** A late move puts its job into the second list, although a client has taken that job since. Each such move explains one job. */
function findReturnedJob(calls: readonly QueueCall[], moved: readonly string[], reachOf: ReachOf): string | undefined {
  const moves = calls.filter((call) => call.does === "move" && call.end === undefined && reachOf(call) === "harmful");
  moves.sort((a, b) => a.startMs - b.startMs);
  const takers = calls.filter(({ does, end }) => (does === "pop" || does === "move") && end !== undefined);
  for (const { does, end } of takers.sort((a, b) => a.end!.ms - b.end!.ms)) {
    const extra = moved.filter((job) => job === end!.reply).length - Number(does === "move");
    const causes = moves.splice(0, extra).filter(({ startMs }) => startMs < end!.ms);
    if (causes.length < extra) return `job ${end!.reply} was handed out, and another move put it into the second list`;
  }
  return undefined;
}

function popFirst(state: string): ReturnType<Step> {
  const [first = "", ...rest] = jobsIn(state);
  return [rest.join(), first];
}

function jobsIn(text: string): string[] {
  return text === "" ? [] : text.split(",");
}

function jobsTaken(calls: readonly QueueCall[], how: "pop" | "move"): string[] {
  return calls.flatMap(({ does, end }) => (does === how && end !== undefined && end.reply !== "" ? end.reply : []));
}

/** Writes that each leave their own trace, so that a merge must keep all of them. */
export interface Tally {
  readonly acknowledged: string[];
  readonly unknown: string[];
}

/** Holds after any fault. `stored`: the members of the set that the writes were added to. */
export function findLostWrite({ acknowledged, unknown }: Tally, stored: readonly string[]): string | undefined {
  const [present, sent] = [new Set(stored), new Set([...acknowledged, ...unknown])];
  const lost = acknowledged.filter((one) => !present.has(one));
  if (lost.length > 0) return `${lost.length} of ${acknowledged.length} acknowledged writes are lost: ${lost.slice(0, 10).join()}`;
  const invented = stored.find((one) => !sent.has(one));
  return invented === undefined ? undefined : `the write ${invented} was refused or never sent, but took effect`;
}

/** Holds after any fault: the counter has each acknowledged increment once, and each unanswered one at most once. */
export function findMiscount(increments: readonly Pick<Call, "end">[], total: number): string | undefined {
  const least = increments.filter(({ end }) => end !== undefined).length;
  if (total >= least && total <= increments.length) return undefined;
  return `the counter is ${total} after ${least} acknowledged and ${increments.length - least} unanswered increments`;
}
