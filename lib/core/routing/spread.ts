/** Divides a request among the sources of its keys, and follows keys that move while it runs. */
import { ConcordError, type ErrorCode } from "../errors.ts";
import { isInEtcd, type MaybePromise, type Source } from "../interface/remote.ts";
import { withStored } from "./bulk-write.ts";
import type { Sources } from "./sources.ts";

/** A key was used on a node that does not store it. Nothing was written, so the request can be routed again. */
export class ElsewhereError extends ConcordError {
  readonly key: string;

  constructor(key: string) {
    super("elsewhere", `the key ${JSON.stringify(key)} is not stored on this node`);
    this.key = key;
  }
}

export function isElsewhere(error: unknown): error is ConcordError {
  return error instanceof ConcordError && error.code === "elsewhere";
}

/** How often a request follows a key that moves while the request runs. */
const MOVES_MAX = 3;

/** Repeats `attempt` while it rejects with `elsewhere`. Each attempt must look up its source again, and gets the error of the last one. */
export function followMoves<T>(attempt: (moved?: ConcordError) => Promise<T>): Promise<T>;
export function followMoves<T>(attempt: (moved?: ConcordError) => MaybePromise<T>): MaybePromise<T>;
export function followMoves<T>(attempt: (moved?: ConcordError) => MaybePromise<T>): MaybePromise<T> {
  const run = (moves: number, moved?: ConcordError): MaybePromise<T> => {
    const result = attempt(moved);
    if (!(result instanceof Promise) || moves === MOVES_MAX) return result;
    return result.catch((error: unknown) => (isElsewhere(error) ? run(moves + 1, error) : Promise.reject(error as Error)));
  };
  return run(0);
}

export interface SpreadOptions<Item> {
  /** The items do not depend on each other. Otherwise linearizable keys must go in one call, and cannot be mixed with others. */
  readonly isLoose: boolean;
  /** Counts towards a source's limit of bytes per call. */
  readonly bytesOf?: (item: Item) => number;
}

/** Each item of a request is in exactly one part. Positions are those in the request, ascending. */
export interface Parts<Result> {
  readonly done: { readonly positions: readonly number[]; readonly result: Result }[];
  readonly failed: Failure[];
}

/** Also covers the later calls to the same source, which were not sent. */
interface Failure {
  readonly positions: readonly number[];
  readonly error: unknown;
}

/**
 * Calls `send` with the items of each source, cut to its limits. Sources work in parallel, and the first call to each starts before this
 * returns. The calls to one source run in order, because a key may occur twice.
 */
export async function spread<Item extends { readonly key: string }, Result>(
  sources: Sources,
  items: readonly Item[],
  { isLoose, bytesOf = () => 0 }: SpreadOptions<Item>,
  send: (source: Source, items: readonly Item[]) => MaybePromise<Result>,
): Promise<Parts<Result>> {
  const parts: Parts<Result> = { done: [], failed: [] };
  const itemsAt = (positions: readonly number[]): Item[] => positions.map((at) => items[at]!);

  const sendShare = async ([source, share]: [Source, number[]]): Promise<Failure[]> => {
    const calls = isInEtcd(source) && !isLoose ? [share] : cutToLimits(source, share, (at) => bytesOf(items[at]!));
    for (const [call, positions] of calls.entries()) {
      try {
        parts.done.push({ positions, result: await send(source, itemsAt(positions)) });
      } catch (error) {
        return [{ positions: calls.slice(call).flat(), error: positions.length === items.length ? error : renumbered(error, positions) }];
      }
    }
    return [];
  };

  let unsent = [...items.keys()];
  const sendUnsent = async (): Promise<void> => {
    if (!isLoose) sources.checkNotMixed(items.map(({ key }) => key));
    const shares = groupBy(unsent, (at) => sources.of(items[at]!.key));
    const failures = (await Promise.all([...shares].map(sendShare))).flat();
    const moved = failures.filter(({ error }) => isElsewhere(error));
    parts.failed.push(...failures.filter(({ error }) => !isElsewhere(error)));
    unsent = moved.flatMap(({ positions }) => positions).sort((a, b) => a - b);
    if (moved.length > 0) throw moved[0]!.error;
  };
  await followMoves(sendUnsent).catch((error: unknown) => parts.failed.push({ positions: unsent, error }));
  return parts;
}

function groupBy<T, Group>(all: readonly T[], groupOf: (one: T) => Group): Map<Group, T[]> {
  const groups = new Map<Group, T[]>();
  for (const one of all) {
    const group = groupOf(one);
    if (groups.get(group)?.push(one) === undefined) groups.set(group, [one]);
  }
  return groups;
}

function cutToLimits({ limits }: Source, positions: number[], bytesAt: (position: number) => number): number[][] {
  if (limits === undefined) return [positions];
  const calls: number[][] = [];
  let bytes = Infinity;
  for (const at of positions) {
    bytes += bytesAt(at);
    if (bytes > limits.bytes || calls.at(-1)!.length === limits.keys) {
      calls.push([]);
      bytes = bytesAt(at);
    }
    calls.at(-1)!.push(at);
  }
  return calls;
}

/** Numbers the rejected operation as in the whole request. The tokens of one part are of no use to the caller. */
function renumbered(error: unknown, positions: readonly number[]): unknown {
  if (!(error instanceof ConcordError)) return error;
  const operation = error.operation === undefined ? undefined : positions[error.operation];
  return new ConcordError(error.code, error.message, { cause: error, operation, stored: error.stored });
}

/** Puts the per-item results of the calls back into the order of the request. */
export function gather<Result, T>({ done }: Parts<Result>, listOf: (result: Result) => readonly T[]): T[] {
  const all: T[] = [];
  for (const { positions, result } of done) listOf(result).forEach((one, at) => (all[positions[at]!] = one));
  return all;
}

/** These codes tell a client that it may repeat the whole request. */
const REPEATABLE: ReadonlySet<ErrorCode> = new Set(["elsewhere", "unavailable", "overloaded", "stopping"]);

/** Throws the most serious error, if a part has failed. */
export function throwIfFailed({ done, failed }: Parts<unknown>, effect: "read" | "write"): void {
  if (failed.length === 0) return;
  const errors = failed.map(({ error }) => error);
  throw errorOfSplitWrite(errors, effect === "read" ? 0 : done.flatMap(({ positions }) => positions).length);
}

/** The error of a write of which `stored` operations have succeeded. If any have, the error never looks repeatable. */
export function errorOfSplitWrite(errors: readonly unknown[], stored: number, words?: string): unknown {
  const unexpected = errors.find((error) => !(error instanceof ConcordError));
  if (unexpected !== undefined) return unexpected;
  const known = errors as readonly ConcordError[];
  const worst = known.find(({ code }) => code === "unknown-outcome") ?? known.find(({ code }) => !REPEATABLE.has(code)) ?? known[0]!;
  const total = known.reduce((sum, error) => sum + error.stored, stored);
  if (total === 0 || (stored === 0 && known.length === 1)) return worst;
  const error = REPEATABLE.has(worst.code) ? new ConcordError("unknown-outcome", worst.message, { operation: worst.operation }) : worst;
  return withStored(error, total, words ?? `the write was split among nodes, and ${total} of its operations are stored`);
}
