/**
 * The last hour on this node, for diagnosis after an incident: when each peer was in sync, what repairs transferred and why, and how many
 * requests were served or rejected.
 *
 * The history is bounded and kept in memory only. Peers and repairs are recorded when they change. The request counters are sampled once a
 * minute. Times are stored as monotonic time, and reported as cluster time.
 */
import type { HistoryView, RejectedRequest, RepairCause, RequestCounts, SyncSpan } from "../../core/interface/node-report.ts";
import { LATENCY_BOUNDS_S, type ClientRequests } from "../../net/listener/meter.ts";
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import type { Clock } from "../../core/ports.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { BoundedMap } from "../../core/bounded-map.ts";
import { HOUR_MS } from "../../core/durations.ts";

const MINUTE_MS = 60_000;
/** The maximum number of spans per peer. Enough for a change every four seconds. */
const SPANS_MAX = 1_000;
const PEERS_MAX = 64;
const REPAIRS_MAX = 100;
const REJECTIONS_MAX = 20;

interface Minute extends RequestCounts {
  readonly fromMs: number;
}

export interface History {
  onEvent(event: ReplicaEvent): void;
  /** Call about once a second. */
  onTick(): void;
  onRefused(rejection: RejectedRequest): void;
  /** The 99th percentile of the latency in the current minute. Undefined without requests. */
  readonly slowMs: number | undefined;
  view(membership: Pick<Membership, "find">): Omit<HistoryView, "popped" | "limits">;
}

/** `requests` returns the totals since startup. */
export function createHistory(clock: Clock, requests: () => ClientRequests): History {
  const startedMs = clock.now().monotonicMs;
  const spans = new BoundedMap<string, SyncSpan[]>(PEERS_MAX);
  const repairs: (RepairCause & { readonly receipt: RepairReceipt; readonly endedMs: number })[] = [];
  /** The cause of each running repair, by peer. Recorded at the start, because a ping may mark the peer in sync before the repair ends. */
  const causes = new Map<string, RepairCause>();
  const refusals: (RejectedRequest & { readonly fromMs: number })[] = [];
  const minutes: Minute[] = [];
  let before: ClientRequests = { reads: 0, writes: 0, refused: 0, buckets: [] };
  let minuteMs = startedMs;

  const startSpan = (peer: string, is: SyncSpan["is"]): void => {
    const { monotonicMs: fromMs } = clock.now();
    const all = spans.get(peer) ?? [];
    if (all.at(-1)?.is === is) return;
    all.push({ fromMs, is });
    // Drop the spans that ended more than an hour ago.
    while (all.length > SPANS_MAX || (all.length > 1 && all[1]!.fromMs < fromMs - HOUR_MS)) all.shift();
    spans.set(peer, all);
  };
  const causeOf = (peer: string): RepairCause => {
    const all = spans.get(peer) ?? [];
    const agreed = all.findLastIndex(({ is }) => is === "same");
    const away = all.findLastIndex(({ is }) => is === "away");
    if (away > agreed && away + 1 < all.length) return { cause: "away", awayMs: all[away + 1]!.fromMs - all[away]!.fromMs };
    return { cause: agreed < 0 ? "start" : "push" };
  };
  return {
    onEvent(event) {
      if (event.kind === "peer-up") startSpan(event.peer, "unknown");
      else if (event.kind === "in-sync") startSpan(event.peer, "same");
      else if (event.kind === "differs") startSpan(event.peer, "other");
      else if (event.kind === "peer-merged" || event.kind === "peer-gone" || event.kind === "peer-remote")
        for (const map of [spans, causes]) map.delete(event.peer);
      else if (event.kind === "peer-down") startSpan(event.peer, "away");
      else if (event.kind === "repair-started") causes.set(event.peer, causeOf(event.peer));
      else if (event.kind === "repair-ended" && event.receipt.entriesIn + event.receipt.dropped > 0) {
        repairs.unshift({
          ...(causes.get(event.receipt.peer) ?? causeOf(event.receipt.peer)),
          receipt: event.receipt,
          endedMs: clock.now().monotonicMs,
        });
        repairs.length = Math.min(repairs.length, REPAIRS_MAX);
      }
    },
    onTick() {
      const { monotonicMs } = clock.now();
      if (monotonicMs - minuteMs < MINUTE_MS) return;
      const now = requests();
      minutes.push({ fromMs: minuteMs, ...since(now, before) });
      if (minutes.length > HOUR_MS / MINUTE_MS) minutes.shift();
      before = now;
      minuteMs = monotonicMs;
    },
    onRefused(rejection) {
      refusals.unshift({ ...rejection, fromMs: clock.now().monotonicMs });
      refusals.length = Math.min(refusals.length, REJECTIONS_MAX);
    },
    get slowMs() {
      return since(requests(), before).slowMs;
    },
    view(membership) {
      const nameOf = (peer: string): string => membership.find(peer)?.name ?? "";
      const { monotonicMs, wallMs } = clock.now();
      const oldestMs = monotonicMs - HOUR_MS;
      const toWallMs = (ms: number): number => Math.round(wallMs - monotonicMs + ms);
      const isRecent = ({ endedMs }: { readonly endedMs: number }): boolean => endedMs >= oldestMs;
      return {
        fromMs: toWallMs(Math.max(startedMs, oldestMs)),
        peers: [...spans].map(([peer, all]) => {
          const recent = all.filter((_, at) => (all[at + 1]?.fromMs ?? Infinity) >= oldestMs);
          return {
            peer,
            name: nameOf(peer),
            spans: recent.map(({ fromMs, is }) => ({ fromMs: toWallMs(Math.max(fromMs, oldestMs)), is })),
          };
        }),
        repairs: repairs.filter(isRecent).map(({ receipt, endedMs, ...cause }) => {
          return { ...receipt, name: nameOf(receipt.peer), endedMs: toWallMs(endedMs), ...cause };
        }),
        // The last item is the current minute.
        minutes: [...minutes, { fromMs: minuteMs, ...since(requests(), before) }].map(({ fromMs, ...counts }) => ({
          atMs: toWallMs(fromMs),
          ...counts,
        })),
        refusals: refusals
          .filter(({ fromMs }) => fromMs >= oldestMs)
          .map(({ fromMs, ...rejection }) => ({ atMs: toWallMs(fromMs), ...rejection })),
      };
    },
  };
}

function since(now: ClientRequests, before: ClientRequests): RequestCounts {
  const buckets = now.buckets.map((count, at) => count - (before.buckets[at] ?? 0));
  return {
    reads: now.reads - before.reads,
    writes: now.writes - before.writes,
    refused: now.refused - before.refused,
    slowMs: p99Ms(buckets),
  };
}

/** The 99th percentile in milliseconds, interpolated from the histogram buckets. Undefined without requests. */
function p99Ms(buckets: readonly number[]): number | undefined {
  const all = buckets.reduce((sum, count) => sum + count, 0);
  if (all === 0) return undefined;
  let left = 0.99 * all;
  const at = buckets.findIndex((count) => (left -= count) <= 0);
  const low = LATENCY_BOUNDS_S[at - 1] ?? 0;
  const high = LATENCY_BOUNDS_S[at] ?? LATENCY_BOUNDS_S.at(-1)!;
  const share = 1 + left / buckets[at]!;
  return Math.round(10_000 * (low + Math.max(0, high - low) * share)) / 10;
}
