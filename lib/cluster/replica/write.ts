/** A client's write to one copy: validates it, applies it, queues it for the peers, and replies or waits for the quorum. */
import { keptBy } from "../../core/policy/delta.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { isNewStep, type Steps } from "../../core/steps.ts";
import { PUSH_ENTRIES_MAX } from "../push/push.ts";
import type { Copy } from "./copy.ts";
import type { Applied, Input } from "./input.ts";
import { applyOperation, applySingleOperation, checkOperations, rejectClient, type HeldBefore } from "./operations.ts";

export type WriteInput = Extract<Input, { readonly type: "write" }>;

/** The current values of the write's keys. Undefined for a single operation, which is validated when it is applied. */
export type Validated = readonly HeldBefore[] | undefined;

export function* write(copy: Copy, input: WriteInput, now: Now): Steps<Output[]> {
  const { ticket, operations } = input;
  const validated =
    checkQuorum(copy, input) ?? (operations.length === 1 ? undefined : yield* checkOperations(copy.store, operations, now.wallMs));
  return validated instanceof ConcordError ? rejectClient(ticket, validated) : yield* applyWrite(copy, input, validated, now);
}

export function exceedsOnePush(changedKeys: number): boolean {
  return changedKeys > PUSH_ENTRIES_MAX;
}

/** Returns an error if the write needs more copies than there are nodes for its keys. */
export function checkQuorum({ peers }: Copy, { operations, copies }: WriteInput): ConcordError | undefined {
  if (copies <= 1 || operations.length === 0 || copies <= peers.nodeCount()) return undefined;
  return new ConcordError("invalid", `${copies} copies were requested, but ${peers.describeNodes()} nodes`);
}

export function* applyWrite({ store, pusher }: Copy, input: WriteInput, validated: Validated, now: Now): Steps<Output[]> {
  const { ticket, operations, copies } = input;
  // With one history, each state of the primary needs its own position in the log.
  const local = input.local === true && store.history === undefined;
  const dots: Applied["dots"][] = [];
  const changes: Applied[] = [];
  const outputs: Output[] = [];
  const start = pusher.position;
  let counterBeforeOperation = store.counter;
  const reject = (error: ConcordError): Output[] => {
    // Say that a DEL removes some entries of a collection, and then meets a damaged one. No push has those removals.
    const isOperationTorn = store.counter !== counterBeforeOperation;
    if (isOperationTorn) pusher.requireRepair();
    // Half a write must not become a point.
    if (error instanceof DamagedRecordError && (isOperationTorn || pusher.position > start)) store.history?.dropPoint();
    return [...outputs, ...rejectClient(ticket, error, dots.length)];
  };
  try {
    for (const operation of operations) {
      if (isNewStep(dots.length)) yield;
      const applied =
        validated === undefined
          ? yield* applySingleOperation(store, operation, now.wallMs)
          : yield* applyOperation(store, operation, now.wallMs, validated[dots.length]);
      if (applied instanceof ConcordError) return reject(applied);
      counterBeforeOperation = store.counter;
      dots.push(applied?.dots);
      if (applied === undefined) continue;
      if (local) pusher.requireRepair();
      else for (const entry of entriesOf(applied)) pusher.add(entry, outputs, start);
      if (applied.isSilent !== true && changes.push(applied) === 1) outputs.push({ type: "changed", changes });
    }
    input.onApplied?.(store, operations, now.wallMs);
  } catch (error) {
    if (!(error instanceof DamagedRecordError)) throw error;
    return reject(error);
  }
  // No peer can confirm a write that is not pushed.
  const from = local && dots.some((dot) => dot !== undefined) ? -1 : start;
  const reply = pusher.replyOrWait(ticket, dots, copies, from, now);
  return reply === undefined ? outputs : [...outputs, reply];
}

function entriesOf(applied: Applied): NonNullable<Applied["entries"]> {
  return applied.entries ?? [{ key: applied.key, gone: applied.gone, kept: keptBy(applied) }];
}
