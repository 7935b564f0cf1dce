/** Draws a key's write history, and lists the nodes that currently differ on it. */
import { useRef } from "preact/hooks";
import { useWidth } from "../hooks.tsx";
import { brief, fromDifference, oneLine } from "../format.ts";
import type { Why } from "./key-state.ts";
import { drawingOf, type Drawing, type DrawnWrite } from "./history.ts";
import { clockTime, listed } from "../../client/doctor/wording.ts";

/** SVG units per rem, so that the graph scales with the page's font size. */
const REM = 16;

const ROW = 56;
const TOP = 58;
const LEFT = 18;

/** The labels stand to the right of all columns, where no line crosses them. The graph scrolls instead of giving them less room. */
const LABELS_MIN = 190;

/** The width of one character in a label. */
const LETTER = 9.1;

export function HistoryCard({ why }: { readonly why: Why }) {
  const drawing = drawingOf(why);
  if (drawing.writes.length === 0) return null;
  const isCollection = why.writes.some(({ member }) => member !== undefined);
  const unexplained = isCollection ? [] : unexplainedIn(drawing);
  return (
    <section class="card" aria-label="History">
      <h2>History</h2>
      <p class="soft">
        Each circle is a write, below the node that accepted it. A line leads to the write that replaced it
        {isCollection ? "; loose ends are members" : why.writes.length > 1 && "; loose ends are concurrent values"}.
      </p>
      <Graph {...drawing} unexplained={unexplained} />
      {unexplained.length > 0 && (
        <p class="soft">A dotted line: this node does not know what that write replaced. The node that accepted the write may know.</p>
      )}
      <Holders why={why} />
    </section>
  );
}

/** The siblings that no line leads to, although an earlier write was replaced. */
function unexplainedIn({ writes, lines }: Drawing): DrawnWrite[] {
  const siblings = writes.filter(({ is }) => is === "shown" || is === "held");
  if (siblings.length < 2) return [];
  return siblings.filter((write) => lines.every(({ to }) => to !== write) && lines.some(({ from }) => from.row < write.row));
}

function Graph({ unexplained, ...drawing }: Drawing & { readonly unexplained: readonly DrawnWrite[] }) {
  const { columns, writes, lines } = drawing;
  const container = useRef<HTMLDivElement>(null);
  const columnWidth = (Math.max(...columns.map(({ length }) => length)) + 2) * LETTER;
  const labelsAt = LEFT + (columns.length - 1) * columnWidth + 24;
  const texts = writes.flatMap(({ value }) => (value === undefined ? [] : oneLine(value)));
  const x = ({ column }: DrawnWrite): number => LEFT + column * columnWidth;
  const y = ({ row }: DrawnWrite): number => TOP + row * ROW;
  const width = Math.max(labelsAt + Math.max(LABELS_MIN, columnWidth), useWidth(container) * REM);
  const height = TOP + writes.length * ROW - 16;
  const charsMax = Math.floor((width - labelsAt) / LETTER) - 2;
  return (
    <div ref={container} class="scroll">
      <svg
        class="history"
        viewBox={`0 0 ${width} ${height}`}
        style={{ width: `${width / REM}rem` }}
        role="img"
        aria-label={altTextOf(drawing)}
      >
        {columns.map((name, column) => (
          <g key={name}>
            <text class="name" x={LEFT + column * columnWidth - 8} y="20">
              {name}
            </text>
            <path class="column" d={`M${LEFT + column * columnWidth} 32V${height}`} />
          </g>
        ))}
        {lines.map(({ from, to }, at) => {
          const middle = (y(from) + y(to)) / 2;
          return <path key={at} class="line" d={`M${x(from)} ${y(from)}C${x(from)} ${middle} ${x(to)} ${middle} ${x(to)} ${y(to)}`} />;
        })}
        {unexplained.map((write) => (
          <path key={write.dot} class="unknown" d={`M${x(write)} ${y(write)}q0 -28 -40 -40`} />
        ))}
        {writes.map((write) => (
          <Write
            key={write.dot}
            write={write}
            x={x(write)}
            y={y(write)}
            labelX={labelsAt - x(write)}
            label={labelOf(write, texts, charsMax)}
          />
        ))}
      </svg>
    </div>
  );
}

interface WriteProps {
  readonly write: DrawnWrite;
  readonly x: number;
  readonly y: number;
  /** Relative to `x`. */
  readonly labelX: number;
  readonly label: string;
}

function Write({ write, x, y, labelX, label }: WriteProps) {
  return (
    <g class={write.is} transform={`translate(${x} ${y})`}>
      {write.is === "deletion" ? <path d="M-7 -7L7 7M7 -7L-7 7" /> : <circle r="9" />}
      <text x={labelX} y="1">
        {label}
      </text>
      <text class="soft" x={labelX} y="17">
        {write.time === undefined ? "" : clockTime(Date.parse(write.time))}
      </text>
    </g>
  );
}

function labelOf({ is, value: text }: DrawnWrite, others: readonly string[], charsMax: number): string {
  if (is === "deletion") return "deleted";
  if (text !== undefined) return brief(fromDifference(oneLine(text), others, charsMax), charsMax);
  return is === "replaced" ? "replaced" : "a value";
}

/** The graph's text alternative, for screen readers. */
function altTextOf({ columns, writes }: Drawing): string {
  const labels = { shown: "is shown", held: "is kept as a sibling", replaced: "was replaced", deletion: "was a deletion" };
  return writes.map(({ column, is }) => `a write on ${columns[column]} ${labels[is]}`).join("; ");
}

function Holders({ why: { holders } }: { readonly why: Why }) {
  const named = (holds: Why["holders"][number]["holds"]): string =>
    listed(holders.filter((one) => one.holds === holds).map(({ name }) => name));
  const other = named("other");
  const nothing = named("nothing");
  const away = listed([named("away"), named("unknown")].filter((names) => names !== ""));
  if (holders.length < 2) return null;
  return (
    <p class="soft">
      {other === "" && nothing === "" && away === "" ? `All ${holders.length} nodes hold the same.` : ""}
      {other !== "" && ` ${other} currently has a different value.`}
      {nothing !== "" && ` ${nothing} currently lacks this key.`}
      {away !== "" && ` ${away} did not respond.`}
    </p>
  );
}
