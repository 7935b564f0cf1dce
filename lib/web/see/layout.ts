/**
 * Positions the nodes and the buttons on their links so that nothing overlaps.
 *
 * Up to four nodes are laid out in rows. Five or six form a ring, so that no link passes behind a node. Crossing links can share a
 * midpoint, so each button slides along its link to a free spot.
 */
export interface Point {
  readonly x: number;
  readonly y: number;
}

/** A rectangle, positioned by its centre. */
export interface Place extends Point {
  /** Half the width and half the height. */
  readonly w: number;
  readonly h: number;
}

/** With fewer nodes, use rows. With more, the links are too dense to draw. */
const [RING_FROM, RING_TO] = [5, 6];

export function layoutOf(nodes: number): "rows" | "ring" | "crowd" {
  return nodes < RING_FROM ? "rows" : nodes <= RING_TO ? "ring" : "crowd";
}

/** Returns positions as fractions (0 to 1) of the available area, with one or two nodes at the top. */
export function ringOf(nodes: number): Point[] {
  const angles = Array.from({ length: nodes }, (_, i) => 2 * Math.PI * ((i + (nodes % 2 === 0 ? 0.5 : 0)) / nodes) - Math.PI / 2);
  const [xs, ys] = [angles.map(Math.cos), angles.map(Math.sin)];
  const shareOf = (all: readonly number[], at: number): number => (all[at]! - Math.min(...all)) / (Math.max(...all) - Math.min(...all));
  return angles.map((_, i) => ({ x: shareOf(xs, i), y: shareOf(ys, i) }));
}

export type Wire = readonly [Point, Point];

/** Candidate positions along a link, from the middle outwards. */
const SHARES = [0.5, 0.42, 0.58, 0.34, 0.66, 0.26, 0.74, 0.18, 0.82, 0.12, 0.88];

/** Returns the centre of each link's button. `size` is half a button's width and height. */
export function placeButtons(wires: readonly Wire[], cards: readonly Place[], size: Pick<Place, "w" | "h">): Point[] {
  const placed: Place[] = [];
  for (const [i, wire] of wires.entries()) {
    const spots = SHARES.map((share): Place => ({ ...along(wire, share), ...size }));
    const isFree = (spot: Place): boolean => ![...cards, ...placed].some((other) => overlap(spot, other));
    const isClear = (spot: Place): boolean => !wires.some((other, at) => at !== i && crosses(other, spot));
    placed.push(spots.find((spot) => isFree(spot) && isClear(spot)) ?? spots.find(isFree) ?? spots[0]!);
  }
  return placed;
}

function along([from, to]: Wire, share: number): Point {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

/** This much overlap is tolerated. */
const TOUCH_PX = 4;

export function overlap(one: Place, other: Place): boolean {
  return Math.abs(one.x - other.x) < one.w + other.w - TOUCH_PX && Math.abs(one.y - other.y) < one.h + other.h - TOUCH_PX;
}

/** Whether the line segment passes through the rectangle (Liang-Barsky clipping). */
function crosses([from, to]: Wire, { x, y, w, h }: Place): boolean {
  let [begin, end] = [0, 1];
  for (const [start, delta, middle, half] of [
    [from.x, to.x - from.x, x, w],
    [from.y, to.y - from.y, y, h],
  ] as const) {
    if (delta === 0 && Math.abs(start - middle) > half) return false;
    if (delta === 0) continue;
    const [a, b] = [(middle - half - start) / delta, (middle + half - start) / delta];
    [begin, end] = [Math.max(begin, Math.min(a, b)), Math.min(end, Math.max(a, b))];
  }
  return begin < end;
}

/** The point where the line between the two centres leaves the card. */
export function edgeTowards(from: Place, to: Point): Point {
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const share = Math.min(from.w / Math.max(Math.abs(dx), 1), from.h / Math.max(Math.abs(dy), 1), 0.5);
  return { x: from.x + dx * share, y: from.y + dy * share };
}
