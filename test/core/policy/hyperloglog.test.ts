/** Concurrent HyperLogLogs are their union. The histories run real commands on nodes that replicate only on request. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { addElement, estimate } from "../../../lib/api/commands/binary/cardinality.ts";
import { latestOf } from "../../../lib/core/data/entry.ts";
import { HyperLogLog, REGISTERS } from "../../../lib/core/policy/hyperloglog.ts";
import { withoutTerms } from "../../../lib/core/data/lives.ts";
import { holds } from "../../support/property.ts";
import { CommandNodes } from "../collections/command-nodes.ts";
import { detailsOf } from "../../support/property-details.ts";

function sketchOf(elements: Iterable<string>): HyperLogLog {
  const sketch = new HyperLogLog();
  for (const element of elements) addElement(sketch, Buffer.from(element));
  return sketch;
}

function unionOf(...values: readonly Uint8Array[]): HyperLogLog {
  const union = new HyperLogLog();
  for (const value of values) assert.ok(union.include(value));
  return union;
}

const INDEXES = Array.from({ length: REGISTERS }, (_, index) => index);
const isSame = (a: HyperLogLog, b: HyperLogLog): boolean => INDEXES.every((index) => a.register(index) === b.register(index));

/** Overlapping ranges of numbers. The large ones need the dense encoding. */
const anyElements = fc
  .tuple(fc.nat(50), fc.constantFrom(0, 1, 1, 3, 3, 40, 900, 2_500))
  .map(([first, count]) => Array.from({ length: count }, (_, i) => String(first + i)));

test("the union is commutative, associative and idempotent, and equals the HyperLogLog of all elements", async (t) => {
  const join = (a: Uint8Array, b: Uint8Array): Buffer => unionOf(a, b).encode();
  const property = fc.property(fc.tuple(anyElements, anyElements, anyElements), (sets) => {
    const [a, b, c] = sets.map((elements) => sketchOf(elements).encode()) as [Buffer, Buffer, Buffer];
    assert.ok(join(a, b).equals(join(b, a)) && join(a, a).equals(a));
    assert.ok(join(join(a, b), c).equals(join(a, join(b, c))));
    assert.ok(isSame(unionOf(a, b, c), sketchOf(sets.flat())));
  });
  await holds(t, property, { numRuns: 50 });
});

const anyNode = fc.nat(2);

const anyHistory = fc.array(
  fc.oneof(
    { weight: 3, arbitrary: fc.record({ at: anyNode, adds: anyElements }) },
    { weight: 2, arbitrary: fc.record({ at: anyNode, line: fc.constantFrom("EXPIRE k 9000", "EXPIRE k 5000", "PERSIST k", "PFMERGE k") }) },
    { weight: 2, arbitrary: fc.record({ at: anyNode, sendsTo: anyNode }) },
  ),
  { minLength: 2, maxLength: 12, size: "max" },
);

/** Each node must always show exactly the additions that have reached it. */
function keepsAdditions(shownAt: (nodes: CommandNodes, at: number) => Uint8Array | undefined) {
  return fc.asyncProperty(anyHistory, async (history) => {
    const nodes = await CommandNodes.create(3);
    const known = nodes.nodes.map(() => new Set<string>());
    const check = (at: number, elements: Iterable<string>): void => {
      const shown = shownAt(nodes, at);
      assert.ok(isSame(shown === undefined ? new HyperLogLog() : unionOf(shown), sketchOf(elements)), `node ${at} has lost additions`);
    };
    for (const step of history) {
      if ("line" in step) await nodes.run(step.at, step.line);
      else if ("adds" in step) await nodes.run(step.at, ["PFADD k", ...step.adds].join(" "));
      else await nodes.send(step.at, step.sendsTo);
      const changed = "sendsTo" in step ? step.sendsTo : step.at;
      for (const element of "adds" in step ? step.adds : known[step.at]!) known[changed]!.add(element);
      check(changed, known[changed]!);
    }
    await nodes.converge();
    const all = known.flatMap((elements) => [...elements]);
    for (const at of known.keys()) {
      check(at, all);
      assert.equal(await nodes.run(at, "PFCOUNT k"), estimate(sketchOf(all)));
      assert.ok(nodes.nodes[at]!.kv.siblings("k").length <= 1);
      const ends = withoutTerms(nodes.siblings(at)).map(({ expiresAtMs }) => expiresAtMs);
      assert.ok(new Set(ends).size <= 1 || all.length === 0, "one deadline");
    }
    assert.equal(new Set(nodes.texts()).size, 1);
  });
}

test("additions survive every order of writes, expiry changes and merges", async (t) => {
  await holds(
    t,
    keepsAdditions((nodes, at) => nodes.value(at)?.value),
  );
});

test("planted bug: showing only the latest HyperLogLog is caught", async (t) => {
  const planted = keepsAdditions((nodes, at) => latestOf(nodes.siblings(at), 0)?.value);
  const { errorInstance } = await detailsOf(planted, { seed: 1, endOnFailure: true });
  t.regex(String(errorInstance), /has lost additions/);
});

test("HyperLogLogs with different deadlines expire together, at the later one", async (t) => {
  const nodes = await CommandNodes.create(2);
  for (const [at, seconds] of [10, 100].entries()) {
    const value = sketchOf([`element ${at}`]).encode();
    await nodes.nodes[at]!.kv.write([{ key: "k", value, contentType: "application/octet-stream", ttlMs: seconds * 1000 }]);
  }
  await nodes.converge();
  await nodes.wait(50_000);
  t.deepEqual([await nodes.run(0, "PFCOUNT k"), await nodes.run(1, "PFCOUNT k")], [2, 2]);
  await nodes.wait(51_000);
  t.deepEqual(nodes.texts(), [undefined, undefined]);
});

test("a concurrent string, or a corrupt HyperLogLog, is a conflict with the union", async (t) => {
  for (const other of ["SET k text", "APPEND k \0"]) {
    const nodes = await CommandNodes.create(3);
    await nodes.run(0, "PFADD k a");
    await nodes.run(0, other);
    await nodes.run(1, "PFADD k b");
    await nodes.run(2, "PFADD k c");
    await nodes.converge();
    t.deepEqual([await nodes.run(0, "PFCOUNT k"), nodes.value(0)!.siblings], [2, 2], other);
  }
});
