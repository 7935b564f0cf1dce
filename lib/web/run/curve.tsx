/** A sparkline with its current value. Hovering shows the value at that time. */
import { useState } from "preact/hooks";
import { clockTime } from "../../client/doctor/wording.ts";

export interface CurvePoint {
  readonly atMs: number;
  readonly value: number;
}

export interface CurveProps {
  readonly name: string;
  readonly points: readonly CurvePoint[];
  readonly format: (value: number) => string;
}

const WIDTH = 300;
const HEIGHT = 40;

export function Curve({ name, points, format }: CurveProps) {
  const [hovered, setHovered] = useState<number>();
  const last = points.at(-1);
  if (last === undefined) return null;
  const from = points[0]!.atMs;
  const to = last.atMs;
  const top = Math.max(...points.map(({ value }) => value), Number.MIN_VALUE);
  const x = ({ atMs }: CurvePoint): number => (to === from ? WIDTH : ((atMs - from) / (to - from)) * WIDTH);
  const y = ({ value }: CurvePoint): number => HEIGHT - 2 - (value / top) * (HEIGHT - 4);
  const line = points.map((point) => `${x(point).toFixed(1)} ${y(point).toFixed(1)}`).join("L");
  const point = hovered === undefined ? last : points[Math.min(hovered, points.length - 1)]!;
  const find = ({ offsetX, currentTarget }: PointerEvent & { readonly currentTarget: Element }): void => {
    const wanted = from + (offsetX / currentTarget.clientWidth) * (to - from);
    const next = points.findIndex(({ atMs }) => atMs >= wanted);
    setHovered(next < 0 ? points.length - 1 : next);
  };
  return (
    <div class="curve">
      <p>
        {name} {hovered !== undefined && <span class="soft">at {clockTime(point.atMs)}</span>}
        <strong>{format(point.value)}</strong>
      </p>
      <svg
        viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
        preserveAspectRatio="none"
        role="img"
        aria-label={`${name}: ${format(last.value)} now, ${format(top)} at most since ${clockTime(from)}`}
        onPointerMove={find}
        onPointerLeave={() => setHovered(undefined)}
      >
        <path class="area" d={`M0 ${HEIGHT}L${line}L${WIDTH} ${HEIGHT}`} />
        <path class="line" d={`M${line}`} />
        {hovered !== undefined && <path class="line" d={`M${x(point)} 0V${HEIGHT}`} />}
      </svg>
    </div>
  );
}
