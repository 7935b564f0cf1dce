/** Notices when this process has not run for a while, so that its clients may have turned to another node (net/listener/old-requests.ts). */
import type { Peer, Replica } from "../cluster/replica/replica.ts";
import type { Log } from "../core/ports.ts";
import type { OldRequests } from "../net/listener/old-requests.ts";
import type { NodePart } from "./parts.ts";

/** A client may give up on a request that is held up for this long. */
export const STALL_MS = 200;

/** Without a primary, nothing promises one order of writes. So a busy machine must not cost a script that sends and closes its writes. */
const STALL_MS_WITHOUT_PRIMARY = 1_000;

const CHECK_EVERY_MS = 50;

/** For the default mode and rings. */
export function reportStalls({ membership }: Replica, oldRequests: OldRequests, log: Log): NodePart {
  return watchPauses(oldRequests, log, (pausedMs) => {
    if (pausedMs >= STALL_MS_WITHOUT_PRIMARY && membership.peers().some(isStandIn)) oldRequests.noteStall();
  });
}

/**
 * The clients of a single node, a hub or a spoke have no other node to turn to. Only a peer's ping shows whether it is a hub, and that may
 * come a whole interval after its first answer. Until then it counts, because a late write does more harm than a refused one.
 */
function isStandIn({ instance, isHub, isSpoke }: Peer): boolean {
  return !isSpoke && (isHub === undefined ? instance !== "" : !isHub);
}

export function watchPauses(oldRequests: OldRequests, log: Log, onPause: (pausedMs: number) => void): { readonly stop: () => void } {
  let checkedMs = performance.now();
  let checkedWallMs = Date.now();
  const check = (): void => {
    const nowMs = performance.now();
    const wallMs = Date.now();
    // The monotonic clock stands still in a suspended machine.
    const gapMs = Math.max(nowMs - checkedMs, wallMs - checkedWallMs);
    checkedMs = nowMs;
    checkedWallMs = wallMs;
    if (gapMs >= STALL_MS) onPause(gapMs);
  };
  oldRequests.watcher = { check, onRefused: (why) => log.write("warn", `refused an old write: ${why}`) };
  const timer = setInterval(check, CHECK_EVERY_MS).unref();
  return { stop: () => clearInterval(timer) };
}
