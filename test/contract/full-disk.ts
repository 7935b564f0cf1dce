/** Fills a small disk, either in this process or in a child process that runs on that disk. */
import type { ConcordError } from "../../lib/core/errors.ts";
import type { Storage, StorageChange } from "../../lib/core/ports.ts";

export interface FullDiskReport {
  /** The number of batches acknowledged before one was rejected. */
  readonly acknowledged: number;
  readonly code: string;
  readonly message: string;
  /** The error code of the next write after the rejection. */
  readonly codeAfter: string;
  /** Acknowledged batches that cannot be read back whole. */
  readonly lost: number;
  /** Rows of the rejected batch that are readable. */
  readonly stray: number;
}

/** Writes batches of one large and one small row until one is rejected. */
export async function fill(storage: Storage): Promise<FullDiskReport> {
  const held = (number: number): number => fillBatch(number).filter(({ key }) => storage.get(key) !== undefined).length;
  let acknowledged = 0;
  let refusal = await errorCodeOf(storage, fillBatch(0));
  while (refusal === undefined) {
    acknowledged++;
    refusal = await errorCodeOf(storage, fillBatch(acknowledged));
  }
  const after = await errorCodeOf(storage, [{ key: "after", value: Buffer.alloc(1) }]);
  const lost = Array.from({ length: acknowledged }, (_, number) => held(number)).filter((count) => count !== 2).length;
  const { code, message } = refusal;
  return { acknowledged, code, message, codeAfter: after?.code ?? "accepted", lost, stray: held(acknowledged) };
}

function fillBatch(number: number): StorageChange[] {
  return [
    { key: `large ${number}`, value: Buffer.alloc(20_000, number) },
    { key: `small ${number}`, value: Buffer.alloc(10, number) },
  ];
}

async function errorCodeOf(storage: Storage, batch: readonly StorageChange[]): Promise<ConcordError | undefined> {
  try {
    await storage.write(batch);
  } catch (error) {
    return error as ConcordError;
  }
  return undefined;
}
