/** A node hides expired values by its own copy alone. It must not undo an extension which it has missed, however long it was away. */
import test from "ava";
import { CommandNodes } from "../collections/command-nodes.ts";

const HOUR_MS = 3_600_000;
const YEAR_S = 365 * 24 * 3_600;

/** The commands before the absence, those at the node that stays, and the value that must remain. */
const CASES: Record<string, readonly [before: string[], extension: string, value: string]> = {
  "a string": [["SET k 0 EX 60", "SET k [] EX 60"], `EXPIRE k ${YEAR_S}`, "[]"],
  "a persisted string": [["SET k []", "EXPIRE k 60"], "PERSIST k", "[]"],
  "a counter": [["INCRBY k 2", "EXPIRE k 60", "INCRBY k 3"], `EXPIRE k ${YEAR_S}`, "5"],
  "a field": [["HSET k f v", "HEXPIRE k 60 FIELDS 1 f"], `HEXPIRE k ${YEAR_S} FIELDS 1 f`, '{"f":"v"}'],
  "a counting field": [["HINCRBY k f 2", "HEXPIRE k 60 FIELDS 1 f", "HINCRBY k f 3"], "HPERSIST k FIELDS 1 f", '{"f":5}'],
};

for (const [what, [before, extension, value]] of Object.entries(CASES))
  test(`${what} outlives the sweep of a node that has missed its extension for hours, or for weeks`, async (t) => {
    for (const hours of [3, 40 * 24])
      for (const stale of [0, 1]) {
        const nodes = await CommandNodes.create(2);
        for (const line of before) await nodes.run(0, line);
        await nodes.converge();
        await nodes.run(1 - stale, extension);
        const { context } = nodes.nodes[stale]!.node.replica.store;
        const dots = context.dotCount();
        nodes.clock.advance(hours * HOUR_MS);
        for (let ticks = 0; ticks < 3; ticks++) await nodes.wait(5_000);
        t.is(nodes.texts()[stale], undefined);
        t.is(context.dotCount(), dots, "the sweep waits for the absent peer");
        await nodes.send(stale, 1 - stale);
        await nodes.converge();
        t.deepEqual(nodes.texts(), [value, value]);
      }
  });
