/** When an agreed prefix may come into use. Pure. */
import { keyToBytes } from "../../core/data/layout.ts";
import { userKeyOf } from "../../core/data/reserved-keys.ts";

/**
 * - `occupied`: the node has stored the prefix, and still holds keys under it.
 * - `clear`: it has stored the prefix, holds no such keys, and accepts none.
 * - `active`: it has seen in etcd that the prefix is in use.
 */
export type PrefixState = "occupied" | "clear" | "active";

/** What a node's pings say about agreed prefixes. */
export interface PrefixReport {
  /** The etcd cluster and namespace that the node uses; "" until etcd has answered. */
  readonly store: string;
  readonly states: readonly (readonly [prefix: string, state: PrefixState])[];
  /** Set while the node may lack prefixes: `waiting` if one of its peers is down, and otherwise `unconfirmed`. */
  readonly doubt?: "waiting" | "unconfirmed" | undefined;
}

export interface Reporter {
  readonly name: string;
  readonly isUp: boolean;
  readonly report: PrefixReport | undefined;
}

export interface Obstacle {
  readonly why: string;
  /** It usually passes within seconds, without an operator. */
  readonly isPassing: boolean;
}

/** A prefix applies in every Redis database, and to the bytes of a binary key. */
export function isUnderAny(prefixes: readonly string[], key: string): boolean {
  const bytes = userKeyOf(keyToBytes(key));
  return prefixes.some((prefix) => bytes.startsWith(keyToBytes(prefix)));
}

/** Undefined unless the value is a report. */
export function parsePrefixReport(value: unknown): PrefixReport | undefined {
  const { store, states } = (value ?? {}) as Partial<Record<keyof PrefixReport, unknown>>;
  const isState = (row: unknown): boolean => Array.isArray(row) && typeof row[0] === "string" && typeof row[1] === "string";
  return typeof store === "string" && Array.isArray(states) && states.every(isState) ? (value as PrefixReport) : undefined;
}

/**
 * Whether a new node has learnt all active prefixes from its peers: one of them knows the whole list, or no node is left that could know more.
 * A peer without a report runs without `--agree`.
 */
export function haveToldAll(peers: readonly Reporter[]): boolean {
  if (peers.some(({ report }) => report !== undefined && report.doubt === undefined)) return true;
  return peers.every(({ isUp, report }) => isUp && report?.doubt !== "waiting");
}

/**
 * Undefined if the prefix may become active: no node will ever again accept or show a key under it by itself. `nodes` are all members,
 * including this one. A node that is down counts by its last report, because it has stored the prefix durably. `store` is "" until
 * etcd has answered this node.
 */
export function obstacleTo(prefix: string, store: string, nodes: readonly Reporter[]): Obstacle | undefined {
  const stateOf = ({ report }: Reporter): PrefixState | undefined => report?.states.find(([name]) => name === prefix)?.[1];
  const namesOf = (matches: (node: Reporter) => boolean): string =>
    nodes
      .filter(matches)
      .map(({ name }) => name)
      .join(", ");
  const lasting = (why: string): Obstacle => ({ why, isPassing: false });
  const occupied = namesOf((node) => stateOf(node) === "occupied");
  if (occupied !== "") {
    const flag = `--prefix='${prefix}'`;
    const steps = `save them with concord export --out=FILE ${flag}, remove them with concord del ${flag}, then run concord import FILE`;
    return lasting(`ordinary keys with this prefix are still stored on ${occupied}: ${steps}`);
  }
  const foreign = namesOf(({ report }) => report !== undefined && report.store !== "" && report.store !== store);
  if (foreign !== "" && store !== "")
    return lasting(`${foreign} and this node use different etcd clusters: give all nodes the same --agree`);
  const isSilent = (node: Reporter): boolean => store === "" || stateOf(node) === undefined || node.report?.store !== store;
  const down = namesOf((node) => isSilent(node) && !node.isUp);
  if (down !== "") return lasting(`it has not reached ${down}: start each with --agree, or remove it with concord forget`);
  const plain = namesOf(({ report }) => report === undefined);
  if (plain !== "") return lasting(`it has not been confirmed by ${plain}: every node must run with --agree`);
  const silent = namesOf(isSilent);
  const advice = "each node does so once it has reached etcd. Try again soon, or see concord status there";
  return silent === "" ? undefined : { why: `it has not been confirmed by ${silent} yet: ${advice}`, isPassing: true };
}
