/** Random schedules of a restore beside old folders, played as scenarios. A failure prints its scenario. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { holds } from "../../../support/property.ts";
import { playText } from "../scenario.ts";

/** d does not vote, and e replaces c. Both c and d keep their folders, which have seen a deletion and a higher term. */
const BEFORE = [
  ...["start a b c d --voters=a,b,c --failover=1.5", "wait 1", "write a k 1", "wait 0.1", "back-up a", "hand-over a c", "wait 0.2"],
  ...["write c -k 2 later", "wait 0.1", "kill a b c", "wipe a", "wipe b"],
];

const START = "--voters=a,b,c --failover=1.5";
const machine = fc.constantFrom("a", "b", "c", "d", "e");
const startOf = (name: string): string => `start ${name} ${START} --id=${name === "e" ? "c" : name}`;

const step = fc.oneof(
  { weight: 4, arbitrary: machine.map(startOf) },
  { weight: 1, arbitrary: fc.constant(["a", "b", "c", "e"].map(startOf).join("\n")) },
  { weight: 1, arbitrary: machine.map((name) => `kill ${name}`) },
  { weight: 1, arbitrary: fc.tuple(machine, machine).map(([one, other]) => `cut ${one} | ${other}`) },
  { weight: 1, arbitrary: fc.constant("heal") },
  // The first election begins one lease after a start, and takes a few milliseconds.
  { weight: 4, arbitrary: fc.constantFrom(0.003, 0.1, 0.502, 0.504, 0.506, 0.508, 0.51, 0.68, 2).map((seconds) => `wait ${seconds}`) },
);

const AFTER = ["heal", ...["a", "b", "c", "d", "e"].map(startOf), "wait 8", "counts a b e"];
const CHECKS = [
  ...["a", "b", "e"].map((name) => `holds ${name} k=1 later=nothing`),
  "holds c k=nothing later=2",
  "holds d k=nothing later=2",
];

test("a restore ends with the data of its backup, and leaves the old folders alone, whatever starts, crashes and meets", async (t) => {
  const restored = fc.subarray(["b", "e"]).map((more) => ["a", ...more].map((name) => `restore ${name}`));
  await holds(
    t,
    fc.asyncProperty(restored, fc.array(step, { maxLength: 25, size: "max" }), async (restores, steps) => {
      const { text, violation } = await playText([...BEFORE, ...restores, ...steps, ...AFTER, ...CHECKS].join("\n"));
      assert.equal(violation, undefined, text);
    }),
    { numRuns: 12 },
  );
});
