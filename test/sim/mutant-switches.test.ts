/** Bugs behind switches: each is there only while it is switched on, and then as if the source said so. */
import { runInNewContext } from "node:vm";
import test from "ava";
import { withSwitches } from "./mutant-switches.ts";

const SOURCE = `
const FIRST = 1;
const said = [];
function say() {
  const twice = (n) => { return 2 * n; };
  if (said.length === 0) { said.push(twice(FIRST)); }
  said.push("end");
}
say();
said.join();`;

const BUGS = [
  { name: "inner", find: "2 * n", replace: "3 * n" },
  { name: "in a block", find: "twice(FIRST)", replace: "FIRST" },
  { name: "left out", find: 'said.push("end");', replace: "" },
];

test("each bug does what it would do alone, and none does anything while it is off", (t) => {
  const { text, left } = withSwitches(SOURCE, BUGS);
  t.deepEqual(left, []);
  t.is(runInNewContext(text), "2,end");
  for (const { name, find, replace } of BUGS)
    t.is(runInNewContext(text, { plantedBug: name }), runInNewContext(SOURCE.replace(find, replace)), name);
});

test("a bug that lies in no one function gets no switch", (t) => {
  const bugs = ["FIRST = 1", "say() {", "}\nsay();"].map((find) => ({ name: find, find, replace: "" }));
  t.deepEqual(withSwitches(SOURCE, bugs), { text: SOURCE, left: bugs });
});
