/**
 * Anti-entropy across partitions. Each copy decides which peers to repair from; this file finds the differences, lets one repair run at a
 * time, and paces the repairs that fill a copy.
 *
 * The log and the operator see one repair per peer: the results of consecutive repairs are added up until no further one is due.
 */
import type { Output, RepairReceipt, ReplicaEvent, StalledRepair } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Summary } from "../../core/wire/message.ts";
import { NO_FIGURES, type PullFigures } from "../repair/pull-counts.ts";
import type { Alarm } from "./alarm.ts";
import type { Copies, RingCopy } from "./copies.ts";
import { hintFrom } from "./moves.ts";
import type { Pace } from "./pace.ts";
import { isReady, type RingPeer } from "./peers.ts";

export interface RepairsOptions {
  readonly pingEveryMs: number;
}

const STALL_REPORT_EVERY_MS = 600_000;

/** From best to worst. A sum of repairs has the worst of their results. */
const RESULTS: readonly RepairReceipt["result"][] = ["joined", "behind", "differs", "interrupted", "too-many-drops"];

type Sum = Omit<RepairReceipt, "number">;

export class Repairs {
  /** True only while `startNext` offers the turn to a copy. */
  isTurnOffered = false;
  endedCount = 0;
  readonly #copies: Copies;
  readonly #options: RepairsOptions;
  readonly #pace: Pace;
  readonly #alarm: Alarm;
  #last: RingCopy | undefined;
  /** By peer. Undefined while its first repair is running. */
  readonly #sums = new Map<string, Sum | undefined>();
  /** When the running repair sent its last request; undefined before the first. */
  #requestMs: number | undefined;
  #resting: { readonly request: Output; readonly untilMs: number } | undefined;
  #stallReportedMs = -Infinity;

  constructor(copies: Copies, options: RepairsOptions, pace: Pace, alarm: Alarm) {
    this.#copies = copies;
    this.#options = options;
    this.#pace = pace;
    this.#alarm = alarm;
  }

  /** The copy that is being repaired. */
  get active(): RingCopy | undefined {
    return this.#last?.puller.activePeer === undefined ? undefined : this.#last;
  }

  stalled(now: Now): StalledRepair[] {
    const all = this.#copies.all.flatMap(({ puller }) => puller.stalls.list(now));
    return [...new Map(all.sort((a, b) => b.sinceMs - a.sinceMs).map((stall) => [stall.peer, stall])).values()];
  }

  /**
   * Compares the ready copies that this node shares with the peer. A difference is usually a write in transit, so a repair waits until
   * it is seen again, except at the first contact.
   */
  compare(peer: RingPeer, summary: Summary, isFirst: boolean, now: Now): Output[] {
    const { member } = peer;
    const { address } = member;
    const { monotonicMs } = now;
    let differs = false;
    member.keptUpMs = monotonicMs;
    for (const copy of this.#sharedWith(peer)) {
      const theirs = peer.copies[copy.partition]!;
      const sinceMs = copy.differsSinceMs.get(address) ?? monotonicMs;
      copy.differsSinceMs.delete(address);
      const isEqual = theirs.tag === copy.fingerprint;
      copy.onCompared(member, isEqual, now);
      const keepsUp = !isEqual && !isFirst && copy.keepsUp(address, now);
      if (isEqual || keepsUp) copy.keptUpMs.set(address, monotonicMs);
      // If this node's last writes were not pushed, no later push shows the gap, and the busy peer would postpone its repair.
      if (keepsUp && copy.pusher.hasLost(address, -Infinity)) copy.pusher.announceGaps(now);
      member.keptUpMs = Math.min(member.keptUpMs, copy.keptUpMs.get(address) ?? -Infinity);
      if (isEqual) copy.puller.onEqual(address);
      else {
        differs = true;
        const isLasting = monotonicMs - sinceMs >= this.#options.pingEveryMs / 2 && !copy.postponement.explains(address, now);
        if (isFirst || isLasting) copy.puller.schedule(address, true, now, hintFrom(theirs));
        else copy.differsSinceMs.set(address, sinceMs);
      }
    }
    const wasInSync = member.isInSync;
    member.summary = summary;
    member.comparedMs ??= monotonicMs;
    member.differed = !differs ? 0 : isFirst ? 2 : member.differed + 1;
    if (!differs) member.agreedMs = monotonicMs;
    const kind = differs ? (member.differed === 2 ? "differs" : undefined) : wasInSync ? undefined : "in-sync";
    return kind === undefined ? [] : [{ type: "event", event: { kind, peer: address } }];
  }

  /** An operator's repair of all shared partitions. It ends with one receipt, even if there are none. */
  request(address: string, peer: RingPeer | undefined, acceptsRemovals: boolean, now: Now): void {
    const shared = peer === undefined ? [] : this.#sharedWith(peer);
    for (const { puller } of shared) puller.scheduleNow(address, now, { acceptsRemovals });
    if (shared.length > 0 || this.#sums.has(address)) return;
    const [result, why] = peer === undefined ? NOT_IN_RING : NOTHING_SHARED;
    this.#sums.set(address, { peer: address, kind: "delta", why, result, ...NO_FIGURES, tookMs: 0, endedMs: now.wallMs });
  }

  /** Starts the next repair if none is running, and sends a request whose rest is over. */
  startNext(now: Now): Output[] {
    if (this.active !== undefined) return this.#endRest(now);
    this.#resting = undefined;
    this.#requestMs = undefined;
    const after = this.#last?.partition ?? -1;
    const waiting = this.#copies.all.filter((copy) => copy.puller.scheduledCount > 0 && this.#mayRepair(copy));
    const outputs: Output[] = [];
    for (const copy of [
      ...waiting.filter(({ partition }) => partition > after),
      ...waiting.filter(({ partition }) => partition <= after),
    ]) {
      this.#last = copy;
      this.isTurnOffered = true;
      outputs.push(...this.#copies.run(copy, now, () => copy.puller.onTick(now)));
      this.isTurnOffered = false;
      if (copy.puller.activePeer !== undefined) return outputs;
    }
    for (const sum of this.#sums.values())
      if (sum !== undefined)
        outputs.push({ type: "event", event: { kind: "repair-ended", receipt: { number: ++this.endedCount, ...sum } } });
    this.#sums.clear();
    return outputs;
  }

  /** Returns the outputs to send in place of the running repair's next request. */
  pace(copy: RingCopy, request: Output, now: Now): Output[] {
    const tookMs = now.monotonicMs - (this.#requestMs ?? now.monotonicMs);
    const restMs = this.#copies.stateOf(copy) === "filling" ? this.#pace.takeRest(copy.puller.activePeer!, tookMs) : 0;
    this.#resting = { request, untilMs: now.monotonicMs + restMs };
    return this.#endRest(now);
  }

  /** Returns whether the event is passed on. */
  onEvent(event: Extract<ReplicaEvent, { kind: "repair-started" | "repair-ended" | "repair-stalled" }>, { monotonicMs }: Now): boolean {
    if (event.kind === "repair-stalled") {
      if (monotonicMs - this.#stallReportedMs < STALL_REPORT_EVERY_MS) return false;
      this.#stallReportedMs = monotonicMs;
      return true;
    }
    if (event.kind === "repair-ended") {
      const { number: _, ...receipt } = event.receipt;
      this.#sums.set(receipt.peer, added(this.#sums.get(receipt.peer), receipt));
      return false;
    }
    if (this.#sums.has(event.peer)) return false;
    this.#sums.set(event.peer, undefined);
    return true;
  }

  /** Filling a copy on a full disk would fetch all its values, only to refuse them. */
  #mayRepair(copy: RingCopy): boolean {
    return !this.#pace.waitsForSpace || this.#copies.stateOf(copy) !== "filling";
  }

  #endRest(now: Now): Output[] {
    if (this.#resting === undefined) return [];
    const { request, untilMs } = this.#resting;
    if (now.monotonicMs < untilMs) return this.#alarm.at(untilMs, now);
    this.#resting = undefined;
    this.#requestMs = now.monotonicMs;
    return [request];
  }

  #sharedWith(peer: RingPeer): RingCopy[] {
    return this.#copies.all.filter((copy) => this.#copies.stateOf(copy) === "ready" && isReady(peer, copy.partition));
  }
}

const NOT_IN_RING = ["interrupted", "it is not part of this ring"] as const;
const NOTHING_SHARED = ["joined", "it holds none of this node's partitions"] as const;

/** The strategy and its reason are those of the repair that received the most. */
function added(sum: Sum | undefined, next: Sum): Sum {
  if (sum === undefined) return next;
  const figures = (Object.keys(NO_FIGURES) as (keyof PullFigures)[]).map((name) => [name, sum[name] + next[name]] as const);
  const result = RESULTS.indexOf(next.result) > RESULTS.indexOf(sum.result) ? next.result : sum.result;
  const { kind, why } = next.entriesIn > sum.entriesIn ? next : sum;
  return { ...next, ...Object.fromEntries(figures), result, kind, why, tookMs: sum.tookMs + next.tookMs };
}
