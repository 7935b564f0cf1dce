/** Chooses the keys that a node's card shows, and fits them into its rows. */
import { isReady, valueText, versionAt, versionOf, type NodeSnapshot, type ShownKey } from "./cluster.ts";

interface CardKey extends ShownKey {
  readonly isAgreed?: true;
}

interface MarkedKey extends CardKey {
  readonly is: "" | "new" | "gone";
}

export interface CardLine extends MarkedKey {
  /** A conflict that is too long for one row is `stacked`, with a row for each value. Without room it is `bare`, without the IDs. */
  readonly form: "inline" | "stacked" | "bare";
}

/** The characters that a row has left beside the label "conflict". */
const CONFLICT_CHARS_MAX = 18;

/** Changed keys leave this many rows to conflicts. */
const CONFLICT_ROWS = 3;

export function isConflict({ values, is }: MarkedKey): boolean {
  return values.length > 1 && is !== "gone";
}

/** `before`: the same node one step ago. `odd`: the keys that differ between nodes. */
export function cardLinesOf(node: NodeSnapshot, before: NodeSnapshot | undefined, rowsMax: number, odd: ReadonlySet<string>) {
  const all = markedKeys(node, before).sort((a, b) => (a.key < b.key ? -1 : 1));
  const keys = (node.keys ?? 0) + (node.shownAgreed?.length ?? 0);
  const leftOutOf = (lines: readonly CardLine[]): number => keys - lines.filter(({ is }) => is !== "gone").length;
  const byName = fitted(all, rowsMax);
  const isWhole = byName.length === all.length && leftOutOf(byName) <= 0 && byName.every(({ form }) => form !== "bare");
  // One row is for the count of the other keys.
  const rows = Math.max(1, rowsMax - 1);
  const lines = isWhole ? byName : fitted(byInterest(all, node, rows, odd), rows);
  return { lines, leftOut: leftOutOf(lines), hidesConflicts: all.filter(isConflict).length > lines.filter(isConflict).length };
}

function keysOf(node: NodeSnapshot | undefined): CardKey[] {
  return [...(node?.shown ?? []), ...(node?.shownAgreed ?? []).map((one) => ({ ...one, isAgreed: true as const }))];
}

/** A key that has moved away is not deleted, and one that only enters or leaves the preview has not changed. */
function markedKeys(node: NodeSnapshot, before: NodeSnapshot = node): MarkedKey[] {
  const isNew = (one: CardKey): boolean => {
    const old = versionAt(before, one.key);
    return old === undefined ? (one.isAgreed ?? node.recent?.includes(one.key) === true) : old !== versionOf(one);
  };
  const isGone = ({ key, partition, isAgreed }: CardKey): boolean =>
    (versionAt(node, key) ?? (isAgreed && "")) === "" && (partition === undefined || isReady(node, partition));
  const held = keysOf(node).map((one): MarkedKey => ({ ...one, is: isNew(one) ? "new" : "" }));
  const gone = keysOf(before).filter(isGone);
  return [...held, ...gone.map((one): MarkedKey => ({ ...one, is: "gone" }))];
}

/** Changed keys come first, then conflicts, keys that differ between nodes, and earlier changes. */
function byInterest(all: readonly MarkedKey[], { recent = [] }: NodeSnapshot, rows: number, odd: ReadonlySet<string>): MarkedKey[] {
  const ageOf = ({ key }: MarkedKey): number => (recent.includes(key) ? recent.indexOf(key) : recent.length);
  const byAge = all.toSorted((a, b) => Number(isConflict(b)) - Number(isConflict(a)) || ageOf(a) - ageOf(b));
  const changed = byAge.filter(({ is }) => is !== "");
  const leading = changed.slice(0, Math.max(1, rows - CONFLICT_ROWS));
  return [...new Set([...leading, ...byAge.filter(isConflict), ...changed, ...byAge.filter(({ key }) => odd.has(key)), ...byAge])];
}

/** The first keys, as many as fit. */
function fitted(keys: readonly MarkedKey[], rows: number): CardLine[] {
  const lines: CardLine[] = [];
  let left = rows;
  for (const one of keys) {
    if (left === 0) break;
    const chars = one.values.reduce((sum, value) => sum + valueText(value).length + value.dot.length + 2, one.key.length);
    const form = !isConflict(one) || chars <= CONFLICT_CHARS_MAX ? "inline" : one.values.length < left ? "stacked" : "bare";
    lines.push({ ...one, form });
    left -= form === "stacked" ? 1 + one.values.length : 1;
  }
  return lines;
}
