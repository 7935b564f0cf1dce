/**
 * Short names for writes: a1, a2, … those of the first node, b1 those of the second. A node writes under a new identity after each start, and then gets the
 * next letter. So do identities of earlier days whose values are still there. Others of those days would fill the screen, and get none.
 */
export interface Letters {
  /** The letter under which the node writes, or will. */
  of(node: string): string;
  /** The node has been started again. */
  renew(node: string): void;
  /** It writes under this identity. */
  bind(node: string, identity: string): void;
  /** `00c0ffee00c0ffee:7` as c7. */
  nameDot(dot: string): string;
  /** `{"00c0ffee00c0ffee":"1-3,5"}` as "c1–3 c5", with "…" for those that have no letter. */
  nameSeen(seen: Readonly<Record<string, string>>): string;
}

export function createLetters(nodes: readonly string[]): Letters {
  let count = 0;
  const next = (): string => letterAt(count++);
  const byIdentity = new Map<string, string>();
  const own = new Map(nodes.map((node) => [node, next()]));
  /** Nodes whose letter stands for an identity already. */
  const bound = new Map<string, string>();
  const letterOf = (identity: string): string => {
    const known = byIdentity.get(identity) ?? next();
    byIdentity.set(identity, known);
    return known;
  };
  return {
    of: (node) => own.get(node)!,
    renew(node) {
      if (!bound.delete(node)) return;
      own.set(node, next());
    },
    bind(node, identity) {
      if (bound.get(node) === identity) return;
      const letter = byIdentity.get(identity) ?? (bound.has(node) ? next() : own.get(node)!);
      byIdentity.set(identity, letter);
      own.set(node, letter);
      bound.set(node, identity);
    },
    nameDot(dot) {
      const [identity = "", counter = ""] = dot.split(":");
      return letterOf(identity) + counter;
    },
    nameSeen(seen) {
      const runs = Object.entries(seen).map(([identity, ranges]) => ({
        letter: byIdentity.get(identity) ?? "",
        ranges: ranges.split(","),
      }));
      const named = runs.filter(({ letter }) => letter !== "");
      named.sort((a, b) => a.letter.length - b.letter.length || (a.letter < b.letter ? -1 : 1));
      const names = named.flatMap(({ letter, ranges }) => ranges.map((range) => letter + range.replace("-", "–")));
      return [...names, ...(named.length < runs.length ? ["…"] : [])].join(" ");
    },
  };
}

/** a to z, then aa, ab, … */
function letterAt(at: number): string {
  return (at < 26 ? "" : letterAt(Math.floor(at / 26) - 1)) + String.fromCharCode(97 + (at % 26));
}
