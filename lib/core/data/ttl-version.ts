/**
 * Decides which expiry wins between concurrent values of one key, without clocks.
 *
 * A key's TTL has a version, which is odd while the key has a deadline and even while it has none (a causal length). Giving the key a
 * deadline or clearing it raises the version. A write that leaves the TTL alone, such as an increment, copies it. The highest version wins,
 * and within one version the latest deadline. So a write that only copied "no deadline" never beats a concurrent EXPIRE, and one that only
 * copied a deadline never beats a concurrent PERSIST.
 *
 * Most versions follow from the value itself. The others are stored after the writer's name.
 */
import type { Sibling, Siblings } from "./entry.ts";

export interface Ttl {
  readonly version: number;
  /** 0 for never. */
  readonly expiresAtMs: number;
}

export function ttlOf({ ttlVersion, expiresAtMs, touched }: Sibling): Ttl {
  // A touch without a deadline is a PERSIST. Old folders have touches that kept the stored number, whatever its parity.
  return ttlFrom(ttlVersion ?? (touched !== undefined && expiresAtMs === 0 ? 2 : 0), expiresAtMs);
}

/** This expiry with the lowest fitting version that is at least `version`. */
export function ttlFrom(version: number, expiresAtMs: number): Ttl {
  return { version: version % 2 === (expiresAtMs === 0 ? 0 : 1) ? version : version + 1, expiresAtMs };
}

export function winningTtl(siblings: Siblings): Ttl {
  let best: Ttl = { version: 0, expiresAtMs: 0 };
  for (const ttl of siblings.map(ttlOf)) if ((ttl.version - best.version || ttl.expiresAtMs - best.expiresAtMs) > 0) best = ttl;
  return best;
}

export type TtlMark = Pick<Sibling, "ttlVersion" | "isTtlKept">;

export function nameWithTtlMark(writer: string, { ttlVersion, isTtlKept }: TtlMark): string {
  return ttlVersion === undefined ? writer : `${writer} (${isTtlKept === true ? "kept " : ""}ttl version ${ttlVersion})`;
}

/** Undefined if the text is only a name. */
export function ttlMarkIn(name: string): { readonly writer: string; readonly mark: TtlMark } | undefined {
  const [, writer, kept, version] = (name.endsWith(")") && /^(.*) \((kept )?ttl version (0|[1-9][0-9]{0,14})\)$/s.exec(name)) || [];
  if (writer === undefined) return undefined;
  return { writer, mark: { ttlVersion: Number(version), ...(kept !== undefined && { isTtlKept: true }) } };
}
