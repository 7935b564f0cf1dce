/** Sends the operations of a write to the sources of their keys. A write is repeated only after an answer that it was not applied. */
import { ConcordError, type ErrorCode } from "../errors.ts";
import type { KvOperation, KvValue, SeparateWrites } from "../interface/kv.ts";
import type { AsyncKv, KeyRouter, RemoteReceipt, RemoteWriteOptions } from "../interface/remote.ts";
import { KeyQueue } from "../key-queue.ts";
import { bytesOfOperation, callsOf, checkNotMixed, errorOfSplitWrite, isElsewhere, MOVES_MAX, sharesOf, sourceOfAll } from "./spread.ts";

export interface RoutedWriteOptions extends RemoteWriteOptions {
  /** The operations do not depend on each other: they may mix agreed keys with others, and exceed what a source accepts in one call. */
  readonly isLoose?: boolean | undefined;
}

export interface Destinations {
  readonly router: KeyRouter;
  readonly local: AsyncKv;
}

type Operations = readonly KvOperation[];

/** Atomic within each source. A write with a condition must be in one slot. */
export async function writeRouted(
  to: Destinations,
  operations: Operations,
  options: RoutedWriteOptions,
  moves = 0,
): Promise<RemoteReceipt> {
  const { router, local } = to;
  const { isLoose = false } = options;
  const send = async (source: AsyncKv, some: Operations): Promise<RemoteReceipt> => {
    try {
      return await source.write(some, options);
    } catch (error) {
      if (isElsewhere(error) && moves < MOVES_MAX) return writeRouted(to, some, options, moves + 1);
      throw error;
    }
  };
  if (operations.length === 1) return send(router.route(operations[0]!.key) ?? local, operations);

  const keys = operations.map(({ key }) => key);
  const shares = sharesOf(router, keys);
  if (operations.some(({ condition }) => condition !== undefined)) sourceOfAll(router, keys);
  else if (!isLoose) checkNotMixed(keys, shares);
  const plans = shares.map((share) => {
    const isWhole = share.source?.kind === "agreed" ? !isLoose : operations.some(({ condition }) => condition !== undefined);
    return {
      source: share.source ?? local,
      calls: isWhole ? [share.positions] : callsOf(share, (at) => bytesOfOperation(operations[at]!)),
    };
  });
  if (plans.length <= 1 && (plans[0]?.calls.length ?? 1) === 1) return send(plans[0]?.source ?? local, operations);

  const parts: Part[] = [];
  const errors: unknown[] = [];
  await Promise.all(
    plans.map(async ({ source, calls }) => {
      // In order, because a key may occur twice.
      for (const positions of calls) {
        const some = positions.map((at) => operations[at]!);
        try {
          parts.push({ positions, receipt: await send(source, some) });
        } catch (error) {
          return void errors.push(atPosition(error, positions));
        }
      }
    }),
  );
  const applied = parts.reduce((sum, { positions }) => sum + positions.length, 0);
  if (errors.length > 0) throw errorOfSplitWrite(errors, applied);
  return joinReceipts(parts, options.withValues === true);
}

interface Part {
  readonly positions: readonly number[];
  readonly receipt: RemoteReceipt;
}

/** Numbers the rejected operation as in the whole write. The tokens of one part are of no use to the caller. */
function atPosition(error: unknown, positions: readonly number[]): unknown {
  if (!(error instanceof ConcordError)) return error;
  const operation = error.operation === undefined ? undefined : positions[error.operation];
  return new ConcordError(error.code, error.message, { cause: error, ...(operation !== undefined && { operation }) });
}

function joinReceipts(parts: readonly Part[], withValues: boolean): RemoteReceipt {
  const join = <T>(pick: (receipt: RemoteReceipt) => readonly T[]): T[] => {
    const joined: T[] = [];
    for (const { positions, receipt } of parts) pick(receipt).forEach((one, at) => (joined[positions[at]!] = one));
    return joined;
  };
  return {
    changed: join(({ changed }) => changed),
    tokens: join(({ tokens }) => tokens),
    tags: join(({ tags }) => tags),
    copies: Math.min(...parts.map(({ receipt }) => receipt.copies)),
    collections: join(({ collections = [] }) => collections),
    values: withValues ? join<KvValue | undefined>(({ values = [] }) => values) : undefined,
  };
}

/** One operation has caused the error, and nothing was written. */
const REJECTIONS: ReadonlySet<ErrorCode> = new Set(["invalid", "malformed", "too-large", "condition-failed", "cross-slot", "elsewhere"]);

/** Like `Kv.writeEach`. Operations are sent together while that succeeds. After a source has failed, its remaining ones are not sent. */
export async function writeEachRouted(to: Destinations, operations: Operations): ReturnType<SeparateWrites["writeEach"]> {
  const errors = operations.map((): ConcordError | undefined => undefined);
  const errorOf = (work: Promise<unknown>): Promise<ConcordError | undefined> =>
    work.then(
      () => undefined,
      (error: unknown) => (error instanceof ConcordError ? error : Promise.reject(error as Error)),
    );
  const queue = new KeyQueue();
  const sendSingly = async (at: number): Promise<void> => {
    const operation = operations[at]!;
    errors[at] = await queue.run([operation.key], () => errorOf(writeRouted(to, [operation], {})));
  };
  const keys = operations.map(({ key }) => key);
  await Promise.all(
    sharesOf(to.router, keys).map(async (share) => {
      let failure: ConcordError | undefined;
      for (const positions of callsOf(share, (at) => bytesOfOperation(operations[at]!))) {
        const isDistinct = new Set(positions.map((at) => keys[at])).size === positions.length;
        const some = positions.map((at) => operations[at]!);
        const error = failure ?? (isDistinct ? await errorOf((share.source ?? to.local).write(some)) : undefined);
        if (error !== undefined && !REJECTIONS.has(error.code)) for (const at of positions) errors[at] = failure = error;
        else if (error !== undefined || !isDistinct) await Promise.all(positions.map(sendSingly));
      }
    }),
  );
  return errors.some((error) => error !== undefined) ? errors : undefined;
}
