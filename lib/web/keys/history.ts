/**
 * Lays out a key's history as a graph. Each write is a point in the column of the node that accepted it, with later writes further down. A
 * line connects each write to its replacement, so two loose ends are two concurrent values.
 */
import type { Why } from "./key-state.ts";

export interface DrawnWrite {
  readonly dot: string;
  readonly column: number;
  readonly row: number;
  readonly time: string | undefined;
  readonly value: string | undefined;
  /** `shown`: the value that reads return. `held`: another current sibling. */
  readonly is: "shown" | "held" | "replaced" | "deletion";
}

export interface Drawing {
  /** Node names. */
  readonly columns: readonly string[];
  readonly writes: readonly DrawnWrite[];
  readonly lines: readonly { readonly from: DrawnWrite; readonly to: DrawnWrite }[];
}

/** Only the most recent replaced writes are drawn. */
const REPLACED_MAX = 8;

const UNKNOWN = "another node";

/** Of a collection, only the latest members are drawn. */
const MEMBERS_MAX = 8;

export function drawingOf(why: Why): Drawing {
  const { gone } = why;
  const writes = why.writes.filter(({ member }, at) => member === undefined || at < MEMBERS_MAX);
  const recent = gone.slice(0, REPLACED_MAX);
  const names = new Map<string, string>();
  for (const { dot, node } of [...writes, ...recent]) if (node !== undefined) names.set(writerOf(dot), node);
  const nodeOf = (dot: string): string => names.get(writerOf(dot)) ?? UNKNOWN;
  const known = new Set([...why.writes, ...gone].map(({ dot }) => dot));
  // A write that replaced something, but is neither current nor replaced itself, was a delete.
  const deletions = new Map<string, string | undefined>();
  for (const { by, time } of recent) for (const dot of by) if (!known.has(dot)) deletions.set(dot, later(deletions.get(dot), time));

  // The node lists the newest first. Writes of the same millisecond stay in the order of this array.
  const all = [
    ...recent.toReversed().map((write) => ({ ...pointOf(write), is: "replaced" as const })),
    ...[...deletions].map(([dot, time]) => ({
      dot,
      time: undefined,
      value: undefined,
      order: time === undefined ? undefined : `${time}~`,
      is: "deletion" as const,
    })),
    ...writes
      .map((write, at) => ({
        ...pointOf(write),
        is: at === 0 || write.member !== undefined ? ("shown" as const) : ("held" as const),
      }))
      .reverse(),
  ].sort(compareByTime);
  const columns = [...new Set(all.map(({ dot }) => nodeOf(dot)))].sort();
  const drawn = new Map<string, DrawnWrite>(
    all.map(({ dot, time, value, is }, row) => [dot, { dot, time, value, is, row, column: columns.indexOf(nodeOf(dot)) }]),
  );
  const lines = recent.flatMap(({ dot, by }) =>
    by.flatMap((next) => {
      const from = drawn.get(dot);
      const to = drawn.get(next);
      return from === undefined || to === undefined || from === to ? [] : [{ from, to }];
    }),
  );
  return { columns, writes: [...drawn.values()], lines };
}

function pointOf({ dot, time, member = "", value }: Omit<Why["gone"][number], "by">) {
  return { dot, time, value: member === "" ? value : `${member}: ${value ?? "…"}`, order: time };
}

/** A node knows only the replacements that it performed itself, so each side of a partition knows one branch. This joins the branches. */
export function withHistoryOf(own: Why, others: readonly Why[]): Why {
  const current = new Set(own.writes.map(({ dot }) => dot));
  const known = new Set([...current, ...own.gone.map(({ dot }) => dot)]);
  const theirs = others.flatMap(({ gone }) => gone).filter(({ dot }) => !current.has(dot));
  const gone = new Map(own.gone.map((removal) => [removal.dot, removal]));
  // Newest first, so that a chain of replacements is followed backwards. A write that this node has not received is left out.
  for (const removal of theirs) {
    const by = removal.by.filter((dot) => known.has(dot));
    if (by.length === 0) continue;
    known.add(removal.dot);
    gone.set(removal.dot, { ...removal, by: [...new Set([...(gone.get(removal.dot)?.by ?? []), ...by])] });
  }
  return { ...own, gone: [...gone.values()] };
}

/** On a tie, the value that reads return sorts last. */
function compareByTime(a: Ordered, b: Ordered): number {
  const first = a.order ?? "";
  const second = b.order ?? "";
  if (first !== second) return first < second ? -1 : 1;
  return Number(a.is === "shown") - Number(b.is === "shown");
}

interface Ordered extends Pick<DrawnWrite, "is"> {
  readonly order: string | undefined;
}

/** The identity in a dot. A node keeps its identity until it restarts without its data. */
function writerOf(dot: string): string {
  return dot.slice(0, dot.indexOf(":"));
}

function later(a: string | undefined, b: string | undefined): string | undefined {
  return a === undefined || (b !== undefined && b > a) ? b : a;
}
