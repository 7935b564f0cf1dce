import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { NewKeys } from "../../../lib/core/store/new-keys.ts";
import { anyCharacter, holds } from "../../support/property.ts";
import { someOf } from "../../support/explained.ts";

test("a key that was added is never reported as new", async (t) => {
  await holds(
    t,
    fc.property(fc.array(fc.string({ unit: anyCharacter, minLength: 1 }), { maxLength: 50 }), (keys) => {
      const newKeys = new NewKeys();
      for (const [i, key] of keys.entries()) {
        newKeys.note(key);
        for (const noted of keys.slice(0, i + 1)) assert.equal(newKeys.isNew(noted), false);
      }
    }),
  );
});

test("nearly all other keys are reported as new, also after several filters have filled up", (t) => {
  const newKeys = new NewKeys();
  let wrong = 0;
  for (let i = 0; i < 300_000; i++) {
    if (!newKeys.isNew(`key${i}`)) wrong++;
    newKeys.note(`key${i}`);
  }
  t.true(wrong < 300, `${wrong} new keys of 300,000 were not recognised`);
  for (let i = 0; i < 300_000; i += 101) if (newKeys.isNew(`key${i}`)) t.fail(`key${i} was noted`);
});

test("once the last filter is full, no key is reported as new", (t) => {
  const newKeys = new NewKeys([2 ** 8, 2 ** 10, 2 ** 12]);
  for (let i = 0; i < 5_000; i++) newKeys.note(`key${i}`);
  t.true(...someOf(["a", "b", "c"], (key) => newKeys.isNew(key)));
  for (let i = 5_000; i < 6_000; i++) newKeys.note(`key${i}`);
  t.false(...someOf(["a", "b", "c"], (key) => newKeys.isNew(key)));
});
