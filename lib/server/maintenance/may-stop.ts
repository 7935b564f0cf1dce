/** Answers whether this node may be stopped, and records after a stop whether its folder may be deleted. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { StopCheck, type StopQuestion } from "../../cluster/maintenance/stop-check.ts";
import type { Node } from "../../cluster/node/node.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Clock } from "../../core/ports.ts";
import { syncFolder } from "../../storage/fsync.ts";
import type { NodePart, NodeParts } from "../parts.ts";

/** Exists from a stop at which other disks held all data until the next start. So a node that was killed has none. */
export const MAY_DELETE_FILE = "concord-may-delete";

export interface MayStopDeps {
  readonly node: Node;
  readonly clock: Clock;
  readonly parts: Pick<NodeParts, "whyNeeded">;
}

export interface MayStop extends NodePart {
  /** Resolves with the reasons against stopping, each a clause. */
  readonly ask: () => Promise<readonly string[]>;
  /** Call before the port closes, because the peers fetch what they lack through it. Undefined if there is nothing to wait for. */
  prepare(): Promise<void> | undefined;
  /** A push or a ping can still wait for the disk when the transport is idle, and a stopped node would ignore its answer. */
  isPending(): boolean;
  /** Call after the last write, while the folder is still locked. */
  conclude(): void;
  readonly whyKept: () => readonly string[];
}

/** How long a request or a stop waits for the peers. */
const WAIT_MS = 3_000;
const POLL_MS = 20;

/** Call before the first write. The removal is synced, or a power loss could bring the file back. */
export async function revokeMayDelete(folder: string): Promise<void> {
  if (!existsSync(join(folder, MAY_DELETE_FILE))) return;
  rmSync(join(folder, MAY_DELETE_FILE));
  await syncFolder(folder);
}

export function createMayStop({ node, clock, parts }: MayStopDeps, folder: string | undefined): MayStop {
  const check = new StopCheck(node, clock);
  /** Set once the node has left or has begun to stop. */
  let judge: StopQuestion["conclude"] | undefined;
  let isPending = (): boolean => false;
  let whyKept: readonly string[] = folder === undefined ? [] : ["the node has not stopped"];
  return {
    async ask() {
      if (parts.whyNeeded().length > 0) return parts.whyNeeded();
      const question = check.ask();
      await untilAnswered(question);
      return [...parts.whyNeeded(), ...question.poll().reasons];
    },
    onEvent(event) {
      if (event.kind !== "leave-ended" || event.result !== "left") return;
      // The holder's receipt is the proof. A ring names none, because the node has no copies left.
      const holder = event.holder === undefined ? undefined : node.replica.membership.find(event.holder);
      const why = holder && check.whyUnfit(holder);
      judge = () => (why === undefined ? [] : [why]);
    },
    prepare() {
      if (folder === undefined || judge !== undefined || node.stopped !== undefined) return undefined;
      const question = check.askBeforeStop();
      isPending = question.isPending;
      // The modes cannot answer once they have stopped.
      const askModes = (): void => {
        const needs = parts.whyNeeded();
        judge = () => [...needs, ...question.conclude()];
      };
      if (question.poll().isPending) return untilAnswered(question).then(askModes);
      askModes();
      return undefined;
    },
    isPending: () => isPending(),
    conclude() {
      if (folder === undefined) return;
      const hasFailed = !(node.stopped instanceof ConcordError && node.stopped.code === "stopping");
      const reasons = judge === undefined || hasFailed ? ["its storage has failed"] : judge();
      whyKept = reasons.length > 0 ? reasons : allowDeletion(folder);
    },
    whyKept: () => whyKept,
  };
}

async function untilAnswered(question: StopQuestion): Promise<void> {
  const untilMs = performance.now() + WAIT_MS;
  while (question.poll().isPending && performance.now() < untilMs) await pause(POLL_MS);
}

function allowDeletion(folder: string): string[] {
  try {
    writeFileSync(join(folder, MAY_DELETE_FILE), "");
    return [];
  } catch (error) {
    return [`${MAY_DELETE_FILE} cannot be written (${(error as Error).message})`];
  }
}
