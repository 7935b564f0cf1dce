/** The judge of merge rules (lesson 11): rules that cannot hold are broken, each in its own way and by a few steps; the store's own rule holds. */
import test from "ava";
import { Context } from "../../lib/core/data/context.ts";
import { compareDots } from "../../lib/core/data/dot.ts";
import { merge as mergeSiblings, type Sibling, type Siblings } from "../../lib/core/data/entry.ts";
import { judge, weigh } from "../../lib/sim/rule/judge.ts";
import { nameOf, ruleIn, type Dot, type Entry, type Held, type MergeRule } from "../../lib/sim/rule/rule.ts";
import { formatStory } from "../../lib/sim/rule/story.ts";
import * as start from "../../examples/11-your-own-merge-rule/rule.ts";

const beginning = start as unknown as MergeRule;

function isSame(one: Entry, other: Entry): boolean {
  return one.dot.by === other.dot.by && one.dot.count === other.dot.count;
}

/** All that is wrong with each of them, as a person reads it. */
const BROKEN: Readonly<Record<string, readonly [MergeRule, RegExp]>> = {
  "all that either holds": [
    beginning,
    /^node\d holds \w+ = \w+ again\. It was written in \d and (replaced|deleted) in \d, and node\d knew of that\.$/,
  ],
  "mine alone": [{ ...beginning, merge: (mine) => mine }, /^node\d has lost \w+ = \w+\. It was written in \d, and no later write replaced/],
  "theirs alone": [{ ...beginning, merge: (_, theirs) => theirs }, /^node\d has lost/],
  "the higher count": [
    {
      ...beginning,
      merge(mine, theirs) {
        const all = [...mine.entries, ...theirs.entries.filter((entry) => !mine.entries.some((other) => isSame(entry, other)))];
        const isBefore = (one: Dot, other: Dot): boolean => one.count < other.count || (one.count === other.count && one.by < other.by);
        return { entries: all.filter((entry) => !all.some((other) => other.key === entry.key && isBefore(entry.dot, other.dot))) };
      },
    },
    /^node\d has lost/,
  ],
  "one after the other": [
    { ...beginning, merge: (mine, theirs) => ({ entries: [...mine.entries, ...theirs.entries] }) },
    /^node\d holds \w+ = \w+ twice\. It was written once, in \d\.$/,
  ],
  "what nobody wrote": [
    { ...beginning, merge: (mine) => ({ entries: [...mine.entries, { key: "door", value: "open", dot: { by: "x", count: 1 } }] }) },
    /^node\d holds door = open\. That value was never written/,
  ],
  "one that throws": [
    {
      ...beginning,
      merge() {
        throw new Error("oh");
      },
    },
    /^The rule failed at node\d\. Error: oh$/,
  ],
  "one that returns nothing": [{ ...beginning, merge: () => undefined as unknown as Held }, /is not an object with a list of entries$/],
};

for (const [name, [rule, expected]] of Object.entries(BROKEN)) {
  test(`broken: ${name}`, async (t) => {
    const { failed, seeds } = await judge(rule, 1, 50);
    const { lines, end } = formatStory(failed!.steps, failed!.flaw);
    t.regex(end.join(" "), expected);
    t.true(seeds < 10 && lines.length <= 6 && failed!.steps.length < failed!.stepsBefore, lines.join("\n"));
  });
}

/** What the store does, entry by entry; it remembers how far it has seen. */
interface Remembering extends Held {
  readonly seen: Readonly<Record<string, number>>;
}

function contextOf({ seen }: Remembering): Context {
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

const withDot = ({ seen }: Remembering, { by, count }: Dot): Remembering["seen"] => ({ ...seen, [by]: Math.max(count, seen[by] ?? 0) });

const own = {
  NOTHING: { entries: [], seen: {} } as Remembering,
  write: (held: Remembering, entry: Entry) => ({ ...beginning.write(held, entry), seen: withDot(held, entry.dot) }),
  remove: (held: Remembering, key: string, dot: Dot) => ({ ...beginning.remove(held, key, dot), seen: withDot(held, dot) }),
  merge(mine: Remembering, theirs: Remembering): Remembering {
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

interface Listing extends Held {
  readonly gone: readonly string[];
}

const withGone = (held: Listing, key: string): Listing["gone"] => [
  ...held.gone,
  ...held.entries.filter((entry) => entry.key === key).map(({ dot }) => nameOf(dot)),
];

const listing = {
  NOTHING: { entries: [], gone: [] } as Listing,
  write: (held: Listing, entry: Entry) => ({ ...beginning.write(held, entry), gone: withGone(held, entry.key) }),
  remove: (held: Listing, key: string, dot: Dot) => ({ ...beginning.remove(held, key, dot), gone: withGone(held, key) }),
  merge(mine: Listing, theirs: Listing): Listing {
    const gone = [...new Set([...mine.gone, ...theirs.gone])];
    return { gone, entries: beginning.merge(mine, theirs).entries.filter(({ dot }) => !gone.includes(nameOf(dot))) };
  },
} as unknown as MergeRule;

test("the rule by which the store merges holds, and keeps nothing of what is gone", async (t) => {
  t.is((await judge(own, 1, 300)).failed, undefined);
  t.true(weigh(own).kept < 200);
});

test("a list of all that is gone holds as well, and grows", async (t) => {
  const { failed } = await judge(listing, 1, 300);
  t.is(failed, undefined);
  t.true(weigh(listing).kept > 1_000);
});

test("a file that has no rule is told what it lacks", (t) => {
  t.is(ruleIn({}), "it exports no function write, remove, merge");
  t.is(ruleIn({ ...beginning, NOTHING: [] }), "its NOTHING is not an object with a list of entries");
  t.is(ruleIn({ ...beginning, NOTHING: { entries: [{ key: "a" }] } }), "its NOTHING has an entry without key, value or dot");
});
