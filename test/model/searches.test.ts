/** The searches themselves take half an hour, and belong to `npm run model`. */
import { readFileSync } from "node:fs";
import test from "ava";
import { MODEL, SEARCHES } from "./searches.ts";

test("every rule and every witness of the model has a search", (t) => {
  const text = readFileSync(MODEL, "utf8");
  const namesIn = (pattern: RegExp): string[] => [...new Set(Array.from(text.matchAll(pattern), ([, name]) => name!))].sort();
  t.deepEqual(SEARCHES.flatMap(({ rules = [] }) => rules).sort(), namesIn(/\bON\(([A-Z_]+)\)/g));
  t.deepEqual(SEARCHES.flatMap(({ witnesses = [] }) => witnesses).sort(), namesIn(/WITNESS == (\w+)/g));
});
