/**
 * Short names for dots: a1, a2, … for the first node's writes, b1 for the second node's, and so on. A node has a new identity after each
 * restart and then gets the next letter. An identity from an earlier run gets a letter only if one of its values still exists, to keep the
 * display short.
 */
export interface Letters {
  /** The node's current letter. */
  of(node: string): string;
  /** Assigns a new letter after a restart. */
  renew(node: string): void;
  /** Records the identity that the node writes with. */
  bind(node: string, identity: string): void;
  /** Formats `00c0ffee00c0ffee:7` as c7. */
  nameDot(dot: string): string;
  /** Formats `{"00c0ffee00c0ffee":"1-3,5"}` as "c1–3 c5". Identities without a letter appear as "…". */
  nameSeen(seen: Readonly<Record<string, string>>): string;
}

export function createLetters(nodes: readonly string[]): Letters {
  let count = 0;
  const next = (): string => letterAt(count++);
  const byIdentity = new Map<string, string>();
  const own = new Map(nodes.map((node) => [node, next()]));
  /** The nodes whose letter is already bound to an identity. */
  const bound = new Map<string, string>();
  const letterOf = (identity: string): string => {
    const known = byIdentity.get(identity) ?? next();
    byIdentity.set(identity, known);
    return known;
  };
  return {
    of(node) {
      if (!own.has(node)) own.set(node, next());
      return own.get(node)!;
    },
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
