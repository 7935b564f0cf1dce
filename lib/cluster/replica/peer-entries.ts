/**
 * Handles entries received from peers: validates the peer's claims, merges the entries, and reports the changes to watchers.
 *
 * Each key is merged independently. A damaged local record of one key does not block the others.
 */
import { Arrival } from "../../core/store/arrival.ts";
import type { MergeOutcome } from "../../core/store/change.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { checkDiskSpace } from "../../core/rows/disk-space.ts";
import { pushWorksOff } from "../../core/rows/work-off.ts";
import { ConcordError } from "../../core/errors.ts";
import { faultOf, PeerFault } from "../../core/wire/fault.ts";
import type { Push, WireEntry } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Store } from "../../core/store/store.ts";
import { CounterDeltas } from "../../core/policy/counter-delta.ts";
import { refusedOf } from "../repair/puller.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { nameOfEntry } from "../../core/data/reserved-keys.ts";
import type { Context } from "../../core/data/context.ts";

export interface PushDeps {
  readonly store: Store;
  readonly ownDots: OwnDotsCheck;
  readonly reports: MergeReports;
  readonly hides: ((key: string) => boolean) | undefined;
}

export interface Received {
  readonly outputs: Output[];
  readonly accepted: boolean;
}

/** Merges the whole push in one step, so that its entries become durable and visible together. */
export function receivePush({ store, ownDots, reports, hides }: PushDeps, from: string, push: Push, nowMs: number): Received {
  const refused = ownDots.refuse(from, push.context);
  if (refused !== undefined) return { outputs: refused, accepted: false };
  const entries = withoutDeltas(store, push);
  if (entries === undefined) return { outputs: [], accepted: false };
  if (entries instanceof ConcordError) return { outputs: [refusedOf(from, entries)], accepted: false };
  const outputs: Output[] = [];
  const merged: MergeOutcome[] = [];
  const usesReserve = pushWorksOff(entries);
  let accepted = true;
  for (const entry of entries) {
    try {
      checkDiskSpace(store.reader, entry, usesReserve);
      merged.push(store.merge(entry, push.context, nowMs));
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      if (accepted || error instanceof DamagedRecordError) outputs.push(refusedOf(from, error));
      accepted = false;
      // Other entries may still fit when one exceeds a size limit.
      if (!(error instanceof DamagedRecordError) && faultOf(error) !== "no-room") break;
    }
  }
  // A hidden value is stored, so that the digests agree, but it is no copy that the writer could read.
  const hasHidden = push.entries.some(({ key, record }) => record.length > 0 && hides?.(nameOfEntry(key)) === true);
  return { outputs: outputs.concat(reports.describe(from, merged)), accepted: accepted && !hasHidden };
}

/** Undefined if a counter cannot be restored from the shares held here. The sender then repeats the push with full values. */
function withoutDeltas(store: Store, { entries, context }: Push): WireEntry[] | ConcordError | undefined {
  const deltas = new CounterDeltas(context);
  const whole: WireEntry[] = [];
  try {
    for (const entry of entries) {
      const record = deltas.restore(store.options.digestKey, entry.key, entry.record, () => store.read(entry.key));
      if (record === undefined) return undefined;
      whole.push(record === entry.record ? entry : { ...entry, record });
    }
  } catch (error) {
    if (error instanceof ConcordError) return error;
    throw error;
  }
  return whole;
}

/** Limit on the peers remembered as already reported for clock skew. */
const REPORTED_PEERS_MAX = 1024;

/** Turns merge outcomes into outputs: changed keys, new conflicts, and peers whose clock is far ahead. */
export class MergeReports {
  readonly #reportedFarAhead = new Set<string>();
  readonly #onMerged: (from: string) => void;

  constructor(onMerged: (from: string) => void) {
    this.#onMerged = onMerged;
  }

  /** If `isRepair` is true, there may be thousands of outcomes, so keys that are new to this node are reported by name only. */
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
      // Reading the siblings of an arrival would decode them. It always changes its key, and leaves one value.
      const isArrival = outcome instanceof Arrival;
      if (!isArrival && outcome.before === outcome.after) continue;
      if (changes.push(outcome) === 1) outputs.push({ type: "changed", changes });
      if (!isArrival && outcome.after.length > Math.max(1, outcome.before.length))
        outputs.push({ type: "event", event: { kind: "sibling-created", key: outcome.key } });
    }
    if (outputs.length > 0) this.#onMerged(from);
    if (farAhead === 0) return outputs;
    const isFirst = !this.#reportedFarAhead.has(from) && this.#reportedFarAhead.size < REPORTED_PEERS_MAX;
    if (isFirst) this.#reportedFarAhead.add(from);
    outputs.push({ type: "event", event: { kind: "clock-far-ahead", peer: from, siblings: farAhead, isFirst } });
    return outputs;
  }
}

/**
 * Detects a peer that claims to have seen more of this node's writes than this node has made.
 *
 * A dot (incarnation and counter) must be unique. If a peer knows higher counters, either this node runs on an old copy of its data or the
 * peer is faulty. In both cases this node rotates its incarnation, so that no dot is reused, and ignores the message. A correct peer will
 * retry.
 */
export class OwnDotsCheck {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Returns undefined if the peer's context is plausible. */
  refuse(from: string, context: Context): Output[] | undefined {
    const { incarnation, counter, rotations } = this.#store;
    if (incarnation === undefined || context.highest(incarnation) <= counter) return undefined;
    if (!rotations.allows()) {
      return [refusedOf(from, new PeerFault("context", "it claims to have seen writes that this node never made"))];
    }
    this.#store.rotateIncarnation();
    return [];
  }

  /** Adds an event for each incarnation rotation in this step. */
  withRotationEvents(peer: string, outputs: Output[]): Output[] {
    const rotations = this.#store.rotations.takeCount();
    if (rotations === 0) return outputs;
    const events = Array.from({ length: rotations }, (): Output => ({ type: "event", event: { kind: "incarnation-rotated", peer } }));
    return [...events, ...outputs];
  }
}
