/**
 * Makes overlapping quorums meet. A deletion, a touch or a condition acts on what this node holds. So if its write asks for several copies,
 * the key is first merged from as many. The merge does only what an earlier push could have done.
 */
import { ConcordError } from "../../core/errors.ts";
import { checkKey } from "../../core/interface/checks.ts";
import { needsQuorumRead, toKeyOperation, type KeyOperation, type LocalKv } from "../../core/interface/operation.ts";
import type { Node } from "../node/node.ts";
import { fetchWhole } from "../replica/member-pages.ts";
import type { Later } from "./kv-repairs.ts";

export interface QuorumDeps {
  readonly node: Pick<Node, "read" | "fetch">;
  readonly later: Later;
}

/** With the write's own wait for its copies, this stays below the timeouts of clients. */
const READ_MS = 2_500;

/** Keys that one write merges at a time. */
const CONCURRENCY = 128;

export function withQuorumReads<T extends LocalKv>(kv: T, deps: QuorumDeps): T {
  const apply: LocalKv["apply"] = (operations, options) => {
    const copies = options?.copies ?? 1;
    const reading = copies > 1 ? operations.filter(needsQuorumRead) : undefined;
    if (reading === undefined || reading.length === 0) return kv.apply(operations, options);
    return mergeAll(kv, deps, reading, copies).then((isMerged) =>
      isMerged ? kv.apply(operations, options) : applyUnmerged(kv, operations, options),
    );
  };
  return { ...kv, apply, write: async (operations, options) => apply(operations.map(toKeyOperation), options) };
}

/** Without a quorum the write goes on, but this node alone cannot say that a key is missing, or that a condition fails. */
async function applyUnmerged(kv: LocalKv, ...[operations, options]: Parameters<LocalKv["apply"]>): ReturnType<LocalKv["apply"]> {
  const tooFew = `fewer than ${options?.copies} nodes answered`;
  const receipt = await kv.apply(operations, options).catch((error: unknown) => {
    if (!(error instanceof ConcordError) || error.code !== "condition-failed") throw error;
    throw new ConcordError("unavailable", `${tooFew}, and the condition does not hold on this node's copy, which may be outdated`);
  });
  const isMissing = ({ kind, condition }: KeyOperation, at: number) =>
    receipt.changed[at] !== true && (kind === "delete" || kind === "touch" || (kind === "check" && condition === undefined));
  if (!operations.some(isMissing)) return receipt;
  if (!receipt.changed.includes(true)) throw new ConcordError("unavailable", `${tooFew}, so this node cannot tell what the key holds`);
  throw new ConcordError("too-few-copies", `the write is stored, but ${tooFew}, so it may have missed a key`, { tokens: receipt.tokens });
}

async function mergeAll(kv: LocalKv, deps: QuorumDeps, operations: readonly KeyOperation[], copies: number): Promise<boolean> {
  try {
    for (let at = 0; at < operations.length; at += CONCURRENCY)
      await Promise.all(operations.slice(at, at + CONCURRENCY).map((operation) => merge(kv, deps, operation, copies)));
    return true;
  } catch (error) {
    // The write itself reports a bad key, a moved partition or an impossible number of copies.
    if (error instanceof ConcordError) return false;
    throw error;
  }
}

/** Rejects with a ConcordError if too few copies answer. */
async function merge(kv: LocalKv, deps: QuorumDeps, { key, kind, condition }: KeyOperation, copies: number): Promise<void> {
  const bytes = checkKey(key);
  const result = await inTime(deps.node.read(bytes, copies, []), deps.later);
  if (!result.ok) throw result.error;
  const { differing = [] } = result;
  const fetched = await Promise.all(differing.map((peer) => fetchWhole(deps.node, peer, bytes)));
  if (result.copies - fetched.filter((isWhole) => !isWhole).length < copies)
    throw new ConcordError("too-few-copies", "too few nodes have sent the collection's members");
  // Pages bring members, but only a repair removes those that a peer has deleted. A deletion removes them anyway.
  if (differing.length > 0 && (kind === "touch" || condition !== undefined)) await kv.refresh(key, { copies });
}

function inTime<T>(work: Promise<T>, later: Later): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = later(() => reject(new ConcordError("too-few-copies", "too few nodes have answered in time")), READ_MS);
    void work.then(resolve, reject).finally(() => timer.cancel());
  });
}
