/** Tests when a planted bug counts as caught, including the cases in which it only seems to be. */
import { readFileSync } from "node:fs";
import test from "ava";
import { MUTANTS } from "./mutant-table.ts";
import { CRASHED, problemOf, whyNotCaught, type MutantResult } from "./mutant-verdict.ts";

const BROKEN: MutantResult = { seeds: 5, seed: 5, check: "write-lost", detail: "at n1: k" };

const verdictOf = (result: Partial<MutantResult>, unchanged?: string): Promise<string | undefined> =>
  whyNotCaught({ ...BROKEN, ...result }, () => Promise.resolve(unchanged));

test("a bug is caught if a check fails with it and passes without it", async (t) => {
  t.is(await verdictOf({}), undefined);
  t.is(await verdictOf({ check: "node-failed", detail: "n1 stopped: Error: the count of its entries is -1" }), undefined);
});

test("a bug is not caught if it survives, only crashes, or its seed fails anyway", async (t) => {
  t.is(await verdictOf({ seeds: 2_000, seed: undefined, check: undefined }), "not found in 2000 seeds; --reseed searches longer");
  const crash = "ReferenceError: x is not defined\n    at y";
  const why = "seed 5 crashes without failing a check: ";
  t.is(await verdictOf({ check: CRASHED, detail: crash }), `${why}ReferenceError: x is not defined`);
  t.is(await verdictOf({ check: "node-failed", detail: `n1 stopped: ${crash}` }), `${why}n1 stopped: ReferenceError: x is not defined`);
  t.is(await verdictOf({}, "digest-wrong"), "seed 5 fails without the bug as well: digest-wrong");
});

test("unknown fault names are rejected", (t) => {
  t.is(problemOf({ faults: ["loss", "flip-bits"] }), undefined);
  t.regex(problemOf({ faults: ["los" as "loss"] }) ?? "", /^unknown fault "los": choose from loss, duplicate, /);
});

test("the text of each planted bug occurs exactly once in its source file", (t) => {
  const misplaced = MUTANTS.filter(({ file, find }) => readFileSync(file, "utf8").split(find).length !== 2);
  t.deepEqual(
    misplaced.map(({ name }) => name),
    [],
  );
});
