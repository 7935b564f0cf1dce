/**
 * A client's write request: all its operations are checked first, then carried out one after the other, in the same step.
 *
 * Since nothing can come in between, a condition such as "only if the key does not exist" is still true when the operation is carried out.
 * In a request with several operations, all conditions are checked against what the node held before the first of them.
 */
import type { Change } from "../../core/store/change.ts";
import { isMet, unmetText } from "../../core/data/condition.ts";
import { byOriginal, withCopies } from "../../core/store/touches.ts";
import { includesDot, sameDot, type Dot } from "../../core/data/dot.ts";
import { byTime, dotsOf, isExpired, type Siblings } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { addsToKey, checkWrite, isIncrement, type PlannedWrite } from "../../core/store/local-write.ts";
import { asMergeable } from "../../core/policy/policy.ts";
import { mergesByParts, dotsSeenIn } from "../../core/policy/stored.ts";
import { checkIdentityRoom, hasIdentityRoom, SIBLINGS_WRITE_MAX } from "../../core/store/capacity.ts";
import { allSeenDots, heldDots, isRepeat, saysMoreThanHeld, seenList } from "../../core/data/token.ts";
import type { Store } from "../../core/store/store.ts";
import type { Operation } from "./input.ts";
import { damagedNow, DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Output } from "../../core/interface/output.ts";
import { damageFound } from "../repair/puller.ts";

/** What one operation has changed. */
export interface Applied {
  readonly key: EntryKey;
  readonly before: Siblings;
  readonly after: Siblings;
  /** The writes that it replaced or deleted, for the peers. */
  readonly gone: readonly Dot[];
  /** The name of the new write. A touch makes one for each value. */
  readonly dots: Dot | readonly Dot[];
}

/** What the key held before the operation; undefined if an earlier one of the same request may change that. */
type HeldBefore = Siblings | undefined;

/** Returns why the request is refused, or what its keys hold, so that this need not be read twice. */
export function checkOperations(store: Store, operations: readonly Operation[], nowMs: number): ConcordError | readonly HeldBefore[] {
  const met: HeldBefore[] = [];
  const keys = operations.length > 1 ? new Set<EntryKey>() : undefined;
  let added: Map<EntryKey, Uint8Array[]> | undefined;
  for (let at = 0; at < operations.length; at++) {
    const { key, write } = operations[at]!;
    try {
      met.push(undefined);
      const planned = checkOperation(store, operations[at]!, at, nowMs);
      const isFirst = keys?.has(key) !== true;
      keys?.add(key);
      if (planned === undefined) continue;
      if (isFirst) met[at] = planned.before;
      const isPiled = addsToKey(planned);
      const alongside = isPiled ? (added?.get(key) ?? []) : [];
      checkWrite(planned, alongside);
      if (isIncrement(write!)) checkAlone(operations, at);
      if (isPiled) (added ??= new Map<EntryKey, Uint8Array[]>()).set(key, [...alongside, write!.value]);
    } catch (error) {
      if (error instanceof ConcordError) return error;
      throw error;
    }
  }
  return met;
}

/** Throws why it is refused, but for what `checkWrite` says. Returns the write with what its key holds; undefined if it writes no value. */
function checkOperation(store: Store, operation: Operation, at: number, nowMs: number): PlannedWrite | undefined {
  const { key, write, observed, condition, touch } = operation;
  checkIdentityRoom(store);
  if (condition !== undefined || touch !== undefined || (write !== undefined && isIncrement(write))) store.quarantine.checkKnown(key);
  else if (write === undefined && observed === undefined) store.quarantine.checkRemove(key);
  const isDemanded = condition !== undefined && !isRepeated(store, operation, nowMs);
  if (isDemanded && !isMet(condition, store.options.digestKey, key, store.read(key), nowMs))
    throw new ConcordError("condition-failed", unmetText(condition), { operation: at });
  if (touch !== undefined) checkTouch(valuesOf(store.read(key), nowMs));
  return write === undefined ? undefined : store.planWrite(key, write, nowMs);
}

/**
 * Whether a client repeats a write because it was not told in time that enough nodes hold it. Its condition was met the first time, and everything that the
 * key holds now comes from that write.
 */
function isRepeated(store: Store, { key, write, observed = write?.observed }: Operation, nowMs: number): boolean {
  if (observed === undefined || !isRepeat(observed)) return false;
  const values = valuesOf(store.read(key), nowMs);
  const own = withCopies(values, heldDots(observed));
  return values.length === 0 ? write === undefined : values.every(({ dot }) => includesDot(own, dot));
}

/** Checks and carries out an operation that is a request of its own. Returns why it is refused, or undefined if there was nothing to delete or to touch. */
export function carryOutAlone(store: Store, operation: Operation, nowMs: number): Applied | ConcordError | undefined {
  let planned: PlannedWrite | undefined;
  try {
    const plain = carryOutPlain(store, operation, nowMs);
    if (plain !== undefined) return plain;
    planned = checkOperation(store, operation, 0, nowMs);
    if (planned !== undefined) checkWrite(planned);
  } catch (error) {
    if (error instanceof ConcordError) return error;
    throw error;
  }
  try {
    return carryOutOperation(store, operation, nowMs, planned?.before);
  } catch (error) {
    if (error instanceof DamagedRecordError) return error;
    throw error;
  }
}

/** A write that nothing can be wrong with goes the quick way. Returns undefined for any other operation, and has done nothing then. */
function carryOutPlain(store: Store, { key, write, condition, touch }: Operation, nowMs: number): Applied | undefined {
  if (write === undefined || condition !== undefined || touch !== undefined || !hasIdentityRoom(store)) return undefined;
  return store.putPlain(key, write, nowMs);
}

/** Returns undefined if there was nothing to delete or to touch. */
export function carryOutOperation(
  store: Store,
  { key, write, observed, touch }: Operation,
  nowMs: number,
  met: HeldBefore,
): Applied | undefined {
  if (touch !== undefined) return applyTouch(store, key, touch.expiresAtMs, nowMs);
  // What the key holds is decoded already, unless it is nothing.
  const plain = write !== undefined && met?.length === 0 ? store.putPlain(key, write, nowMs) : undefined;
  if (plain !== undefined) return plain;
  const change =
    write !== undefined
      ? store.put(key, write, nowMs, met)
      : store.remove(key, observed && withCopies(store.read(key), allSeenDots(observed)), nowMs);
  if (change === undefined) return undefined;
  // Member by member: a spread of the change would cost as much as the rest of the step.
  return { key, before: change.before, after: change.after, gone: change.entry.gone, dots: seenAfter(change, write?.observed) };
}

/**
 * What the client has seen after its write. A value that is merged part by part may hold parts of others that the client has not seen, so the name of the
 * write alone would say too much.
 */
function seenAfter({ dot, after }: Change, observed: readonly Dot[] | undefined): Dot | readonly Dot[] {
  if (after.every(({ contentType }) => contentType === "")) return dot;
  const written = after.find((sibling) => sameDot(sibling.dot, dot));
  if (written === undefined || !mergesByParts(written)) return dot;
  if (observed === undefined) return dotsSeenIn([written]);
  return saysMoreThanHeld(observed) ? seenList([dot], observed) : dot;
}

/**
 * Every value that has not expired gets a copy with the new time, as the successor of itself alone: touching a key settles no conflict, and
 * which value is shown stays as it is, because a copy keeps the time of its write.
 *
 * A plain value that would begin to count as another one by its new dot (a number that two nodes touch would be added twice) is stored
 * as the policy of its key stores it.
 */
function applyTouch(store: Store, key: EntryKey, expiresAtMs: number, nowMs: number): Applied | undefined {
  const before = store.read(key);
  const changes: Change[] = byOriginal(valuesOf(before, nowMs).sort(byTime)).map((touches) => {
    const { contentType, value } = asMergeable(store.policies.of(key), touches[0]!);
    return store.put(key, { contentType, value, expiresAtMs, observed: dotsOf(touches), isStored: true, touches }, nowMs);
  });
  const last = changes[changes.length - 1];
  if (last === undefined) return undefined;
  const own = changes.map(({ dot }) => dot);
  const dots = dotsSeenIn(last.after.filter(({ dot }) => includesDot(own, dot)));
  return { key, before, after: last.after, gone: changes.flatMap(({ entry }) => entry.gone), dots };
}

/** An increment was checked against what the key held before the request. No other operation may change that. */
function checkAlone(operations: readonly Operation[], at: number): void {
  if (operations.every(({ key }, i) => i === at || key !== operations[at]!.key)) return;
  const message = "a key that is incremented can have only this one operation in a batch; add the increments up";
  throw new ConcordError("invalid", message, { operation: at });
}

function checkTouch(values: Siblings): void {
  if (values.length <= SIBLINGS_WRITE_MAX) return;
  throw new ConcordError("too-large", `the key holds ${values.length} concurrent values; read it and write with the token of that answer`);
}

function valuesOf(siblings: Siblings, nowMs: number): Siblings[number][] {
  return siblings.filter((sibling) => !isExpired(sibling, nowMs));
}

export function isDamageFound(output: Output): boolean {
  return output.type === "event" && output.event.kind === "damage-found";
}

/**
 * How a client's request is refused. The answer to a client's write that cannot be carried out. Damage: so many operations of the request
 * came before it and are stored.
 */
export function refuseClient(ticket: number, error: ConcordError, before = 0): Output[] {
  const answerWith = (told: ConcordError): Output => ({ type: "answer-client", ticket, result: { ok: false, error: told, copies: 0 } });
  if (!(error instanceof DamagedRecordError)) return [answerWith(error)];
  const stored = before === 0 ? "" : " (what came before it in the request is stored)";
  return [damageFound(error), answerWith(damagedNow(error, stored))];
}
