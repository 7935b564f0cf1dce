/** The parse cache avoids repeated parsing, never returns a result for other bytes, and uses bounded memory. */
import test from "ava";
import * as fc from "fast-check";
import { cachedParser } from "../../../lib/core/data/parse-cache.ts";
import { holds } from "../../support/property.ts";

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

test("the cache returns the parse result, even after the input buffer is overwritten", async (t) => {
  const step = fc.record({ at: fc.constantFrom(0, 1_023, 1_999), byte: fc.nat(2), length: fc.constantFrom(10, 1_024, 1_999, 2_000) });
  await holds(
    t,
    fc.property(fc.array(step, { size: "large" }), (steps) => {
      const [parse, memory] = [cachedParser(textOf), Buffer.alloc(2_000)];
      for (const { at, byte, length } of steps) {
        memory[at] = byte;
        t.is(parse(memory.subarray(0, length)), textOf(memory.subarray(0, length)));
      }
    }),
  );
});

test("the cache holds at most 16 values and 512 KiB", (t) => {
  const parsedInTwoRounds = (values: number, bytes: number): number => {
    let times = 0;
    const parse = cachedParser(() => times++);
    for (let i = 0; i < 2 * values; i++) parse(Buffer.alloc(bytes, i % values));
    return times;
  };
  t.deepEqual([parsedInTwoRounds(16, 2_000), parsedInTwoRounds(17, 2_000)], [16, 34]);
  t.deepEqual([parsedInTwoRounds(2, 200_000), parsedInTwoRounds(3, 200_000), parsedInTwoRounds(1, 600_000)], [2, 6, 2]);
});
