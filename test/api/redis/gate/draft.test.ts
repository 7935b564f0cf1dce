/** Committing a draft as one batch gives the same result as applying its operations one by one. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import type { KvValue } from "../../../../lib/core/interface/kv.ts";
import { toKeyOperation, toKvOperation, type KeyOperation } from "../../../../lib/core/interface/operation.ts";
import { commitTo, localBackend } from "../../../../lib/core/transactions/backend.ts";
import { Draft, type KeyAccess } from "../../../../lib/core/transactions/draft.ts";
import { createClock } from "../../../support/deterministic.ts";
import { createDrivenNode } from "../../../support/driven-nodes.ts";
import { holds } from "../../../support/property.ts";

const ttlMs = fc.constantFrom(undefined, 5_000, 60_000);
const bytes = (text: string) => Buffer.from(text);

const anyOperation: fc.Arbitrary<KeyOperation> = fc
  .record({
    key: fc.constantFrom("a", "b"),
    what: fc.oneof(
      fc.record({ value: fc.constantFrom("1", "7").map(bytes), ttlMs }),
      fc.record({ value: fc.constantFrom("text", '{"a": 1}', "{abc}").map(bytes), contentType: fc.constant("text/plain"), ttlMs }),
      fc.record({ value: fc.constantFrom('{"a":1}', '{"b":2}').map(bytes), parts: fc.constant("fields" as const), ttlMs }),
      fc.record({
        value: fc.constantFrom('{"a":1}', '{"a":1,"b":2.5}').map(bytes),
        parts: fc.constant("fields" as const),
        partTtlsMs: fc.constantFrom(new Map([["a", 7_000]]), new Map([["a", undefined]])),
      }),
      fc.record({
        value: fc.constant(undefined),
        increments: fc.constantFrom(
          new Map([["a", 2]]),
          new Map([
            ["a", "0.5"],
            ["b", "1"],
          ]),
        ),
      }),
      fc.record({ value: fc.constant(undefined), increment: fc.constantFrom("0.5", "2") }),
      fc.constant({ value: undefined }),
      fc.record({ value: fc.constant(undefined), touch: fc.constant(true), ttlMs }),
      fc.record({ value: fc.constant(undefined), increment: fc.integer({ min: -3, max: 3 }), ttlMs }),
    ),
  })
  .map(({ key, what }) => toKeyOperation({ key, ...what }));

const shownBy = (kv: KeyAccess) => ["a", "b"].map((key) => summary(kv.get(key)));

function summary(value: KvValue | undefined): unknown {
  const { contentType, value: shown, expiresInMs, partsExpireAtMs } = value ?? {};
  if (shown === undefined) return undefined;
  const text = Buffer.from(shown).toString();
  // The order of properties is not significant.
  const content = contentType === "" && text.startsWith("{") ? new Map(Object.entries(JSON.parse(text) as object).sort()) : text;
  return [contentType, content, expiresInMs, new Map([...(partsExpireAtMs ?? [])].sort())];
}

/** Applies the operations singly. Returns for each whether it changed anything or was rejected. */
async function applyEach(kv: KeyAccess, operations: readonly KeyOperation[]): Promise<unknown[]> {
  const outcomes: unknown[] = [];
  for (const operation of operations) {
    outcomes.push(
      await kv.write([operation]).then(
        ({ changed }) => changed[0],
        () => "refused",
      ),
    );
  }
  return outcomes;
}

test("a draft reads and commits the same state as its operations applied one by one", async (t) => {
  await holds(
    t,
    fc.asyncProperty(fc.array(anyOperation, { maxLength: 5 }), fc.array(anyOperation, { maxLength: 8 }), async (before, operations) => {
      const clock = createClock();
      const start = async (name: string): Promise<KeyAccess> => {
        const { kv } = await createDrivenNode(name, { clock });
        return { get: (key) => kv.get(key), write: kv.apply };
      };
      const [one, other] = [await start("a"), await start("b")];
      for (const kv of [one, other]) await applyEach(kv, before);
      const draft = new Draft(localBackend(other, { nowMs: () => clock.now().wallMs, random: Math.random, policyOf: () => "latest" }));
      assert.deepEqual(await applyEach(draft, operations), await applyEach(one, operations));
      assert.deepEqual(shownBy(draft), shownBy(one));
      assert.equal(await commitTo(other, draft), undefined);
      assert.deepEqual(shownBy(other), shownBy(one));
    }),
    { numRuns: 300 },
  );
});

test("an operation is unchanged after its trip through the public form", async (t) => {
  const others = fc.constantFrom<KeyOperation>(
    { kind: "check", key: "a", condition: { kind: "absent" } },
    { kind: "delete", key: "a", token: "t" },
    { kind: "members", key: "a", collection: { type: "set", changes: [] }, removesTtl: true },
  );
  const defined = (operation: KeyOperation) => new Map(Object.entries(operation).filter(([, value]) => value !== undefined));
  await holds(
    t,
    fc.property(fc.oneof(anyOperation, others), (operation) =>
      assert.deepEqual(defined(toKeyOperation(toKvOperation(operation))), defined(operation)),
    ),
  );
});
