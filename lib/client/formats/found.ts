/**
 * What the readers of all forms give: a line of a file as a node takes it (POST /v1/import), or why it cannot be one. They read texts alone, so that each is
 * tested by a text, and whoever calls them sees to files, nodes and progress.
 */

/** The key, and what else a line of an export says, as JSON text from the member "value" to the closing bracket: `"value":1,"ttl":60}`. */
export interface Item {
  /** In the file, from 1. */
  readonly line: number;
  readonly key: string;
  readonly rest: string;
}

/** A part of the file that is left out. */
export interface Bad {
  readonly line: number;
  readonly key?: string | undefined;
  readonly why: string;
}

export type Found = Item | Bad;

export function isItem(found: Found): found is Item {
  return "rest" in found;
}

/** Pieces of a text, cut anywhere. */
export type Text = AsyncIterable<string>;

export interface ReadOptions {
  /** The column that holds the keys of a table: its name, or its number when the first row is data already. */
  readonly keyColumn?: string | undefined;
  /** The file was read to its end before, and is whole. */
  readonly isChecked?: boolean;
  /** Hears what is not as it was where the file comes from, in a few words, and how often: "flags are left out". */
  readonly onNote: (what: string, times?: number) => void;
}

/** Several at a time: a turn of the event loop for each would take longer than the reading. */
export type Reader = (text: Text, options: ReadOptions) => AsyncIterable<readonly Found[]>;

/** The file cannot be read to its end, or not without a word from whoever wants it read. */
export class FormProblem extends Error {}

/** As a node takes it. */
export function wireLine({ key, rest }: Pick<Item, "key" | "rest">): string {
  return `{"key":${JSON.stringify(key)},${rest}`;
}
