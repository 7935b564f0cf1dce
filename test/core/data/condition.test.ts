/** Tags and conditions. A tag is equal for equal writes, changes with each write, and cannot be turned into a token. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { isMet, tagOf } from "../../../lib/core/data/condition.ts";
import { DEFAULT_DIGEST_KEY as KEY } from "../../../lib/core/data/digest.ts";
import { dotsOf, type Siblings } from "../../../lib/core/data/entry.ts";
import { encodeToken } from "../../../lib/core/data/token.ts";
import { anyDot, anySiblings } from "../../support/messages.ts";
import { holds } from "../../support/property.ts";

const dots = fc.array(anyDot, { maxLength: 4 });
const keyText = fc.string({ minLength: 1, maxLength: 9 });

test("tags: equal for the same key and dots, different for any others", async (t) => {
  await holds(
    t,
    fc.property(keyText, keyText, dots, dots, (key, other, some, more) => {
      assert.equal(tagOf(KEY, key, some), tagOf(KEY, key, [...some]));
      assert.equal(tagOf(KEY, key, some) === tagOf(KEY, other, some), key === other);
      const same = JSON.stringify(some) === JSON.stringify(more);
      assert.equal(tagOf(KEY, key, some) === tagOf(KEY, key, more), same);
    }),
  );
});

test("a tag never equals the seal of a token, for any key", async (t) => {
  await holds(
    t,
    fc.property(keyText, dots, (key, some) => {
      const token = Buffer.from(encodeToken(KEY, key, some), "base64url");
      assert.notEqual(token.subarray(-8).toString("base64url"), tagOf(KEY, key, some));
    }),
  );
});

test("each condition holds exactly in its own case, and expired values count as absent", async (t) => {
  const tagAt = (siblings: Siblings, nowMs: number): string =>
    tagOf(KEY, "k", dotsOf(siblings.filter(({ expiresAtMs }) => expiresAtMs === 0 || expiresAtMs > nowMs)));
  await holds(
    t,
    fc.property(fc.oneof(anySiblings, fc.constant<Siblings>([])), fc.nat({ max: Number.MAX_SAFE_INTEGER }), (siblings, nowMs) => {
      const isThere = siblings.some(({ expiresAtMs }) => expiresAtMs === 0 || expiresAtMs > nowMs);
      const met = (condition: Parameters<typeof isMet>[0]): boolean => isMet(condition, KEY, "k", siblings, nowMs);
      assert.equal(met({ kind: "absent" }), !isThere);
      assert.equal(met({ kind: "present" }), isThere);
      const tags = ["x", tagAt(siblings, nowMs)];
      assert.equal(met({ kind: "matching", tags }), isThere);
      assert.equal(met({ kind: "unmatched", tags }), !isThere);
      assert.equal(met({ kind: "matching", tags: ["x"] }), false);
      assert.equal(met({ kind: "unmatched", tags: ["x"] }), true);
      assert.equal(met({ kind: "all", conditions: [{ kind: "present" }, { kind: "unmatched", tags: ["x"] }] }), isThere);
      assert.equal(met({ kind: "all", conditions: [{ kind: "present" }, { kind: "unmatched", tags }] }), false);
    }),
  );
});
