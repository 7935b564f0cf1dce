/**
 * Keeps a new or emptied node from being ready until it holds its share. Otherwise an orchestrator would go on to replace the next disk.
 *
 * A node only waits for data that it has seen on another node since it started. So the node with the most data never waits, and neither
 * does one whose peers are all down. A node that has once held its share stays ready, also when a ring gives it more.
 */
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import { sameSummary } from "../../core/wire/message.ts";
import type { ClusterMember, Replica } from "../replica/replica.ts";

/** Stored while the node fills, so that a restart does not end the wait. */
export interface FillingMark {
  readonly isSet: boolean;
  set(isFilling: boolean): void;
}

export interface Filling {
  /** As of the last event or tick. */
  readonly state: Progress["kind"];
  /** Set in the state `filling`. */
  readonly why: string | undefined;
  /** The peers whose data the node waits for. None on a ring. */
  sources(): ClusterMember[];
  onEvent(event: ReplicaEvent): void;
  onTick(): void;
}

/** `unknown`: no other node has shown data, so there is nothing to wait for yet. */
type Progress = { readonly kind: "unknown" | "filled" } | { readonly kind: "filling"; readonly why: string };

export interface Share {
  /** The node has started without data. */
  readonly isEmpty: boolean;
  progress(): Progress;
  sources?(): ClusterMember[];
  onEvent?(event: ReplicaEvent): void;
}

/** Undefined for a node that starts with its share. */
export function createFilling(replica: Replica, mark: FillingMark | undefined, ringShare: Share | undefined): Filling | undefined {
  let isMarked = mark?.isSet === true;
  const isEmpty = ringShare?.isEmpty ?? replica.store.context.isEmpty;
  if (!isEmpty && !isMarked) return undefined;
  const share = ringShare ?? fullShare(replica, isMarked);
  let progress: Progress = { kind: "unknown" };

  const update = (): void => {
    if (progress.kind === "filled") return;
    progress = share.progress();
    if (progress.kind === "unknown" || isMarked === (progress.kind === "filling")) return;
    isMarked = !isMarked;
    mark?.set(isMarked);
  };
  return {
    get state() {
      return progress.kind;
    },
    get why() {
      return progress.kind === "filling" ? progress.why : undefined;
    },
    sources: () => share.sources?.() ?? [],
    onEvent(event) {
      if (progress.kind !== "filled") share.onEvent?.(event);
      update();
    },
    onTick: update,
  };
}

/** After these results the node has all values of the peer that it has not refused, although it may keep some that the peer has deleted. */
const RECEIVED_ALL: readonly RepairReceipt["result"][] = ["joined", "too-many-drops", "differs"];

/** Counts only choose the peers to wait for. The wait ends with a complete repair, or with an equal digest and context. */
function fullShare({ membership, placement, store }: Replica, wasFilling: boolean): Omit<Share, "isEmpty"> {
  /** The processes that have been compared, and those that had more values then. Under writes, later counts differ all the time. */
  const met = new WeakMap<ClusterMember, string>();
  const ahead = new Set<ClusterMember>();
  let hasCopied = false;
  /** From before the first write of the cluster, which may have gone on without this node. */
  const pointWhenEmpty = store.context.isEmpty ? store.history?.point : undefined;
  const hasMore = ({ summary }: ClusterMember): boolean => (summary?.count ?? 0) > placement.summary().count;

  const onCopied = (source: ClusterMember): void => {
    // An empty peer may have lost its disk too.
    if (placement.summary().count === 0) {
      ahead.delete(source);
      return;
    }
    hasCopied = true;
    if (ahead.delete(source)) for (const other of ahead) if (!other.isUp || !hasMore(other)) ahead.delete(other);
  };
  const compare = (member: ClusterMember): void => {
    if (!member.isUp || member.summary === undefined) return;
    if (met.get(member) !== member.instance) {
      met.set(member, member.instance);
      // A partial copy may have as many values as its source, if that has deleted some since.
      if (wasFilling ? member.summary.count > 0 : hasMore(member)) ahead.add(member);
    } else if (store.context.isEmpty) {
      // A process that has shown data can only look empty in a ping that was overtaken.
      return;
    }
    if (sameSummary(member.summary, placement.summary())) onCopied(member);
  };
  return {
    sources: () => [...ahead],
    onEvent(event) {
      if (event.kind !== "repair-ended" || !RECEIVED_ALL.includes(event.receipt.result) || event.receipt.refused > 0) return;
      const source = membership.find(event.receipt.peer);
      if (source !== undefined) onCopied(source);
    },
    progress() {
      // A point proves a whole copy of the voters' history, and nothing else does.
      if (store.history !== undefined && store.history.point === undefined) return { kind: "filling", why: COPYING };
      if (store.history?.point !== pointWhenEmpty && store.history !== undefined) return { kind: "filled" };
      const members = membership.members();
      for (const member of members) compare(member);
      for (const member of ahead) if (!members.includes(member)) ahead.delete(member);
      if (ahead.size === 0) return { kind: hasCopied && members.every(({ status }) => status !== "unknown") ? "filled" : "unknown" };
      const isStuck = [...ahead].every(({ isUp }) => !isUp);
      return { kind: "filling", why: `${COPYING}${isStuck ? SOURCE_DOWN : ""}` };
    },
  };
}

const COPYING = "this node is still copying the data of its peers";

export const SOURCE_DOWN = ", from a node that is down; start that node, or forget it";
