/**
 * Answers whether this node may be stopped, and records after a stop whether its folder may be deleted.
 *
 * A running node answers `ask` at any time. A stop (../shutdown.ts) calls `prepare`, waits while `isPending`, and then calls `conclude`.
 */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { StopCheck, type StopQuestion } from "../../cluster/maintenance/stop-check.ts";
import type { Node } from "../../cluster/node/node.ts";
import type { ReplicaEvent } from "../../core/interface/output.ts";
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
  /** Undefined if the data is only in memory. */
  readonly folder: string | undefined;
}

/** What `conclude` will judge by. */
type Evidence =
  /** The node has neither left nor asked its peers. If it stops in this state, a failure has stopped it. */
  | { readonly kind: "none" }
  /** The node has left the cluster. `whyUnfit`: why the copy of the member that took its data does not count. */
  | { readonly kind: "left"; readonly whyUnfit: string | undefined }
  /** The node has asked its peers before the stop. `whyNeeded` was read then, because the parts cannot answer once they have stopped. */
  | { readonly kind: "asked"; readonly question: StopQuestion; readonly whyNeeded: readonly string[] };

/** How long a request or a stop waits for the peers. */
const WAIT_MS = 3_000;
const POLL_MS = 20;

/** Call before the first write. The removal is synced, or a power loss could bring the file back. */
export async function revokeMayDelete(folder: string): Promise<void> {
  if (!existsSync(join(folder, MAY_DELETE_FILE))) return;
  rmSync(join(folder, MAY_DELETE_FILE));
  await syncFolder(folder);
}

export class MayStop implements NodePart {
  readonly #deps: MayStopDeps;
  readonly #check: StopCheck;
  #evidence: Evidence = { kind: "none" };
  /** Set by `prepare`. */
  #questionBeforeStop: StopQuestion | undefined;
  /** Why the folder must not be deleted, each a clause. Empty if it may be, or if there is none. */
  whyKept: readonly string[];

  constructor(deps: MayStopDeps) {
    this.#deps = deps;
    this.#check = new StopCheck(deps.node, deps.clock);
    this.whyKept = deps.folder === undefined ? [] : ["the node has not stopped"];
  }

  /** Resolves with the reasons against stopping, each a clause. */
  async ask(): Promise<readonly string[]> {
    const { parts } = this.#deps;
    if (parts.whyNeeded().length > 0) return parts.whyNeeded();
    const question = this.#check.ask();
    await untilAnswered(question);
    return [...parts.whyNeeded(), ...question.poll().reasons];
  }

  onEvent(event: ReplicaEvent): void {
    if (event.kind !== "leave-ended" || event.result !== "left") return;
    // The holder has confirmed that it has all data of this node. A ring names no holder, because the node has no copies left.
    const holder = event.holder === undefined ? undefined : this.#deps.node.replica.membership.find(event.holder);
    this.#evidence = { kind: "left", whyUnfit: holder && this.#check.whyUnfit(holder) };
  }

  /** Call before the port closes, because the peers fetch what they lack through it. Undefined if there is nothing to wait for. */
  prepare(): Promise<void> | undefined {
    const { folder, node, parts } = this.#deps;
    if (folder === undefined || this.#evidence.kind !== "none" || node.stopped !== undefined) return undefined;
    const question = this.#check.askBeforeStop();
    this.#questionBeforeStop = question;
    const keepEvidence = (): void => {
      this.#evidence = { kind: "asked", question, whyNeeded: parts.whyNeeded() };
    };
    if (question.poll().isPending) return untilAnswered(question).then(keepEvidence);
    keepEvidence();
    return undefined;
  }

  /** A push or a ping can still wait for the disk when the transport is idle, and a stopped node would ignore its answer. */
  isPending(): boolean {
    return this.#questionBeforeStop?.isPending() ?? false;
  }

  /** Call after the last write, while the folder is still locked. */
  conclude(): void {
    const { folder, node } = this.#deps;
    if (folder === undefined) return;
    const reasons = reasonsToKeep(this.#evidence, node.stopped);
    this.whyKept = reasons.length > 0 ? reasons : allowDeletion(folder);
  }
}

function reasonsToKeep(evidence: Evidence, stopped: Node["stopped"]): readonly string[] {
  const isOrderlyStop = stopped instanceof ConcordError && stopped.code === "stopping";
  if (!isOrderlyStop || evidence.kind === "none") return ["its storage has failed"];
  if (evidence.kind === "left") return evidence.whyUnfit === undefined ? [] : [evidence.whyUnfit];
  return [...evidence.whyNeeded, ...evidence.question.conclude()];
}

async function untilAnswered(question: StopQuestion): Promise<void> {
  const untilMs = performance.now() + WAIT_MS;
  while (question.poll().isPending && performance.now() < untilMs) await pause(POLL_MS);
}

/** Returns why that failed; empty if it did not. */
function allowDeletion(folder: string): string[] {
  try {
    writeFileSync(join(folder, MAY_DELETE_FILE), "");
    return [];
  } catch (error) {
    return [`${MAY_DELETE_FILE} cannot be written (${(error as Error).message})`];
  }
}
