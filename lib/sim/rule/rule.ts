/**
 * The interface of a merge rule that a student writes (examples/11-your-own-merge-rule): an initial state and three functions over plain
 * data. The judge only inspects a node's entries. Any other state belongs to the rule and is sent between nodes unchanged.
 */

/** Uniquely identifies a write: the `count`th write made under the name `by`. */
export interface Dot {
  readonly by: string;
  readonly count: number;
}

export interface Entry {
  readonly key: string;
  readonly value: string;
  readonly dot: Dot;
}

export interface Held {
  readonly entries: readonly Entry[];
}

export interface MergeRule {
  /** A node's initial state. */
  readonly NOTHING: Held;
  write(held: Held, entry: Entry): Held;
  remove(held: Held, key: string, dot: Dot): Held;
  merge(mine: Held, theirs: Held): Held;
}

const FUNCTIONS = ["write", "remove", "merge"] as const;

/** Validates a module's exports as a rule. Returns an error message if they are invalid. */
export function ruleIn(exported: Readonly<Record<string, unknown>>): MergeRule | string {
  const missing = FUNCTIONS.filter((name) => typeof exported[name] !== "function");
  if (missing.length > 0) return `it exports no function ${missing.join(", ")}`;
  const problem = problemIn(exported["NOTHING"]);
  return problem === undefined ? (exported as unknown as MergeRule) : `its NOTHING ${problem}`;
}

/** Returns an error message if a state that the rule produced has the wrong shape. */
export function problemIn(held: unknown): string | undefined {
  const entries = (held as Held | null | undefined)?.entries;
  if (!Array.isArray(entries)) return "is not an object with a list of entries";
  return entries.every(isEntry) ? undefined : "has an entry without key, value or dot";
}

function isEntry(entry: Partial<Entry> | null | undefined): boolean {
  const { key, value, dot } = entry ?? {};
  return typeof key === "string" && typeof value === "string" && typeof dot?.by === "string" && typeof dot.count === "number";
}

export function nameOf({ by, count }: Dot): string {
  return `${by}${count}`;
}
