/** What follows a context writer by writer equals what is computed from the whole. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { ContextHash, hashOfContext } from "../../../lib/core/data/context-hash.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { DEFAULT_DIGEST_KEY } from "../../../lib/core/data/digest.ts";
import { holds } from "../../support/property.ts";

const anyChange = fc.record({
  kind: fc.constantFrom("add", "join", "subtract"),
  writer: fc.constantFrom("aaaaaaaa", "bbbbbbbb", "cccccccc"),
  from: fc.integer({ min: 1, max: 200 }),
  length: fc.nat(200),
});

test("a patched hash and a patched copy follow every kind of change", async (t) => {
  const property = fc.property(fc.array(fc.array(anyChange, { maxLength: 3 }), { minLength: 20 }), (batches) => {
    const [context, copy] = [new Context(), new Context()];
    const hash = new ContextHash(DEFAULT_DIGEST_KEY, context);
    const changed = context.trackChanges();
    for (const batch of batches) {
      for (const { kind, writer, from, length } of batch) {
        const target = kind === "add" ? context : new Context();
        target.addRange(writer, from, from + length);
        if (kind !== "add") context[kind](target);
      }
      copy.copyFrom(context, changed);
      changed.clear();
      assert.equal(hash.value, hashOfContext(DEFAULT_DIGEST_KEY, context));
      assert.equal(hashOfContext(DEFAULT_DIGEST_KEY, copy), hash.value);
    }
  });
  await holds(t, property);
});
