/** The bounded version of `npm run torture -- ring`. */
import test from "ava";
import { runBounded } from "../../bounded.ts";
import { run } from "../campaign.ts";
import { RingLoad } from "../load.ts";

const SITUATIONS = 3;

test("a ring under load loses nothing through a join with kills, a forgotten node and a lost disk", async (t) => {
  const { figures, report } = await runBounded(t, (seeds, calm) => run(seeds, { nodes: 4, keys: 400, ...calm }), SITUATIONS);
  t.is(figures.situations, SITUATIONS);
  t.true(figures.acknowledged > 0 && figures.reads > 0, report);
});

test("the check notices a lost key, a wrong value and a key that nobody wrote", (t) => {
  const load = new RingLoad();
  const contents = new Map(load.seed(4).map(({ key, value }) => [key, value]));
  t.deepEqual(load.check(contents), []);
  contents.delete("key/1");
  contents.set("key/2", "old").set("other", "value0");
  t.deepEqual(load.check(contents), ["other was never written", "key/1 is lost, not value1", "key/2 is old, not value2"]);
});
