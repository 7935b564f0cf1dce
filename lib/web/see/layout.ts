/**
 * Where nodes and the buttons of their wires stand, so that each of them can be seen and pressed.
 *
 * Up to four nodes lie in rows. More of them lie on a ring: there no wire passes behind a node. Wires that cross have their middle in common, and with it the place of their
 * buttons; so a button moves along its wire until it covers nothing.
 */
export interface Point {
  readonly x: number;
  readonly y: number;
}

/** A rectangle by its centre. */
export interface Place extends Point {
  /** Half of its size. */
  readonly w: number;
  readonly h: number;
}

/** Fewer lie in rows; of more nobody could follow the wires. */
const [RING_FROM, RING_TO] = [5, 6];

export function layoutOf(nodes: number): "rows" | "ring" | "crowd" {
  return nodes < RING_FROM ? "rows" : nodes <= RING_TO ? "ring" : "crowd";
}

/** Shares of the room, 0 to 1 each. One node is at the top, or two are. */
export function ringOf(nodes: number): Point[] {
  const angles = Array.from({ length: nodes }, (_, i) => 2 * Math.PI * ((i + (nodes % 2 === 0 ? 0.5 : 0)) / nodes) - Math.PI / 2);
  const [xs, ys] = [angles.map(Math.cos), angles.map(Math.sin)];
  const shareOf = (all: readonly number[], at: number): number => (all[at]! - Math.min(...all)) / (Math.max(...all) - Math.min(...all));
  return angles.map((_, i) => ({ x: shareOf(xs, i), y: shareOf(ys, i) }));
}

export type Wire = readonly [Point, Point];

/** From the middle outwards. */
const SHARES = [0.5, 0.42, 0.58, 0.34, 0.66, 0.26, 0.74, 0.18, 0.82, 0.12, 0.88];

/** The centre of each wire's button. `size`: half of that of a button. */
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

/** A corner may touch. */
const TOUCH_PX = 4;

export function overlap(one: Place, other: Place): boolean {
  return Math.abs(one.x - other.x) < one.w + other.w - TOUCH_PX && Math.abs(one.y - other.y) < one.h + other.h - TOUCH_PX;
}

/** Whether the line has a part inside of the rectangle: what is left of it between its sides. */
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

/** Where the line from one centre to the other leaves the card. */
export function edgeTowards(from: Place, to: Point): Point {
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const share = Math.min(from.w / Math.max(Math.abs(dx), 1), from.h / Math.max(Math.abs(dy), 1), 0.5);
  return { x: from.x + dx * share, y: from.y + dy * share };
}
