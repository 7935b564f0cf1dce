/** Decides what quotes mean in a file with tabs. Spreadsheets put them around cells, as in CSV, but databases write cells as they are. */
import { isBlank } from "../lines.ts";
import type { Text } from "../records.ts";
import { rowsOf, type Dialect, type Quotes } from "./rows.ts";

export const QUOTE_WARNINGS: Readonly<Record<Quotes, string>> = {
  keep: "quotes were kept as text, because every line is a whole row; --quotes=strip reads them as in CSV",
  strip: "quotes around cells were removed, as in CSV; --quotes=keep reads them as text, and each line as a row",
};

/**
 * Quotes are text if all lines have the same number of cells, and one of those starts with a quote without being a quoted cell. Undefined
 * if there is nothing to guess: no cell starts with a quote, or the whole first row is quoted.
 */
export async function guessQuotes(text: Text, newline: Dialect["newline"]): Promise<Quotes | undefined> {
  let width: number | undefined;
  let hasQuote = false;
  let hasStrayQuote = false;
  let isRagged = false;
  for await (const rows of rowsOf(text, { separator: "\t", newline, quotes: "keep" })) {
    for (const { cells } of rows) {
      const isTitle = width === undefined && cells.length === 1;
      if (isTitle || cells.every(isBlank)) continue;
      if (width === undefined && cells.every(isQuoted)) return undefined;
      width ??= cells.length;
      const opened = cells.filter((cell) => cell.startsWith('"'));
      hasQuote ||= opened.length > 0;
      hasStrayQuote ||= !opened.every(isQuoted);
      isRagged ||= cells.length !== width;
      if (hasQuote && isRagged) return "strip";
    }
  }
  return hasStrayQuote ? "keep" : hasQuote ? "strip" : undefined;
}

function isQuoted(cell: string): boolean {
  return cell.startsWith('"') && /^[^"]*"\s*$/.test(cell.slice(1).replaceAll('""', ""));
}
