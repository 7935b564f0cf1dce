/** Each scenario must happen as its file says. With REWRITE=1, the files get what happened instead. */
import { readFileSync, writeFileSync } from "node:fs";
import test from "ava";
import { pathOf, play, SCENARIOS } from "../scenario.ts";

for (const scenario of SCENARIOS) {
  test(scenario.replaceAll("-", " "), async (t) => {
    const { text, violation } = await play(scenario);
    if (process.env.REWRITE === "1") writeFileSync(pathOf(scenario), text);
    t.is(violation, undefined, text);
    t.is(text, readFileSync(pathOf(scenario), "utf8"));
  });
}
