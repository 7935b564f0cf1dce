/** Runs the repair benchmark on a small workload: every system must converge, and the benchmark must detect wrong contents. */
import test from "ava";
import { differenceOf, runCell, SYSTEMS, type CellResult } from "./repair/cell.ts";
import { createWorkload, SHAPES } from "./repair/workload.ts";
import { compared } from "../support/explained.ts";

const SMALL = { keys: 200, changes: 10, seed: 1 };

/** After `npm run bench`, `npx ava` tests the other systems too. A bundled test cannot find their packages. */
function hasOtherSystems(): boolean {
  try {
    return import.meta.resolve("tinybase") !== "";
  } catch {
    return false;
  }
}

const installed = SYSTEMS.filter((system) => system.startsWith("Concord") || hasOtherSystems());

for (const system of installed) {
  test(`${system}: deletions on both sides replicate and are not undone`, async (t) => {
    const result = await new Promise<CellResult>((resolve, reject) => {
      runCell({ ...SMALL, system, shape: "deleted" }, (report) => report !== "ready" && resolve(report)).catch(reject);
    });
    t.is(result.wrong, undefined);
    const { payloadBytes } = createWorkload({ ...SMALL, shape: "deleted" });
    t.true(result.bytes > payloadBytes, `${result.bytes} bytes for ${payloadBytes}`);
    t.true(...compared(result.messages, ">", 1));
    t.true(...compared(result.tookMs, ">", 0));
  });
}

test("a workload is deterministic and changes the requested number of keys", (t) => {
  for (const shape of SHAPES) {
    const workload = createWorkload({ ...SMALL, shape });
    t.deepEqual(workload, createWorkload({ ...SMALL, shape }));
    t.notDeepEqual(workload, createWorkload({ ...SMALL, shape, seed: 2 }));
    const { before, after, rounds } = workload;
    const differing = [...new Set([...before.keys(), ...after.keys()])].filter((key) => before.get(key) !== after.get(key));
    t.is(differing.length, SMALL.changes, shape);
    const ofA = new Set(rounds.a.flat().map(({ key }) => key));
    t.false(
      rounds.b.flat().some(({ key }) => ofA.has(key)),
      shape,
    );
  }
});

test("missing, changed and resurrected keys are reported", (t) => {
  const wanted = new Map([
    ["a", "1"],
    ["b", "2"],
  ]);
  const found = new Map([
    ["b", "3"],
    ["c", "4"],
  ]);
  t.is(differenceOf("a", wanted, wanted, "deleted"), undefined);
  t.is(differenceOf("a", found, wanted, "deleted"), "on side a, 1 keys are missing, 1 hold another value, 1 deleted keys are back");
});
