import test from "ava";

import {
  haveToldAll,
  isUnderAny,
  obstacleTo,
  parsePrefixReport,
  type PrefixState,
  type Reporter,
} from "../../../lib/agree/keys/prefix-rules.ts";
import { inDatabase } from "../../../lib/core/data/reserved-keys.ts";

function node(name: string, state: PrefixState | undefined, { isUp = true, store = "one" } = {}): Reporter {
  return { name, isUp, report: state && { store, states: [["lock:", state]] } };
}

const obstacle = (...others: Reporter[]) => obstacleTo("lock:", "one", [node("a", "clear"), ...others]);

test("a prefix may become active once every member has confirmed it, also one that is down since", (t) => {
  t.is(obstacle(node("b", "active"), node("c", "clear", { isUp: false })), undefined);
});

test("each obstacle names the nodes and the remedy", (t) => {
  t.regex(obstacle(node("b", "occupied"))!.why, /stored on b: .*concord export .*concord del .*concord import/);
  t.regex(obstacle(node("b", "clear", { store: "two" }))!.why, /^b and this node use different etcd clusters/);
  t.regex(obstacle(node("b", undefined, { isUp: false }))!.why, /not reached b: .*concord forget/);
  t.regex(obstacle(node("b", undefined), node("c", "clear", { store: "" }))!.why, /confirmed by b: .*--agree/);
  t.regex(obstacle(node("c", "clear", { store: "" }))!.why, /confirmed by c yet: .*reached etcd/);
  t.truthy(obstacleTo("lock", "one", [node("a", "clear")]), "a report on another prefix does not count");
});

test("before etcd has answered this node, only a peer that is down or lacks --agree needs an operator", (t) => {
  const peers = [node("b", "clear"), node("b", "clear", { store: "", isUp: false }), node("b", undefined)];
  t.deepEqual(
    peers.map((peer) => obstacleTo("lock:", "", [peer])?.isPassing),
    [true, false, false],
  );
});

test("a new node has the whole list from a node that has it, or once no node is missing", (t) => {
  const unsure = (doubt: "waiting" | "unconfirmed"): Reporter => ({ name: "c", isUp: true, report: { store: "", states: [], doubt } });
  const down = node("b", undefined, { isUp: false });
  for (const peers of [[], [down, node("c", "active")], [node("b", undefined), unsure("unconfirmed")]]) t.true(haveToldAll(peers));
  for (const peers of [[down], [down, unsure("unconfirmed")], [unsure("waiting")]]) t.false(haveToldAll(peers));
});

test("a prefix applies to the user's key in every database", (t) => {
  const keys = ["lock:a", inDatabase(7, "lock:a"), inDatabase(7, "a"), "a"];
  t.deepEqual(
    keys.map((key) => isUnderAny(["lock:"], key)),
    [true, true, false, false],
  );
});

test("a malformed report counts as none", (t) => {
  for (const value of [undefined, null, 3, { store: "", states: [3] }, { states: [] }]) t.is(parsePrefixReport(value), undefined);
});
