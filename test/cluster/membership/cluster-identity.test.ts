/** The rule of cluster identity: each line of its table, and the properties that follow from it. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { ClusterIdentity, judge, type Claim, type Verdict } from "../../../lib/cluster/membership/cluster-identity.ts";
import { decodeRemembered, encodeRemembered, type SavedCluster } from "../../../lib/core/wire/member-gossip.ts";
import { holds } from "../../support/property.ts";

const [X, Y, Z] = ["xxxxxxxx", "yyyyyyyy", "zzzzzzzz"];

const NO_FLAGS = { isAlone: false, isNew: false, isJoining: false, listsYou: false, knowsYou: false, knowsYourAddress: false };
const claim = (ids: readonly string[], more: Partial<Claim> = {}): Claim => ({ ids, name: "", ...NO_FLAGS, ...more });

const flag = fc.boolean();
const anyIds = fc.subarray([X, Y, Z]);
const anyName = fc.constantFrom("", "", "shop", "trial");
const anyClaim: fc.Arbitrary<Claim> = fc
  .record({
    ids: anyIds,
    name: anyName,
    isAlone: flag,
    isNew: flag,
    isJoining: flag,
    listsYou: flag,
    knowsYou: flag,
    knowsYourAddress: flag,
  })
  .map((one) => ({ ...one, isJoining: one.isJoining && one.ids.length === 0 }));
const MANY = { numRuns: 3_000 };

const TABLE: readonly [situation: string, Claim, Claim, Verdict][] = [
  ["the same name", claim([X], { name: "shop" }), claim([Y], { name: "shop" }), "together"],
  ["different names", claim([X], { name: "shop", listsYou: true }), claim([X], { name: "trial", listsYou: true }), "apart"],
  ["a shared id", claim([X, Y]), claim([Y], { name: "shop" }), "together"],
  ["a joining node and its target", claim([], { isJoining: true, listsYou: true }), claim([X]), "together"],
  ["a joining node and a stranger", claim([], { isJoining: true }), claim([X], { listsYou: true, knowsYourAddress: true }), "not-yet"],
  ["two joining nodes", claim([], { isJoining: true }), claim([], { isJoining: true, listsYou: true }), "together"],
  ["no id yet", claim([]), claim([X]), "together"],
  ["each lists the other", claim([X], { listsYou: true }), claim([Y], { listsYou: true }), "together"],
  ["each has the other as a member", claim([X], { knowsYou: true }), claim([Y], { knowsYou: true }), "together"],
  ["alone and empty", claim([X], { isAlone: true, isNew: true }), claim([Y]), "together"],
  ["alone at a member's address", claim([X], { isAlone: true }), claim([Y], { knowsYourAddress: true }), "together"],
  ["alone with data elsewhere", claim([X], { isAlone: true }), claim([Y], { listsYou: true }), "apart"],
  ["alone, and its member has not saved it", claim([X], { isAlone: true, knowsYou: true }), claim([Y]), "together"],
  ["one wrong address", claim([X], { listsYou: true, knowsYourAddress: true }), claim([Y], { isNew: true }), "apart"],
];

test("each line of the table", (t) => {
  for (const [situation, a, b, verdict] of TABLE) t.is(judge(a, b), verdict, situation);
});

test("both nodes reach the same verdict", async (t) => {
  await holds(
    t,
    fc.property(anyClaim, anyClaim, (a, b) => judge(a, b) === judge(b, a)),
    MANY,
  );
});

test("nothing that one cluster claims can merge it with another that does not know it", async (t) => {
  const property = fc.property(anyClaim, flag, flag, (theirs, isNew, isNamed) => {
    fc.pre(theirs.ids.length > 0 && !theirs.isAlone);
    return judge(claim(["own-----"], { isNew, name: isNamed ? "own" : "" }), theirs) === "apart";
  });
  await holds(t, property, MANY);
});

test("an unnamed joining node takes an id only from a node in its flags", async (t) => {
  const property = fc.property(anyClaim, anyClaim, (ours, theirs) => {
    fc.pre(theirs.ids.length > 0);
    return judge({ ...ours, ids: [], name: "", isJoining: true }, theirs) === (ours.listsYou ? "together" : "not-yet");
  });
  await holds(t, property, MANY);
});

const anyKept: fc.Arbitrary<SavedCluster> = fc.record({ ids: anyIds, isAlone: flag, name: anyName });

test("after a meeting the two share an id, and a node that has members keeps all of its ids", async (t) => {
  const started = fc.tuple(anyKept, flag, fc.constantFrom(undefined, "drawn-1-", "drawn-2-")).map(([saved, isEmpty, drawn]) => {
    const identity = new ClusterIdentity(saved.name!, saved, isEmpty);
    if (!identity.hasId && drawn !== undefined) identity.form(drawn);
    return identity;
  });
  const property = fc.property(started, started, (a, b) => {
    const [aBefore, bBefore] = [a.saved, b.saved];
    fc.pre(a.hasId || b.hasId);
    b.adopt(aBefore);
    a.adopt(b.saved);
    assert.ok(a.saved.ids.some((id) => b.saved.ids.includes(id)));
    for (const [before, after] of [
      [aBefore, a.saved],
      [bBefore, b.saved],
    ] as const)
      assert.ok(before.isAlone || before.ids.every((id) => after.ids.includes(id)));
  });
  await holds(t, property, MANY);
});

test("a folder keeps its ids unless it starts under a new name, and never gets them back", async (t) => {
  const property = fc.property(anyName, fc.array(anyName, { maxLength: 4 }), (first, names) => {
    let saved: SavedCluster = { ids: [X], isAlone: false, name: first };
    for (const name of names) {
      const file = encodeRemembered({ cluster: saved, members: [] });
      saved = new ClusterIdentity(name, decodeRemembered(file)!.cluster, false).saved;
    }
    return saved.ids.length === 1 && saved.ids.includes(X) === names.every((name) => name === "" || name === first);
  });
  await holds(t, property, MANY);
});

test("a folder of 0.2.0, which has not recorded its name, keeps its ids", (t) => {
  t.deepEqual(new ClusterIdentity("shop", { ids: [X], isAlone: false }, false).saved, { ids: [X], isAlone: false, name: "shop" });
});

test("a lone store with data is a cluster of its own after a restart; an empty one starts over", (t) => {
  const saved = { ids: [X], isAlone: true, name: "" };
  t.like(new ClusterIdentity("", saved, false).saved, { ids: [X], isAlone: false });
  t.deepEqual(new ClusterIdentity("", saved, true).saved, { ids: [], isAlone: true, name: "" });
});

test("a node stays alone until another one shares its id", (t) => {
  const identity = new ClusterIdentity("", undefined, true);
  identity.form(X);
  identity.adopt({ ids: [], isAlone: true });
  t.true(identity.saved.isAlone);
  identity.adopt({ ids: [X], isAlone: false });
  t.false(identity.saved.isAlone);
});
