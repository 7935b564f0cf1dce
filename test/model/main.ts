/**
 * `npm run model` runs each search of searches.ts with all rules on. `npm run model -- CLAIMS=2 OFF=DIGEST` runs one with these settings.
 * A counterexample is printed step by step, and fails the command.
 */
import { SEARCHES } from "./searches.ts";
import { search } from "./spin.ts";

const own = process.argv.slice(2).join(" ");
for (const settings of own === "" ? SEARCHES.map(({ bounds }) => bounds) : [own]) {
  const { states, counterexample } = await search(settings);
  console.log(`${settings}: ${counterexample === undefined ? `no violation in ${states} states` : `a violation\n${counterexample}`}`);
  if (counterexample !== undefined) process.exitCode = 1;
}
