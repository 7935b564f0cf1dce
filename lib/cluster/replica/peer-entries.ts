/**
 * What happens to the keys and values that peers send: what they claim is checked, they are merged, and what changed is told to whoever
 * watches.
 *
 * Each key is merged on its own. If this node's own record of one key is damaged, the others are taken all the same.
 */
import type { MergeOutcome } from "../../core/store/change.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { checkDiskRoom } from "../../core/rows/disk-space.ts";
import { ConcordError } from "../../core/errors.ts";
import { faultOf, PeerFault } from "../../core/wire/fault.ts";
import type { Push } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Store } from "../../core/store/store.ts";
import { CounterDeltas } from "../../core/policy/counter-delta.ts";
import { refusedOf } from "../repair/puller.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Context } from "../../core/data/context.ts";

export interface PushDeps {
  readonly store: Store;
  readonly ownDots: OwnDotsCheck;
  readonly reports: MergeReports;
}

export function takePush({ store, ownDots, reports }: PushDeps, from: string, push: Push, nowMs: number): Output[] {
  const refused = ownDots.refuse(from, push.context);
  const outputs: Output[] = refused ?? [];
  const merged: MergeOutcome[] = [];
  let accepted = refused === undefined;
  const deltas = new CounterDeltas(push.context);
  let lacksShares = false;
  for (const sent of accepted ? push.entries : []) {
    try {
      const record = deltas.restore(store.options.digestKey, sent.key, sent.record, () => store.read(sent.key));
      lacksShares ||= record === undefined;
      if (record === undefined) continue;
      const entry = record === sent.record ? sent : { ...sent, record };
      checkDiskRoom(store.reader, entry);
      merged.push(store.merge(entry, push.context, nowMs));
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      if (accepted || error instanceof DamagedRecordError) outputs.push(refusedOf(from, error));
      accepted = false;
      // If one entry has no room, others may still have.
      if (!(error instanceof DamagedRecordError) && faultOf(error) !== "no-room") break;
    }
  }
  accepted &&= !lacksShares;
  outputs.push(...reports.describe(from, merged), { type: "reply", message: { kind: "push-ack", exchange: push.exchange, accepted } });
  return outputs;
}

/** So many peers are remembered whose clock was reported. */
const TOLD_MAX = 1024;

/**
 * Tells what a merge changed: which keys hold something else now, which hold several values now, and once for each peer that its clock is
 * far ahead.
 */
export class MergeReports {
  readonly #toldFarAhead = new Set<string>();

  /** `isRepair`: there may be thousands. Then only the names are told of keys that are new here. */
  describe(from: string, merged: readonly MergeOutcome[], isRepair = false): Output[] {
    const outputs: Output[] = [];
    const changes: MergeOutcome[] = [];
    const arrived: EntryKey[] = [];
    let farAhead = 0;
    for (const outcome of merged) {
      farAhead += outcome.farAhead;
      if (isRepair && outcome.arrived !== undefined) {
        if (arrived.push(outcome.key) === 1) outputs.push({ type: "arrived", keys: arrived });
        continue;
      }
      const { key, before, after } = outcome;
      if (before === after) continue;
      if (changes.push(outcome) === 1) outputs.push({ type: "changed", changes });
      if (after.length > 1 && after.length > before.length) outputs.push({ type: "event", event: { kind: "sibling-created", key } });
    }
    if (farAhead === 0) return outputs;
    const isFirst = !this.#toldFarAhead.has(from) && this.#toldFarAhead.size < TOLD_MAX;
    if (isFirst) this.#toldFarAhead.add(from);
    outputs.push({ type: "event", event: { kind: "clock-far-ahead", peer: from, siblings: farAhead, isFirst } });
    return outputs;
  }
}

/**
 * Notices when a peer knows more writes of this node than this node has made.
 *
 * Each write has a name that no other write may have: the writer's identity and a number (data/dot.ts). If a peer knows higher numbers,
 * either this node runs on an old copy of its data, while the original went on, or the peer is lying. In both cases this node takes a new
 * identity, so that no name is used twice, and ignores that message. An honest peer will say it again.
 */
export class OwnDotsCheck {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Returns undefined if the peer's context can be believed. */
  refuse(from: string, context: Context): Output[] | undefined {
    const { incarnation, counter, renouncing } = this.#store;
    if (incarnation === undefined || context.highest(incarnation) <= counter) return undefined;
    if (!renouncing.allows()) {
      return [refusedOf(from, new PeerFault("context", "it claims to have seen more writes of this node than there are"))];
    }
    this.#store.renounceIncarnation();
    return [];
  }

  /** Adds an event for each new identity that was taken in this step. */
  withRenounced(peer: string, outputs: Output[]): Output[] {
    const untold = this.#store.renouncing.takeCount();
    if (untold === 0) return outputs;
    const told = Array.from({ length: untold }, (): Output => ({ type: "event", event: { kind: "incarnation-renounced", peer } }));
    return [...told, ...outputs];
  }
}
