/** Writes to sets and objects by a client that has seen more than the replica that it writes to. */
import test from "ava";
import { joinParts, writeParts, type Parts } from "../../../lib/core/policy/parts.ts";

const [HERE, NON_LOCAL_MESSAGES] = ["aaaaaaaa", "bbbbbbbb"];
const stamp = { ms: 1, tick: 0 };

/** The same element, added by a different write on each replica. */
const heldBy = (incarnation: string, seen: Record<string, number>): Parts => ({
  seen: new Map(Object.entries(seen)),
  parts: [{ name: '"x"', value: '"x"', dot: { incarnation, counter: seen[incarnation]! }, stamp }],
  removed: [],
});

test("an element that is read on one replica and written back to another, which holds it under a different dot, survives the merge", (t) => {
  const here = heldBy(HERE, { [HERE]: 2 });
  const there = heldBy(NON_LOCAL_MESSAGES, { [HERE]: 2, [NON_LOCAL_MESSAGES]: 6 });
  const written = writeParts({
    ...{ held: [here], writerSeen: { seen: there.seen, isWhole: true } },
    ...{ value: [{ name: '"x"', value: '"x"' }], dot: { incarnation: HERE, counter: 3 }, stamp },
  });
  t.deepEqual([...new Set(joinParts([written, there]).map(({ name }) => name))], ['"x"']);
  // A writer that has seen no more than the replica adds nothing again, so a concurrent removal wins.
  const again = writeParts({
    ...{ held: [here], writerSeen: { seen: here.seen, isWhole: true } },
    ...{ value: [{ name: '"x"', value: '"x"' }], dot: { incarnation: HERE, counter: 3 }, stamp },
  });
  t.deepEqual(again.parts, here.parts);
});
