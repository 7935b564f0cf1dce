/** Draws the lesson's picture as a self-contained SVG: one row per write, with its state at each node and an arrow for what is sent. */
export type State = "holds it" | "had it" | "has not seen it";

export interface Write {
  readonly key: string;
  readonly value: string;
  /** For example, a3 is the third write of writer a. */
  readonly dot: string;
  /** At node 1 and at node 2. */
  readonly states: readonly [State, State];
}

const FATES: Readonly<Record<string, string>> = {
  "holds it, holds it": "stays",
  "holds it, has not seen it": "stays, and is copied",
  "has not seen it, holds it": "stays, and is copied",
  "had it, holds it": "is removed",
  "holds it, had it": "is removed",
};

/** What happens to the write when the nodes merge. */
export function fateOf({ states }: Pick<Write, "states">): string {
  return FATES[states.join(", ")] ?? "is gone";
}

const WIDTH = 760;
const [TOP, ROW] = [112, 38];
/** The x coordinates of the columns. */
const [TEXT, LEFT, RIGHT, FATE] = [24, 330, 510, 562];
const RADIUS = 9;

export function drawRule(writes: readonly Write[]): string {
  const height = TOP + ROW * writes.length + 70;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}" role="img">`,
    `<title>${writes.map((write) => `${write.key} = ${text(write.value)} ${fateOf(write)}`).join("; ")}</title>`,
    STYLE,
    `<rect class="ground" width="${WIDTH}" height="${height}" rx="8"/>`,
    `<text class="title" x="${TEXT}" y="38">What the two nodes know, and what will be left</text>`,
    ...[[TEXT, "write", "start"] as const, [LEFT, "node 1", "middle"] as const, [RIGHT, "node 2", "middle"] as const].map(
      ([x, title, anchor]) => `<text class="small" x="${x}" y="78" text-anchor="${anchor}">${title}</text>`,
    ),
    `<text class="small" x="${FATE}" y="78">when they meet</text>`,
    ...writes.flatMap((write, i) => row(write, TOP + ROW * i)),
    ...legend(height - 26),
    "</svg>",
    "",
  ].join("\n");
}

/** The contrast with the background exceeds 4.5:1 in both colour schemes. */
const STYLE = `<style>
text { font: 14px system-ui, sans-serif; fill: #1f2328 }
.title { font-size: 18px; font-weight: 600 }
.small { font-size: 12px; fill: #59636e }
.ground { fill: #ffffff; stroke: #d1d9e0 }
.holds { fill: #0969da; stroke: #0969da; stroke-width: 2 }
.had { fill: none; stroke: #cf222e; stroke-width: 2 }
.never { fill: none; stroke: #59636e; stroke-width: 2; stroke-dasharray: 3 4 }
.copies { fill: none; stroke: #0969da; stroke-width: 2 }
.ends { fill: none; stroke: #cf222e; stroke-width: 2; stroke-dasharray: 7 5 }
.goes { text-decoration: line-through }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3 }
.small { fill: #9198a1 }
.ground { fill: #0d1117; stroke: #3d444d }
.holds { fill: #58a6ff; stroke: #58a6ff }
.had, .ends { stroke: #ff7b72 }
.never { stroke: #9198a1 }
.copies { stroke: #58a6ff }
}
</style>`;

function row(write: Write, y: number): string[] {
  const { key, value, dot, states } = write;
  const fate = fateOf(write);
  const isRemoved = !fate.startsWith("stays");
  return [
    `<text${isRemoved ? ' class="is removed"' : ""} x="${TEXT}" y="${y + 5}">${key} = ${text(value)}</text>`,
    `<text class="small" x="${LEFT - 80}" y="${y + 5}">${dot}</text>`,
    ...arrow(states, y),
    ...circle(states[0], LEFT, y),
    ...circle(states[1], RIGHT, y),
    `<text x="${FATE}" y="${y + 5}">${fate}</text>`,
  ];
}

const CLASSES: Readonly<Record<State, string>> = { "holds it": "holds", "had it": "had", "has not seen it": "never" };

function circle(state: State, x: number, y: number): string[] {
  const shape = `<circle class="${CLASSES[state]}" cx="${x}" cy="${y}" r="${RADIUS}"/>`;
  const stroke = `<path class="had" d="M${x - 6} ${y + 6}L${x + 6} ${y - 6}"/>`;
  return state === "had it" ? [shape, stroke] : [shape];
}

/** A value travels to the node that has never seen it. A removal travels to the node that still has the value. */
function arrow(states: Write["states"], y: number): string[] {
  const isCopied = states.includes("has not seen it");
  if (!states.includes("holds it") || states[0] === states[1]) return [];
  const isFromLeft = (states[0] === "holds it") === isCopied;
  const [from, to, back] = isFromLeft ? [LEFT + 18, RIGHT - 18, -8] : [RIGHT - 18, LEFT + 18, 8];
  return [`<path class="${isCopied ? "copies" : "ends"}" d="M${from} ${y}H${to}m${back} -6L${to} ${y}l${back} 6"/>`];
}

function legend(y: number): string[] {
  const states: readonly (readonly [State, string, number])[] = [
    ["holds it", "holds it", TEXT],
    ["had it", "had it: it was replaced or deleted", TEXT + 120],
    ["has not seen it", "has not seen it", TEXT + 380],
  ];
  return states.flatMap(([state, words, x]) => [
    ...circle(state, x + RADIUS, y),
    `<text class="small" x="${x + 28}" y="${y + 4}">${words}</text>`,
  ]);
}

function text(value: string): string {
  return value.replace(/[<&]/g, (sign) => (sign === "<" ? "&lt;" : "&amp;"));
}
