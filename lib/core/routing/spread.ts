/** Divides the keys of one request among their sources, and decides which keys may change together. */
import { ConcordError, type ErrorCode } from "../errors.ts";
import type { KvOperation } from "../interface/kv.ts";
import type { KeyRouter, RemoteKv } from "../interface/remote.ts";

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
export const MOVES_MAX = 3;

/** The keys of a request that one source stores. */
export interface Share {
  /** Undefined for this node. */
  readonly source: RemoteKv | undefined;
  /** Positions in the request, ascending. */
  readonly positions: readonly number[];
}

export function sharesOf(router: KeyRouter, keys: readonly string[]): Share[] {
  const bySource = new Map<RemoteKv | undefined, number[]>();
  for (const [at, key] of keys.entries()) {
    const source = router.route(key);
    const positions = bySource.get(source);
    if (positions === undefined) bySource.set(source, [at]);
    else positions.push(at);
  }
  return [...bySource].map(([source, positions]) => ({ source, positions }));
}

/** Cuts a share into calls that are within the limits of its source. */
export function callsOf({ source, positions }: Share, bytesAt: (position: number) => number = () => 0): (readonly number[])[] {
  if (source?.limits === undefined) return [positions];
  const calls: number[][] = [];
  let bytes = Infinity;
  for (const at of positions) {
    bytes += bytesAt(at);
    if (bytes > source.limits.bytes || calls.at(-1)!.length === source.limits.keys) {
      calls.push([]);
      bytes = bytesAt(at);
    }
    calls.at(-1)!.push(at);
  }
  return calls;
}

export function bytesOfOperation({ key, value }: KvOperation): number {
  return Buffer.byteLength(key) + (value?.length ?? 0);
}

/** Throws `cross-slot` if some of the keys are agreed and others are not. */
export function checkNotMixed(keys: readonly string[], shares: readonly Share[]): void {
  const agreed = shares.find(({ source }) => source?.kind === "agreed");
  const other = shares.find((share) => share !== agreed);
  if (agreed === undefined || other === undefined) return;
  const [one, two] = [agreed, other].map(({ positions }) => JSON.stringify(keys[positions[0]!]));
  const message = `${one} is an agreed key and ${two} is not, so they cannot change together; use separate requests`;
  throw new ConcordError("cross-slot", message, { operation: Math.max(agreed.positions[0]!, other.positions[0]!) });
}

/** The one source of keys that change atomically; undefined for this node. Throws `cross-slot`. */
export function sourceOfAll(router: KeyRouter, keys: readonly string[]): RemoteKv | undefined {
  const [first] = keys;
  if (first === undefined) return undefined;
  const source = router.route(first);
  if (keys.length === 1) return source;
  checkNotMixed(keys, sharesOf(router, keys));
  const slot = router.slotOf?.(first);
  const at = keys.findIndex((key) => router.slotOf?.(key) !== slot || router.route(key) !== source);
  if (at < 0) return source;
  const names = `${JSON.stringify(first)} and ${JSON.stringify(keys[at])}`;
  throw new ConcordError("cross-slot", `${names} don't hash to the same slot; give them the same {tag}`, { operation: at });
}

/** These codes tell a client that it may repeat the whole request. */
const REPEATABLE: ReadonlySet<ErrorCode> = new Set(["elsewhere", "unavailable", "overloaded", "stopping"]);

/** The error of a write that was split, given the errors of the parts that failed and the number of operations in the others. */
export function errorOfSplitWrite(errors: readonly unknown[], applied: number): unknown {
  const unexpected = errors.find((error) => !(error instanceof ConcordError));
  if (unexpected !== undefined) return unexpected;
  const known = errors as readonly ConcordError[];
  const worst = known.find(({ code }) => code === "unknown-outcome") ?? known.find(({ code }) => !REPEATABLE.has(code)) ?? known[0]!;
  if (applied === 0) return worst;
  const message = `${worst.message} (the write was split among nodes, and ${applied} of its operations are stored)`;
  const at = worst.operation === undefined ? {} : { operation: worst.operation };
  return new ConcordError(REPEATABLE.has(worst.code) ? "unknown-outcome" : worst.code, message, { cause: worst, ...at });
}
