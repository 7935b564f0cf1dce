/**
 * How a key came to hold what it holds, as a drawing: each write is a dot in the column of the node that took it, later ones further down, and lines lead from
 * what was replaced to what replaced it. Two loose ends are two values.
 */
import type { Why } from "./held.ts";

export interface DrawnWrite {
  readonly dot: string;
  readonly column: number;
  readonly row: number;
  readonly time: string | undefined;
  readonly value: string | undefined;
  /** `deletion`: it left nothing. */
  readonly is: "shown" | "held" | "replaced" | "deletion";
}

export interface Drawing {
  /** Names of nodes. */
  readonly columns: readonly string[];
  readonly writes: readonly DrawnWrite[];
  readonly lines: readonly { readonly from: DrawnWrite; readonly to: DrawnWrite }[];
}

/** The last of those that were replaced. What is older tells nothing of how it is now. */
const REPLACED_MAX = 8;

const UNKNOWN = "another node";

export function drawingOf({ writes, gone }: Why): Drawing {
  const recent = gone.slice(0, REPLACED_MAX);
  const names = new Map<string, string>();
  for (const { dot, node } of [...writes, ...recent]) if (node !== undefined) names.set(writerOf(dot), node);
  const nodeOf = (dot: string): string => names.get(writerOf(dot)) ?? UNKNOWN;
  const known = new Set([...writes, ...gone].map(({ dot }) => dot));
  // What has replaced something, and is neither held nor replaced itself, was a deletion.
  const deletions = new Map<string, string | undefined>();
  for (const { by, time } of recent) for (const dot of by) if (!known.has(dot)) deletions.set(dot, later(deletions.get(dot), time));

  const all = [
    ...recent.map(({ dot, time, value }) => ({ dot, time, value, order: time, is: "replaced" as const })),
    ...[...deletions].map(([dot, time]) => ({
      dot,
      time: undefined,
      value: undefined,
      order: time === undefined ? undefined : `${time}~`,
      is: "deletion" as const,
    })),
    ...writes.map(({ dot, time, value }, at) => ({ dot, time, value, order: time, is: at === 0 ? ("shown" as const) : ("held" as const) })),
  ].sort(inTime);
  const columns = [...new Set(all.map(({ dot }) => nodeOf(dot)))].sort();
  const drawn = new Map<string, DrawnWrite>(
    all.map(({ dot, time, value, is }, row) => [dot, { dot, time, value, is, row, column: columns.indexOf(nodeOf(dot)) }]),
  );
  const lines = recent.flatMap(({ dot, by }) =>
    by.flatMap((next) => {
      const [from, to] = [drawn.get(dot), drawn.get(next)];
      return from === undefined || to === undefined || from === to ? [] : [{ from, to }];
    }),
  );
  return { columns, writes: [...drawn.values()], lines };
}

/** Of equal times the one that is shown counts as the later. */
function inTime(a: Ordered, b: Ordered): number {
  const [first, second] = [a.order ?? "", b.order ?? ""];
  if (first !== second) return first < second ? -1 : 1;
  return Number(a.is === "shown") - Number(b.is === "shown");
}

interface Ordered extends Pick<DrawnWrite, "is"> {
  readonly order: string | undefined;
}

/** A node writes under one identity until it starts anew without its data. */
function writerOf(dot: string): string {
  return dot.slice(0, dot.indexOf(":"));
}

function later(a: string | undefined, b: string | undefined): string | undefined {
  return a === undefined || (b !== undefined && b > a) ? b : a;
}
