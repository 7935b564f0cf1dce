/** Which cluster a node belongs to: who is let in, and whose data stays apart. */
import test from "ava";
import type { ToldCluster } from "../../../lib/core/wire/member-gossip.ts";
import { Belonging, type Meeting } from "../../../lib/cluster/membership/cluster-identity.ts";

const [OURS, THEIRS, THIRD] = ["ours----", "theirs--", "third---"];

const told = (more: Partial<ToldCluster> = {}): ToldCluster => ({
  ...{ ids: [THEIRS], name: "", isWaiting: false, isAlone: false, isNew: false },
  ...{ listsYou: false, knowsYou: false, knowsYourAddress: false, ...more },
});
const meeting = (more: Partial<Meeting> = {}): Meeting => ({
  isListed: false,
  isKnown: false,
  isAtKnownAddress: false,
  isNew: false,
  ...more,
});
const grown = (name = ""): Belonging => new Belonging(name, { ids: [OURS], isAlone: false });
const alone = (): Belonging => new Belonging("", { ids: [OURS], isAlone: true });

test("two clusters that hold data and have nothing in common stay apart, also when one lists a node of the other", (t) => {
  for (const more of [{}, { listsYou: true }, { knowsYou: true }, { knowsYourAddress: true }])
    t.false(grown().meet(told(more), meeting()), JSON.stringify(more));
  for (const more of [{ isListed: true }, { isKnown: true }, { isAtKnownAddress: true }, { isNew: true }])
    t.false(grown().meet(told(), meeting(more)), JSON.stringify(more));
  t.false(alone().meet(told(), meeting({ isListed: true })), "what was written alone is data, too");
});

test("who has no id yet takes over that of the other", (t) => {
  const fresh = new Belonging("");
  t.true(fresh.meet(told(), meeting()));
  t.deepEqual(fresh.kept, { ids: [THEIRS], isAlone: false });
  const old = grown();
  t.true(old.meet(told({ ids: [] }), meeting()));
  t.deepEqual(old.kept.ids, [OURS]);
});

test("who was alone stays so until somebody shares its id: a node without one may be about to take over another", (t) => {
  const one = alone();
  t.true(one.meet(told({ ids: [] }), meeting()));
  t.deepEqual(one.kept, { ids: [OURS], isAlone: true });
  t.true(one.meet(told({ ids: [OURS] }), meeting()));
  t.false(one.kept.isAlone);
});

test("what is meant becomes one: both list each other, both know each other, or both have one name", (t) => {
  const both = { ids: [OURS, THEIRS], isAlone: false };
  const [listed, known, named] = [grown(), grown(), grown("shop")];
  t.true(listed.meet(told({ listsYou: true }), meeting({ isListed: true })));
  t.true(known.meet(told({ knowsYou: true }), meeting({ isKnown: true })));
  t.true(named.meet(told({ name: "shop" }), meeting()));
  for (const one of [listed, known, named]) t.deepEqual(one.kept, both);
  const mate = grown();
  t.true(mate.meet(told({ ids: both.ids }), meeting()), "the others hear of it from those");
  t.deepEqual(mate.kept, both);
});

test("different names part what belongs together otherwise, such as a copy of the data for a trial", (t) => {
  t.false(grown("shop").meet(told({ name: "trial", ids: [OURS] }), meeting({ isListed: true })));
  t.true(grown("shop").meet(told({ name: "", ids: [OURS] }), meeting()), "who has none is not asked for it");
});

test("who was alone joins others when it holds nothing, or is where one of theirs has been", (t) => {
  for (const [theirs, more] of [
    [told(), meeting({ isNew: true })],
    [told({ knowsYourAddress: true }), meeting()],
  ] as const) {
    const one = alone();
    t.true(one.meet(theirs, more));
    t.deepEqual(one.kept, { ids: [THEIRS], isAlone: false });
  }
  const old = grown();
  t.true(old.meet(told({ isAlone: true, isNew: true }), meeting()));
  t.true(old.meet(told({ isAlone: true, ids: [THIRD] }), meeting({ isAtKnownAddress: true })));
  t.deepEqual(old.kept.ids, [OURS], "nobody else has the ids of those who were alone");
});
