/** Spin finds no violation in the model of the voters. It finds one without each rule, so the searches are wide enough to mean something. */
import { readFileSync } from "node:fs";
import test from "ava";
import { SEARCHES } from "../searches.ts";
import { MODEL, search } from "../spin.ts";

for (const { of, bounds, rules = [], witnesses = [] } of SEARCHES) {
  test.serial(`${of}: no acknowledged write is lost`, async (t) => {
    const { states, counterexample } = await search(bounds);
    t.log(`${states} states`);
    t.is(counterexample, undefined);
  });

  for (const rule of rules)
    test.serial(`${of}: the promise breaks without ${rule}`, async (t) => {
      t.not((await search(`${bounds} OFF=${rule}`)).counterexample, undefined);
    });

  // The first test has shown that no other assertion can fail within these bounds.
  for (const witness of witnesses)
    test.serial(`${of}: ${witness} is possible`, async (t) => {
      t.not((await search(`${bounds} WITNESS=${witness}`)).counterexample, undefined);
    });
}

test("every rule and every witness of the model has a search", (t) => {
  const text = readFileSync(MODEL, "utf8");
  const namesIn = (pattern: RegExp): string[] => [...new Set(Array.from(text.matchAll(pattern), ([, name]) => name!))].sort();
  t.deepEqual(SEARCHES.flatMap(({ rules = [] }) => rules).sort(), namesIn(/\bON\(([A-Z_]+)\)/g));
  t.deepEqual(SEARCHES.flatMap(({ witnesses = [] }) => witnesses).sort(), namesIn(/WITNESS == (\w+)/g));
});
