/**
 * The geometry of the stage, in rem: where the cards, the nodes' pictures, the links and the messages go.
 *
 * The pictures form a convex ring, so no link passes behind one. On a wide stage the cards stand in two columns beside the ring, and
 * messages stay between the columns. On a narrow stage, or with many nodes, the cards go below the ring.
 */
export interface Point {
  readonly x: number;
  readonly y: number;
}

/** Half a width and half a height. */
export interface Extent {
  readonly w: number;
  readonly h: number;
}

/** A rectangle, positioned by its centre. */
export interface Place extends Point, Extent {}

export interface Layout {
  /** Each node's picture, where its links meet. */
  readonly hubs: readonly Place[];
  /** Empty if the cards go below the stage. */
  readonly cards: readonly Place[];
  /** The number of key lines on a card. */
  readonly lines: number;
  /** The height of one line. */
  readonly lineHeight: number;
  /** The area for messages and link buttons. */
  readonly field: Place;
}

/** `frame` matches style.css. A card's height is its frame (heading, buttons, padding) plus its lines. */
const CARD = { width: 19, frame: 3.9, strip: 0.85, line: 1.25, gap: 0.4 };
const LINES_MIN = 1;
const LINES_MAX = 8;
/** With up to four nodes there is space for larger text. */
const LARGE_LINE = 1.5;

const BESIDE_NODES_MAX = 8;
const BESIDE_WIDTH_MIN = 62;

function hasCardsBeside(nodes: number, width: number): boolean {
  return nodes <= BESIDE_NODES_MAX && width >= BESIDE_WIDTH_MIN;
}

/** The height that the stage needs. */
export function heightMinOf(nodes: number, width: number, hasStrip = false): number {
  if (!hasCardsBeside(nodes, width)) return nodes <= 4 ? 13 : nodes <= BESIDE_NODES_MAX ? 17 : 26;
  return Math.max(20, Math.ceil(nodes / 2) * (frameOf(hasStrip) + LINES_MIN * CARD.line + CARD.gap));
}

/** `hasStrip`: the cards show partitions. */
export function layoutOf(nodes: number, width: number, height: number, hasStrip = false): Layout {
  return hasCardsBeside(nodes, width) ? columnsOf(nodes, width, height, frameOf(hasStrip)) : ringOf(nodes, width, height);
}

function frameOf(hasStrip: boolean): number {
  return CARD.frame + (hasStrip ? CARD.strip : 0);
}

function columnsOf(nodes: number, width: number, height: number, frame: number): Layout {
  const left = Math.max(1, Math.floor(nodes / 2));
  const rows = Math.ceil(nodes / 2);
  const lineHeight = rows <= 2 ? LARGE_LINE : CARD.line;
  // With three nodes, the button of a link stands between two cards.
  const gap = nodes === 3 ? 2.2 : CARD.gap;
  const lines = Math.max(LINES_MIN, Math.min(LINES_MAX, Math.floor((height / rows - frame - gap) / lineHeight)));
  const card = { w: CARD.width / 2, h: (frame + lines * lineHeight) / 2 };
  const hub = rows <= 2 ? { w: 2.7, h: 3.1 } : rows === 3 && width > 75 && height > 26 ? { w: 2.1, h: 2.4 } : { w: 1.8, h: 2 };
  const field = { x: width / 2, y: height / 2, w: width / 2 - CARD.width, h: height / 2 };
  const spots = Array.from({ length: nodes }, (_, at) => {
    const [side, row, count] = at < left ? [-1, at, left] : [1, at - left, nodes - left];
    // From -1 at the top to 1 at the bottom.
    const level = count === 1 ? 0 : (2 * row) / (count - 1) - 1;
    const y = field.y + level * (field.h - card.h) * (count < rows ? 0.8 : 1);
    // The first and last of three or more pictures move inwards, so that the link between them clears the others.
    const inset = count > 2 && Math.abs(level) === 1 ? Math.max(6, field.w * 0.42) : 0;
    return {
      card: { ...card, x: field.x + side * (field.w + card.w), y },
      hub: { ...hub, x: field.x + side * (field.w - hub.w - inset), y },
    };
  });
  return { hubs: spots.map((spot) => spot.hub), cards: spots.map((spot) => spot.card), lines, lineHeight, field };
}

function ringOf(nodes: number, width: number, height: number): Layout {
  const hub = { w: 1.7, h: 1.8 };
  const field = { x: width / 2, y: height / 2, w: width / 2, h: height / 2 };
  const angles = Array.from({ length: nodes }, (_, at) => 2 * Math.PI * (at / nodes) - (nodes % 2 === 0 ? Math.PI / nodes : 0));
  const stretch = (all: readonly number[], at: number): number => {
    const low = Math.min(...all);
    const high = Math.max(...all);
    return high - low < 0.01 ? 0 : (2 * (all[at]! - low)) / (high - low) - 1;
  };
  const xs = angles.map(Math.sin);
  const ys = angles.map((angle) => -Math.cos(angle));
  const reach = Math.min(field.w, 2 * field.h) - hub.w;
  const hubs = angles.map((_, at) => ({ ...hub, x: field.x + stretch(xs, at) * reach, y: field.y + stretch(ys, at) * (field.h - hub.h) }));
  return { hubs, cards: [], lines: 3, lineHeight: CARD.line, field };
}

export type Line = readonly [Point, Point];

export function along([from, to]: Line, share: number): Point {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

export function lengthOf([from, to]: Line): number {
  return Math.hypot(to.x - from.x, to.y - from.y);
}

/** The visible part of the link between two pictures. With `clearance`, the path of a box of that size that touches neither. */
export function lineBetween(one: Place, other: Place, clearance: Extent = { w: 0, h: 0 }): Line {
  const dx = Math.abs(other.x - one.x);
  const dy = Math.abs(other.y - one.y);
  const share = Math.min((one.w + clearance.w) / dx, (one.h + clearance.h) / dy, 0.45);
  return [along([one, other], share), along([one, other], 1 - share)];
}

export function overlap(one: Place, other: Place): boolean {
  return Math.abs(one.x - other.x) < one.w + other.w && Math.abs(one.y - other.y) < one.h + other.h;
}

const LABEL_HALF_HEIGHT = 0.85;
const LABEL_CHARS_MAX = 19;
const BUTTON: Extent = { w: 2.6, h: 0.9 };
/** How far messages that meet on a link keep to their right. */
const LANE = 0.95;

/** The size of a message's label, which has a monospaced font. */
export function extentOf(label: string): Extent {
  return { w: 0.6 + 0.31 * Math.min(label.length, LABEL_CHARS_MAX), h: LABEL_HALF_HEIGHT };
}

/** The button of a link stands outside the ring, clear of the messages on that link. This needs links that do not cross. */
export function buttonBeside(line: Line, { field }: Layout): Point {
  const middle = along(line, 0.5);
  const isUpright = Math.abs(line[0].x - line[1].x) < 1;
  if (isUpright) return { x: field.x + field.w + 3, y: middle.y };
  const [left, right] = line[0].x < line[1].x ? line : [line[1], line[0]];
  const cos = (right.x - left.x) / lengthOf(line);
  const sin = (right.y - left.y) / lengthOf(line);
  const message = extentOf("x".repeat(LABEL_CHARS_MAX));
  const distance = (message.w + BUTTON.w) * Math.abs(sin) + (message.h + BUTTON.h) * cos + LANE;
  const outwards = sin > 0 ? distance : -distance;
  return { x: middle.x - sin * outwards, y: middle.y + cos * outwards };
}

export interface Trip {
  readonly from: number;
  readonly to: number;
  readonly label: string;
  readonly arrives: boolean;
}

export interface Route {
  readonly start: Point;
  readonly end: Point;
  /** Where the message stands if it is not animated. Undefined if the stage has no free spot for it. */
  readonly rest: Point | undefined;
}

/** Candidate resting positions along a route. */
const SHARES = [0.5, 0.35, 0.65, 0.2, 0.8, 0.05, 0.95];

/** Routes messages that are in flight together. A message that does not arrive stops halfway, at the cut. */
export function routesOf(trips: readonly Trip[], { hubs, field }: Layout): Route[] {
  const taken = [...hubs];
  return trips.map(({ from, to, label, arrives }) => {
    const size = extentOf(label);
    const line = lineBetween(hubs[from]!, hubs[to]!, size);
    const lane = trips.some((other) => other.from === to && other.to === from) ? LANE / lengthOf(line) : 0;
    const dx = (line[0].y - line[1].y) * lane;
    const dy = (line[1].x - line[0].x) * lane;
    const inField = ({ x, y }: Point): Point => ({
      x: clamp(x + dx, field.x, field.w - size.w),
      y: clamp(y + dy, field.y, field.h - size.h),
    });
    const start = inField(line[0]);
    const end = inField(along(line, arrives ? 1 : 0.42));
    const spots = SHARES.map((share): Place => ({ ...along([start, end], share), ...size }));
    const rest = spots.find((spot) => !taken.some((other) => overlap(spot, other)));
    if (rest !== undefined) taken.push(rest);
    return { start, end, rest };
  });
}

function clamp(value: number, middle: number, reach: number): number {
  return Math.max(middle - reach, Math.min(middle + reach, value));
}
