/**
 * Runs fast-check properties as tests, and prints the seed and the shrunk counterexample on failure. Inside a property, use node:assert: a
 * failing assertion on ava's `t` would hide both.
 *
 * SEED=n replays a run. PROPERTY_RUNS=20 tries twenty times as many cases, and `npm test` a quarter.
 */
import type { ExecutionContext } from "ava";
import * as fc from "fast-check";

export const SEED = Number(process.env["SEED"] ?? Math.floor(Math.random() * 2 ** 30));

const RUNS_FACTOR = Number(process.env["PROPERTY_RUNS"] ?? 1);

/** Scales a lower limit on how often the cases reach something, for a run that tries fewer cases. */
export function perRuns(count: number): number {
  return count * Math.min(1, RUNS_FACTOR);
}

function withDefaults<T>({ seed = SEED, numRuns = 100, plugins = [], ...others }: fc.Parameters<T>): fc.Parameters<T> {
  const reporting = { noDefaultPlugins: true, plugins: [...plugins, fc.defaultReporter({ includeErrorInReport: true })] };
  return { ...others, ...reporting, seed, numRuns: Math.ceil(numRuns * RUNS_FACTOR) };
}

export async function holds<T>(t: ExecutionContext, property: fc.Property<T>, parameters: fc.Parameters<T> = {}): Promise<void> {
  await t.notThrowsAsync(fc.assert(property, withDefaults(parameters)));
}

const SURROGATES = { first: 0xd800, count: 0x800 };

/** Any Unicode scalar value, for `fc.string({ unit: anyCharacter })`. The built-in `unit: "binary"` takes a second to initialise. */
export const anyCharacter: fc.Arbitrary<string> = fc.oneof(
  fc.integer({ min: 0, max: 0xff }).map((code) => String.fromCodePoint(code)),
  fc
    .integer({ min: 0x100, max: 0x10ffff - SURROGATES.count })
    .map((code) => String.fromCodePoint(code < SURROGATES.first ? code : code + SURROGATES.count)),
);
