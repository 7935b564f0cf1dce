/**
 * Keeps a new or emptied node from being ready until it holds its share. Otherwise an orchestrator would go on to replace the next disk.
 *
 * A node that starts without data is marked, and a node without the mark is filled. The mark is stored, and pings carry it, because neither
 * a count nor a context shows whether a copy is partial. A node that has once held its share stays filled, also when a ring gives it more.
 */
import type { ReplicaEvent } from "../../core/interface/output.ts";
import { FILLED } from "../../core/wire/fill-state.ts";
import type { Peer, Replica } from "../replica/replica.ts";
import { FullShare } from "./full-share.ts";
import type { FillingMark, Progress, Share } from "./share.ts";

export interface MarkStorage {
  readonly mark: FillingMark | undefined;
  /** Durable when it returns. Undefined removes the mark. */
  save(mark: FillingMark | undefined): void;
}

export interface Filling {
  /** As of the last event or tick. */
  readonly state: Progress["kind"];
  /** Set in the state `filling`. */
  readonly why: string | undefined;
  /** The peers whose data the node waits for. None on a ring. */
  sources(): Peer[];
  onEvent(event: ReplicaEvent): void;
  onTick(): void;
}

export const NOT_JOINED = "this node is new, and the cluster that it is to join has never answered";

/** Call this before the node's first write. Undefined for a node that starts filled. */
export function createFilling(replica: Replica, storage: MarkStorage | undefined, ringShare: Share | undefined): Filling | undefined {
  let mark = storage?.mark;
  const share: Share = ringShare ?? new FullShare(replica, mark);
  if (!share.isEmpty && mark === undefined) return undefined;
  // A ring proves each partition by itself, so it only continues a wait that has begun.
  const isResumed = share.isEmpty || ringShare === undefined || mark?.hasWaited === true;
  let progress: Progress = { kind: isResumed ? "unknown" : "filled" };

  const publish = (): void => {
    const hasWaited = mark?.hasWaited === true || progress.kind === "filling";
    const next = progress.kind === "filled" ? undefined : { hasWaited, sources: share.sources ?? [] };
    if (JSON.stringify(next) !== JSON.stringify(mark)) storage?.save(next);
    mark = next;
    replica.fillState = mark === undefined ? FILLED : { isFilled: false, sources: mark.sources };
  };
  const update = (event?: ReplicaEvent): void => {
    if (progress.kind === "filled") return;
    if (event !== undefined) share.onEvent?.(event);
    progress = share.progress();
    publish();
  };
  // A ring's node has no table before that answer, and refuses requests for that reason.
  const current = (): Progress =>
    ringShare === undefined && progress.kind === "unknown" && replica.members.awaitsFirstAnswer
      ? { kind: "filling", why: NOT_JOINED }
      : progress;
  publish();
  return {
    get state() {
      return current().kind;
    },
    get why() {
      const now = current();
      return now.kind === "filling" ? now.why : undefined;
    },
    sources: () => share.sourceMembers?.() ?? [],
    onEvent: update,
    onTick: () => update(),
  };
}
