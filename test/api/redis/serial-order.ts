/**
 * Checks a history of transactions for a serial order. Each transaction reads keys and appends its own id to keys, so a key's final value lists its writers in
 * order, and each read shows which of them came before. A serial order exists exactly if these dependencies have no cycle.
 */

export interface Committed {
  readonly id: string;
  /** The ids that each key held, before the transaction's own appends. */
  readonly reads: Readonly<Record<string, readonly string[]>>;
  readonly appends: readonly string[];
}

/** Describes the first anomaly; undefined if the history is serializable. */
export function findAnomaly(history: readonly Committed[], final: Readonly<Record<string, readonly string[]>>): string | undefined {
  const successors = new Map(history.map(({ id }) => [id, new Set<string>()]));
  const precedes = (first: string | undefined, second: string | undefined): void => {
    if (first !== undefined && second !== undefined) successors.get(first)!.add(second);
  };
  for (const [key, ids] of Object.entries(final)) {
    const writers = history.filter(({ appends }) => appends.includes(key)).map(({ id }) => id);
    if (writers.toSorted().join() !== ids.toSorted().join()) return `${key} holds ${ids.join()}, but its writers are ${writers.join()}`;
    ids.forEach((id, i) => precedes(id, ids[i + 1]));
  }
  for (const { id, reads } of history) {
    for (const [key, seen] of Object.entries(reads)) {
      const ids = final[key]!;
      if (seen.some((writer, i) => writer !== ids[i])) return `${id} read a value of ${key} that was never committed`;
      precedes(seen.at(-1), id);
      if (ids[seen.length] !== id) precedes(id, ids[seen.length]);
    }
  }
  const cycle = findCycle(successors);
  return cycle && `no serial order: ${cycle.join(" before ")}`;
}

function findCycle(successors: ReadonlyMap<string, ReadonlySet<string>>): string[] | undefined {
  const done = new Set<string>();
  const visit = (id: string, path: readonly string[]): string[] | undefined => {
    if (path.includes(id)) return [...path.slice(path.indexOf(id)), id];
    if (done.has(id)) return undefined;
    for (const next of successors.get(id)!) {
      const cycle = visit(next, [...path, id]);
      if (cycle !== undefined) return cycle;
    }
    done.add(id);
    return undefined;
  };
  return [...successors.keys()].map((id) => visit(id, [])).find((cycle) => cycle !== undefined);
}
