/**
 * Messages of repairs. A peer's question is answered; a peer's answer goes to the repair or comparison that asked for it. Either may show
 * that this node lacks something and should ask next.
 */
import { ConcordError } from "../../core/errors.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import type { Membership } from "../membership/membership.ts";
import type { Comparer } from "../repair/comparer.ts";
import type { Freeze } from "../repair/handoff.ts";
import { refusedOf, type Puller, type PullerStep } from "../repair/puller.ts";
import type { Sketches } from "../repair/sketches.ts";
import type { AnswerOptions } from "../repair/answer.ts";
import { RepairAnswers, isBetterAnsweredLater } from "../repair/responder.ts";
import type { MergeReports, OwnDotsCheck } from "./peer-entries.ts";

export type { AnswerOptions } from "../repair/answer.ts";

export interface RepairMessagesDeps {
  readonly store: Store;
  readonly membership: Membership;
  readonly sketches: Sketches;
  readonly puller: Puller;
  readonly comparer: Comparer;
  readonly freeze: Freeze;
  readonly ownDots: OwnDotsCheck;
  readonly reports: MergeReports;
  readonly options: AnswerOptions;
}

/** A peer may have to wait so long for an answer because this node is going to repair from it first. */
const SILENT_MAX_MS = 15_000;

export class RepairMessages {
  readonly #deps: RepairMessagesDeps;
  /** Peers that have to wait for that, and since when. */
  readonly #silentSinceMs = new Map<string, number>();
  readonly #answers: RepairAnswers;

  constructor(deps: RepairMessagesDeps) {
    this.#deps = deps;
    this.#answers = new RepairAnswers(deps.store, deps.sketches, deps.options);
  }

  /** This node has lost writes to a damaged disk. Everything that relies on them is broken off. */
  abandon(now: Now): Output[] {
    this.#answers.abandon();
    return this.#deps.puller.abandon(now);
  }

  onRequest(from: string, request: RepairRequest, now: Now): Output[] {
    const { store, membership, puller } = this.#deps;
    if (!this.#answers.hasBegun(request)) {
      const refused = this.#deps.ownDots.refuse(from, request.seen);
      if (refused !== undefined) return refused;
      if (this.#isToWait(from, request, now)) return [];
    }
    const answer = this.#answers.step(request);
    if (answer === undefined) return [{ type: "again" }];
    if (answer instanceof ConcordError) return [refusedOf(from, answer)];
    const extras = { gone: store.tally.gone, mark: this.#deps.freeze.mark };
    const outputs: Output[] = [{ type: "reply", message: answer.more ? answer : { ...answer, extras } }];
    if (answer.entries.length > 0) {
      const bytes = answer.entries.reduce((sum, entry) => sum + entry.key.length + entry.record.length, 0);
      outputs.push({ type: "event", event: { kind: "repair-answered", peer: from, entries: answer.entries.length, bytes } });
    }
    if (membership.find(from) !== undefined) puller.onAnswered(from, answer.more, now);
    // With its question the peer tells what it has seen. If that is more than this node has seen, this node should ask next. If it is not, the peer
    // will probably hold the same as soon as it has merged the last page.
    if (membership.find(from)?.isUp === true && !store.context.covers(request.seen)) puller.schedule(from, false, now);
    else if (!answer.more && request.bytesMax > 0) puller.postpone(from, now);
    return outputs;
  }

  /** Whether the peer has to wait until this node has repaired from it. Not if it only compares, is not reachable, or has waited long enough. */
  #isToWait(from: string, request: RepairRequest, { monotonicMs }: Now): boolean {
    const { store, membership, puller } = this.#deps;
    if (request.bytesMax === 0) return false;
    if (!isBetterAnsweredLater(store, request)) {
      this.#silentSinceMs.delete(from);
      return false;
    }
    if (membership.find(from)?.isUp !== true || !puller.willRepairFrom(from)) return false;
    if (puller.activePeer === from) return true;
    const sinceMs = this.#silentSinceMs.get(from) ?? monotonicMs;
    this.#silentSinceMs.set(from, sinceMs);
    return monotonicMs - sinceMs < SILENT_MAX_MS;
  }

  /** A comparison changes nothing, so its answer need not be checked. */
  onAnswer(from: string, answer: RepairAnswer, now: Now): Output[] {
    const { puller, comparer, ownDots } = this.#deps;
    const compared = comparer.onAnswer(answer, now);
    if (compared !== undefined) return compared;
    // The answer repeats what this node has said. Only what is new in it can claim too much.
    const refused = ownDots.refuse(from, answer.context.gained) ?? ownDots.refuse(from, answer.covered);
    if (refused !== undefined) return [...refused, ...puller.onPeerDown(from, now)];
    return this.afterPull(from, puller.onAnswer(answer, now), now);
  }

  /** When a repair has ended, the next one can begin. */
  afterPull(from: string, step: PullerStep, now: Now): Output[] {
    const { puller, reports } = this.#deps;
    const outputs = [...reports.describe(from, step.merged, true), ...step.outputs];
    const ended = step.outputs.some((output) => output.type === "event" && output.event.kind === "repair-ended");
    if (ended) outputs.push(...puller.onTick(now));
    return outputs;
  }
}
