/** Tests the merge rule checker of lesson 11. Each incorrect rule must fail within a few steps, and the store's own rule must pass. */
import test from "ava";
import { Context } from "../../../lib/core/data/context.ts";
import { compareDots } from "../../../lib/core/data/dot.ts";
import { merge as mergeSiblings, type Sibling, type Siblings } from "../../../lib/core/data/entry.ts";
import { judge, weigh } from "../../../lib/sim/rule/judge.ts";
import { nameOf, ruleIn, type Dot, type Entry, type Held, type MergeRule } from "../../../lib/sim/rule/rule.ts";
import { formatStory } from "../../../lib/sim/rule/story.ts";
import * as start from "../../../examples/11-your-own-merge-rule/rule.ts";
import { compared } from "../../support/explained.ts";

const starterRule = start as unknown as MergeRule;

function isSame(one: Entry, other: Entry): boolean {
  return one.dot.by === other.dot.by && one.dot.count === other.dot.count;
}

/** Incorrect rules, each with the expected explanation. */
const BROKEN: Readonly<Record<string, readonly [MergeRule, RegExp]>> = {
  "union of both sides": [
    starterRule,
    /^node\d holds \w+ = \w+ again\. It was written in step \d and (replaced|deleted) in step \d, and node\d had seen that\.$/,
  ],
  "local side only": [
    { ...starterRule, merge: (mine) => mine },
    /^node\d has lost \w+ = \w+\. It was written in step \d, and no later write replaced/,
  ],
  "remote side only": [{ ...starterRule, merge: (_, theirs) => theirs }, /^node\d has lost/],
  "highest counter wins": [
    {
      ...starterRule,
      merge(mine, theirs) {
        const all = [...mine.entries, ...theirs.entries.filter((entry) => !mine.entries.some((other) => isSame(entry, other)))];
        const isBefore = (one: Dot, other: Dot): boolean => one.count < other.count || (one.count === other.count && one.by < other.by);
        return { entries: all.filter((entry) => !all.some((other) => other.key === entry.key && isBefore(entry.dot, other.dot))) };
      },
    },
    /^node\d has lost/,
  ],
  concatenation: [
    { ...starterRule, merge: (mine, theirs) => ({ entries: [...mine.entries, ...theirs.entries] }) },
    /^node\d holds \w+ = \w+ twice\. It was written once, in step \d\.$/,
  ],
  "invents a value": [
    { ...starterRule, merge: (mine) => ({ entries: [...mine.entries, { key: "door", value: "open", dot: { by: "x", count: 1 } }] }) },
    /^node\d holds door = open\. That value was never written/,
  ],
  throws: [
    {
      ...starterRule,
      merge() {
        throw new Error("oh");
      },
    },
    /^The rule failed at node\d\. Error: oh$/,
  ],
  "returns undefined": [{ ...starterRule, merge: () => undefined as unknown as Held }, /is not an object with a list of entries$/],
};

for (const [name, [rule, expected]] of Object.entries(BROKEN)) {
  test(`broken: ${name}`, async (t) => {
    const { failed, seeds } = await judge(rule, 1, 50);
    const { lines, end } = formatStory(failed!.steps, failed!.flaw);
    t.regex(end.join(" "), expected);
    t.true(seeds < 10 && lines.length <= 6 && failed!.steps.length < failed!.stepsBefore, lines.join("\n"));
  });
}

/** The state for the store's rule: the entries and a version vector. */
interface WithVersionVector extends Held {
  readonly seen: Readonly<Record<string, number>>;
}

function contextOf({ seen }: WithVersionVector): Context {
  const context = new Context();
  for (const [by, count] of Object.entries(seen)) context.addRange(by, 1, count);
  return context;
}

function siblingsOf({ entries }: Held): Siblings {
  const siblings = entries.map(
    ({ key, value, dot }) => ({ dot: { incarnation: dot.by, counter: dot.count }, digest: `${key}=${value}` }) as Sibling,
  );
  return siblings.sort((a, b) => compareDots(a.dot, b.dot));
}

const withDot = ({ seen }: WithVersionVector, { by, count }: Dot): WithVersionVector["seen"] => ({
  ...seen,
  [by]: Math.max(count, seen[by] ?? 0),
});

const storeRule = {
  NOTHING: { entries: [], seen: {} } as WithVersionVector,
  write: (held: WithVersionVector, entry: Entry) => ({ ...starterRule.write(held, entry), seen: withDot(held, entry.dot) }),
  remove: (held: WithVersionVector, key: string, dot: Dot) => ({ ...starterRule.remove(held, key, dot), seen: withDot(held, dot) }),
  merge(mine: WithVersionVector, theirs: WithVersionVector): WithVersionVector {
    const entries = mergeSiblings(siblingsOf(mine), contextOf(mine), siblingsOf(theirs), contextOf(theirs)).map(
      ({ dot, digest }): Entry => {
        const [key = "", value = ""] = digest.split("=");
        return { key, value, dot: { by: dot.incarnation, count: dot.counter } };
      },
    );
    return {
      entries,
      seen: Object.entries(theirs.seen).reduce((seen, [by, count]) => withDot({ entries, seen }, { by, count }), mine.seen),
    };
  },
} as unknown as MergeRule;

interface WithTombstones extends Held {
  readonly gone: readonly string[];
}

const withGone = (held: WithTombstones, key: string): WithTombstones["gone"] => [
  ...held.gone,
  ...held.entries.filter((entry) => entry.key === key).map(({ dot }) => nameOf(dot)),
];

const tombstoneRule = {
  NOTHING: { entries: [], gone: [] } as WithTombstones,
  write: (held: WithTombstones, entry: Entry) => ({ ...starterRule.write(held, entry), gone: withGone(held, entry.key) }),
  remove: (held: WithTombstones, key: string, dot: Dot) => ({ ...starterRule.remove(held, key, dot), gone: withGone(held, key) }),
  merge(mine: WithTombstones, theirs: WithTombstones): WithTombstones {
    const gone = [...new Set([...mine.gone, ...theirs.gone])];
    return { gone, entries: starterRule.merge(mine, theirs).entries.filter(({ dot }) => !gone.includes(nameOf(dot))) };
  },
} as unknown as MergeRule;

test("the store's merge rule passes, and keeps no tombstones", async (t) => {
  t.is((await judge(storeRule, 1, 300)).failed, undefined);
  t.true(...compared(weigh(storeRule).kept, "<", 200));
});

test("a rule with tombstones passes too, but its state grows", async (t) => {
  const { failed } = await judge(tombstoneRule, 1, 300);
  t.is(failed, undefined);
  t.true(...compared(weigh(tombstoneRule).kept, ">", 1_000));
});

test("the error for an invalid rule file names what is missing", (t) => {
  t.is(ruleIn({}), "it exports no function write, remove, merge");
  t.is(ruleIn({ ...starterRule, NOTHING: [] }), "its NOTHING is not an object with a list of entries");
  t.is(ruleIn({ ...starterRule, NOTHING: { entries: [{ key: "a" }] } }), "its NOTHING has an entry without key, value or dot");
});
