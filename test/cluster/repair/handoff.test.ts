/** Marks and receipts, without a network. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Freeze, Receipts } from "../../../lib/cluster/repair/handoff.ts";
import { createRandom } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";

test("only a receipt for the current freeze proves it", (t) => {
  const freeze = new Freeze(createRandom(1));
  freeze.begin();
  const first = freeze.mark!;
  t.true(freeze.isProvenBy(["12345678", first]));
  t.false(freeze.isProvenBy([]));
  freeze.end();
  t.false(freeze.isProvenBy([first]));
  freeze.begin();
  t.false(freeze.isProvenBy([first]));
});

test("a receipt needs the same mark at the start of the repair, on its last page, and in the latest ping", async (t) => {
  const mark = fc.constantFrom("first---", "second--", undefined);
  const property = fc.property(mark, mark, mark, fc.boolean(), (atStart, onLastPage, latest, isRevoked) => {
    const receipts = new Receipts();
    receipts.onMark("a", atStart);
    const awaited = receipts.awaitedBy("a");
    receipts.onMark("a", latest);
    receipts.onJoined("b", awaited, onLastPage);
    assert.deepEqual(receipts.issued, []);
    receipts.onJoined("a", awaited, onLastPage);
    receipts.onMark("a", latest);
    if (isRevoked) receipts.revokeAll();
    const isProof = latest !== undefined && atStart === latest && onLastPage === latest && !isRevoked;
    assert.deepEqual(receipts.issued, isProof ? [latest] : []);
  });
  await holds(t, property, { numRuns: 500 });
});
