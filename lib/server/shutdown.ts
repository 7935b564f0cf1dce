/** Stops a node: rejects new writes, finishes the pending ones and pushes them to the peers, releases the port, and closes the data. */
import { setTimeout as pause } from "node:timers/promises";
import type { Node } from "../cluster/node/node.ts";
import { ConcordError } from "../core/errors.ts";
import type { Storage } from "../core/ports.ts";
import type { HttpServer } from "../net/listener/server.ts";
import type { Links } from "./links/links.ts";
import type { MayStop } from "./maintenance/may-stop.ts";
import type { NodeParts } from "./parts.ts";

/** How long a pending write may wait for its copies during shutdown. */
const STOP_DEADLINE_MS = 5_000;

/** Extra time to send the response to a write that reached the shutdown deadline. */
const LAST_RESPONSE_MS = 1_000;

/** The minimum wait, even after the deadline, so that a healthy disk can finish its batch. */
const DISK_MS_MIN = 1_000;

/** How long a stop waits for the peer that keeps its writer. A loss costs only one new writer. */
const KEEPER_MS = 900;

const POLL_EVERY_MS = 10;

interface Running {
  /** Rejects new writes, and ends the open-ended responses, such as watch streams. */
  readonly shutdown: AbortController;
  readonly parts: NodeParts;
  readonly node: Node;
  readonly server: HttpServer;
  readonly links: Pick<Links, "isBusy" | "leave">;
  readonly storage: Storage;
  readonly mayStop: MayStop;
}

export async function shutDown({ shutdown, parts, node, server, links, storage, mayStop }: Running): Promise<void> {
  const retiring = parts.retire();
  if (retiring !== undefined) await retiring;
  const preparing = mayStop.prepare();
  if (preparing !== undefined) await preparing;
  const deadlineMs = performance.now() + STOP_DEADLINE_MS;
  shutdown.abort(new ConcordError("stopping", "the node is stopping"));
  parts.notify("drain");
  const closed = server.close(STOP_DEADLINE_MS + LAST_RESPONSE_MS);
  // Wait for writes that need more copies, and for writes that the peers have not confirmed.
  const isBusy = () => node.backlog.writes > 0 || node.replica.load.pushKeys > 0 || links.isBusy || mayStop.isPending();
  while (node.stopped === undefined && isBusy() && performance.now() < deadlineMs) await pause(POLL_EVERY_MS);
  parts.notify("stop");
  await within(deadlineMs, node.stop());
  mayStop.conclude();
  const passed = atMost(KEEPER_MS, node.passWriter());
  links.leave();
  await Promise.all([closed, passed]);
  await parts.close();
  await within(deadlineMs, storage.close());
}

/** Waits for `work` until the deadline, so that a hung disk cannot block shutdown. Unfinished writes were never acknowledged. */
function within(deadlineMs: number, work: Promise<void>): Promise<void> {
  return atMost(Math.max(DISK_MS_MIN, deadlineMs - performance.now()), work);
}

async function atMost(leftMs: number, work: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => (timer = setTimeout(resolve, leftMs)));
  await Promise.race([work, late]);
  clearTimeout(timer);
}
