import test from "ava";

import { Ledger } from "./ledger.ts";

test("an acknowledged write is lost if it is missing at the end and no other write can have replaced it", (t) => {
  const ledger = new Ledger();
  ledger.end(ledger.begin(0, "key", "older", "what is there"), "acknowledged");
  ledger.end(ledger.begin(0, "key", "newer", "what is there"), "acknowledged");
  ledger.settle(new Map([["key", ["newer"]]]));
  t.deepEqual(ledger.broken, []);
  ledger.settle(new Map());
  t.is(ledger.broken.length, 1);
  t.regex(ledger.broken[0]!, /write of newer at node 0 .* is lost; around it: .*older/);
});

test("a blind write that timed out may take effect later and replace newer values", (t) => {
  const ledger = new Ledger();
  ledger.end(ledger.begin(0, "key", "unanswered", "what is there"), "unknown");
  const newer = ledger.begin(0, "key", "newer", "what is there");
  ledger.end(newer, "acknowledged");
  ledger.settle(new Map([["key", ["unanswered"]]]));
  t.deepEqual(ledger.broken, []);
});

test("a write with a token and no response replaces only the values in its token", (t) => {
  const ledger = new Ledger();
  ledger.end(ledger.begin(0, "key", "unanswered", []), "unknown");
  ledger.end(ledger.begin(0, "key", "newer", "what is there"), "acknowledged");
  ledger.settle(new Map([["key", ["unanswered"]]]));
  t.is(ledger.broken.length, 1);
});

test("a delete that found nothing does not explain a missing value", (t) => {
  const ledger = new Ledger();
  ledger.end(ledger.begin(0, "key", undefined, "what is there"), "found nothing");
  ledger.end(ledger.begin(0, "key", "value", "what is there"), "acknowledged");
  ledger.settle(new Map([["key", ["value"]]]));
  t.deepEqual(ledger.broken, []);
  ledger.settle(new Map());
  t.regex(ledger.broken.join(), /write of value at node 0 is lost/);
});

test("a delete that finds nothing after an acknowledged write reveals a loss", (t) => {
  for (const named of [false, true]) {
    const ledger = new Ledger();
    ledger.end(ledger.begin(0, "key", "value", []), "acknowledged");
    // The value may have been written at another node. A 404 means that this node had seen it.
    ledger.end(ledger.begin(named ? 1 : 0, "key", undefined, named ? ["value"] : "what is there"), "found nothing");
    t.regex(ledger.broken.join(), /found nothing to delete, and nothing has replaced the write of value/);
  }
});

test("a delete may find nothing if another delete came first, or if its node may not have received the value", (t) => {
  const ledger = new Ledger();
  ledger.end(ledger.begin(0, "key", "value", []), "acknowledged");
  ledger.end(ledger.begin(1, "key", undefined, "what is there"), "found nothing");
  const first = ledger.begin(0, "key", undefined, ["value"]);
  ledger.end(ledger.begin(0, "key", undefined, ["value"]), "found nothing");
  ledger.end(first, "acknowledged");
  ledger.settle(new Map());
  t.deepEqual(ledger.broken, []);
});

test("a blind write without a response cannot replace writes made after its node died or its value was read", (t) => {
  const noticed = (unanswered: string | undefined, contents: readonly string[], between: (ledger: Ledger) => void): number => {
    const ledger = new Ledger();
    ledger.end(ledger.begin(0, "key", unanswered, "what is there"), "unknown");
    between(ledger);
    ledger.end(ledger.begin(1, "key", "newer", []), "acknowledged");
    ledger.settle(new Map([["key", contents]]));
    t.deepEqual(ledger.broken, []);
    return ledger.plantLosses(new Map([["key", contents]])).noticed;
  };
  const nothing = (): void => undefined;
  t.is(noticed(undefined, ["newer"], nothing), 0);
  t.is(
    noticed(undefined, ["newer"], (ledger) => ledger.died(1)),
    0,
  );
  t.is(
    noticed(undefined, ["newer"], (ledger) => ledger.died(0)),
    1,
  );
  t.is(noticed("older", ["older", "newer"], nothing), 0);
  t.is(
    noticed("older", ["older", "newer"], (ledger) => ledger.read(1, "key", ["older"], ledger.now())),
    1,
  );
});

test("two missing values cannot explain each other's loss", (t) => {
  const ledger = new Ledger();
  const [one, other] = ["one", "other"].map((value, node) => ledger.begin(node, "key", value, "what is there"));
  ledger.end(one!, "acknowledged");
  ledger.end(other!, "acknowledged");
  for (const valid of [["one"], ["other"], ["one", "other"]]) ledger.settle(new Map([["key", valid]]));
  t.deepEqual(ledger.broken, []);
  ledger.settle(new Map());
  t.is(ledger.broken.length, 1);
});
