/**
 * `npm run model` runs each search of searches.ts. With all rules on, Spin must find no violation. Without any one rule it must find one,
 * which shows that the search is wide enough to mean something.
 * `npm run model -- CLAIMS=2 OFF=DIGEST` runs one search with these settings. A counterexample is printed step by step, and fails it.
 */
import { SEARCHES } from "./searches.ts";
import { search } from "./spin.ts";

if (process.argv.length > 2) await expectNoViolation(process.argv.slice(2).join(" "));
else {
  for (const { of, bounds, rules = [], witnesses = [] } of SEARCHES) {
    console.log(of);
    await expectNoViolation(bounds);
    for (const rule of rules) await expectViolation(`${bounds} OFF=${rule}`);
    // A witness asserts that its good run never happens. The first search has shown that no other assertion fails within these bounds.
    for (const witness of witnesses) await expectViolation(`${bounds} WITNESS=${witness}`);
  }
}

async function expectNoViolation(settings: string): Promise<void> {
  const { states, counterexample } = await search(settings);
  if (counterexample === undefined) console.log(`✔ ${settings}: no violation in ${states} states`);
  else fail(`${settings}: a violation\n${counterexample}`);
}

async function expectViolation(settings: string): Promise<void> {
  const { states, counterexample } = await search(settings);
  if (counterexample === undefined) fail(`${settings}: expected a violation, but found none in ${states} states`);
  else console.log(`✔ ${settings}: a violation, as expected`);
}

function fail(message: string): void {
  console.log(`✘ ${message}`);
  process.exitCode = 1;
}
