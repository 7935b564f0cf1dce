/** Tests that a switched bug is active only while it is on, and then behaves like the patched source. */
import { runInNewContext } from "node:vm";
import test from "ava";
import { withSwitches } from "./mutant-switches.ts";

const SOURCE = `
const FIRST = 1;
const output = [];
function run() {
  const twice = (n) => { return 2 * n; };
  if (output.length === 0) { output.push(twice(FIRST)); }
  output.push("end");
}
run();
output.join();`;

const BUGS = [
  { name: "inner", find: "2 * n", replace: "3 * n" },
  { name: "in a block", find: "twice(FIRST)", replace: "FIRST" },
  { name: "left out", find: 'output.push("end");', replace: "" },
];

test("each bug behaves like its own patch when on, and has no effect when off", (t) => {
  const { text, unplanted } = withSwitches(SOURCE, BUGS);
  t.deepEqual(unplanted, []);
  t.is(runInNewContext(text), "2,end");
  for (const { name, find, replace } of BUGS)
    t.is(runInNewContext(text, { plantedBug: name }), runInNewContext(SOURCE.replace(find, replace)), name);
});

test("a bug that is not inside a single function gets no switch", (t) => {
  const bugs = ["FIRST = 1", "run() {", "}\nrun();"].map((find) => ({ name: find, find, replace: "" }));
  t.deepEqual(withSwitches(SOURCE, bugs), { text: SOURCE, unplanted: bugs });
});
