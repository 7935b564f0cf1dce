/**
 * Checks recorded histories against the promise of a cluster with a primary.
 *
 * The promise is weaker than linearizability in one point: a write without a reply may have been decided on a node that then failed, and
 * arrives when that node returns. Its condition is not evaluated again. All other calls must fit one order.
 */
import { findViolation, type Call, type Step } from "../agree/linearizable.ts";

/** A call with the step that it performs if it arrives late. */
export interface LateCall extends Call {
  readonly late: Step;
}

export function findContradiction(calls: readonly LateCall[], initial: string): string | undefined {
  return findViolation(
    calls.map((call) => (call.end === undefined ? { ...call, step: call.late } : call)),
    initial,
  );
}

export interface QueueCall extends Omit<Call, "step"> {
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

/** Holds after a single failure: each job is handed out once, and acknowledged jobs in the order of their pushes. */
export function findQueueContradiction(calls: readonly QueueCall[]): string | undefined {
  const taken = [...jobsTaken(calls, "pop"), ...jobsTaken(calls, "move")];
  const twice = taken.find((job, at) => taken.indexOf(job) < at);
  if (twice !== undefined) return `job ${twice} was handed out twice`;
  // A late job is sorted by the time of its push, and not appended. So the order is checked without those jobs.
  const late = new Set(calls.filter(({ does, end }) => does === "push" && end === undefined).map(({ job }) => job));
  const ordered = calls.flatMap(({ does, job, end, ...call }): Call[] => {
    if (does === "push") return late.has(job) ? [] : [{ ...call, end, step: (state) => [[...jobsIn(state), job].join(), "ok"] }];
    if (does !== "list") return end !== undefined && late.has(end.reply) ? [] : [{ ...call, end, step: popFirst }];
    const reply = jobsIn(end!.reply).filter((one) => !late.has(one));
    return [{ ...call, end: { ms: end!.ms, reply: reply.join() }, step: (state) => [state, state] }];
  });
  return findViolation(ordered, "");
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
