/**
 * In a process that has compiled much code, V8 stops optimising regular expressions. Then `x+` takes stack for each character, and throws
 * after about five million, but `xx*` does not. The flag gives that state at once, so this file needs its own process.
 */
import test from "ava";
import { setFlagsFromString } from "node:v8";
import { parseLimit } from "../../lib/api/commands/collections/command-kinds.ts";
import { doubleIn } from "../../lib/api/commands/collections/sorted-sets.ts";
import { millisecondsOf } from "../../lib/api/http/io/value.ts";
import { validateJson } from "../../lib/core/json/json.ts";
import { compareNumbers } from "../../lib/core/policy/decimal.ts";

setFlagsFromString("--no-regexp-optimization");

const RUN = 7_000_000;
const zeros = "0".repeat(RUN);

test("an old process accepts the same JSON as a new one", (t) => {
  t.like(validateJson("2".padEnd(RUN)), { ok: true, text: "2" });
  for (const start of ["1", "0.", "1e"]) t.true(validateJson(start + zeros).ok, start);
});

test("an old process compares numbers of any length", (t) => {
  t.is(compareNumbers(`1${zeros}`, `0.${zeros}1`), 1);
});

test("an old process reads a long argument, or says what is wrong with it", (t) => {
  t.is(doubleIn(Buffer.from(`${zeros}1`)), 1);
  t.is(doubleIn(Buffer.from(`.5${zeros}`)), 0.5);
  t.is(millisecondsOf(`1.${zeros}`), 1_000);
  t.throws(() => millisecondsOf(zeros), { message: /it must be the number of seconds/ });
  t.throws(() => parseLimit([Buffer.from("LIMIT"), Buffer.from(`${zeros}x`)]), { message: /must be an integer/ });
});
