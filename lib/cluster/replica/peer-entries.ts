/** Receives a push: checks what the peer claims, and merges its entries. */
import type { MergeOutcome } from "../../core/store/change.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { checkDiskSpace } from "../../core/rows/disk-space.ts";
import { isConsumingPush } from "../../core/rows/consuming-writes.ts";
import { ConcordError } from "../../core/errors.ts";
import { faultOf, PeerFault } from "../../core/wire/fault.ts";
import type { Push, WireEntry } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { MergeReports } from "../../core/store/merge-reports.ts";
import type { Store } from "../../core/store/store.ts";
import { Deltas } from "../../core/policy/delta.ts";
import { PUSH_BYTES_MAX } from "../../core/wire/push-limits.ts";
import { refusedOf } from "../repair/puller.ts";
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
  const restored = withoutDeltas(store, push);
  if (restored.kind === "needs-full-values") return { outputs: [], accepted: false };
  if (restored.kind === "failed") return { outputs: [refusedOf(from, restored.error)], accepted: false };
  const { merged, errors } = mergeEach(store, restored.entries, push.context, nowMs);
  // Each damaged record must be reported, so that it is repaired. Of the other errors, one is enough.
  const refusals = errors.filter((error, at) => at === 0 || error instanceof DamagedRecordError).map((error) => refusedOf(from, error));
  // A hidden value is stored, so that the digests agree, but it is no copy that the writer could read.
  const hasHidden = push.entries.some(({ key, record }) => record.length > 0 && hides?.(nameOfEntry(key)) === true);
  return { outputs: [...refusals, ...reports.describe(from, merged)], accepted: errors.length === 0 && !hasHidden };
}

type Restored =
  | { readonly kind: "whole"; readonly entries: readonly WireEntry[] }
  /** A value cannot be restored from those held here. The sender then repeats the push without deltas. */
  | { readonly kind: "needs-full-values" }
  | { readonly kind: "failed"; readonly error: ConcordError };

function withoutDeltas(store: Store, { entries, context }: Push): Restored {
  const deltas = new Deltas(context);
  const whole: WireEntry[] = [];
  let restoredBytes = 0;
  try {
    for (const entry of entries) {
      // A sender counts the full values towards this limit. A faulty one could name gigabytes in a small push.
      const record = restoredBytes > PUSH_BYTES_MAX ? undefined : deltas.restore(entry.key, entry.record, store);
      if (record === undefined) return { kind: "needs-full-values" };
      if (record !== entry.record) restoredBytes += record.length;
      whole.push(record === entry.record ? entry : { ...entry, record });
    }
  } catch (error) {
    if (error instanceof ConcordError) return { kind: "failed", error };
    throw error;
  }
  return { kind: "whole", entries: whole };
}

function mergeEach(store: Store, entries: readonly WireEntry[], context: Context, nowMs: number) {
  const merged: MergeOutcome[] = [];
  const errors: ConcordError[] = [];
  const usesReserve = isConsumingPush(entries);
  for (const entry of entries) {
    try {
      checkDiskSpace(store.reader, entry, usesReserve);
      merged.push(store.merge(entry, context, nowMs));
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      errors.push(error);
      if (!concernsOneEntry(error)) break;
    }
  }
  return { merged, errors };
}

/** A damaged local record, or a value that does not fit, says nothing about the other entries. Any other error is the peer's fault. */
function concernsOneEntry(error: ConcordError): boolean {
  return error instanceof DamagedRecordError || faultOf(error) === "no-room";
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
