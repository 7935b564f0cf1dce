/** Fields of a hash that expire by themselves, by a clock that the test sets. */
import test from "ava";
import { Policies } from "../../../lib/core/policy/names.ts";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { createClock } from "../../support/chance.ts";
import { createTestNode } from "../../support/driven-nodes.ts";

test("fields that expire: HSETEX, HEXPIRE, HTTL, HPERSIST and their kin", async (t) => {
  const clock = createClock();
  const { kv } = await createTestNode("a", { clock });
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: () => clock.now().wallMs, toPeers: () => undefined });
  const say = (line: string): Promise<unknown> => runner.run(line.split(" ")[0]!, line.split(" ").slice(1));
  t.is(await say("HSETEX h EX 10 FIELDS 2 a 1 b 2"), 1);
  await say("HSET h c 3");
  t.deepEqual(await say("HTTL h FIELDS 4 a b c d"), [10, 10, -1, -2]);
  t.deepEqual(await say("HPERSIST h FIELDS 3 a c d"), [1, -1, -2]);
  t.deepEqual(await say("HEXPIRE h 5 FIELDS 2 c d"), [1, -2]);
  t.deepEqual(await say("HEXPIRE h 9 GT FIELDS 2 c a"), [1, 0], "what never expires has the longest time");
  t.deepEqual(await say("HPEXPIRE h 5000 LT FIELDS 1 c"), [1]);
  t.is(await say("HINCRBY h b 5"), 7);
  t.deepEqual(await say("HPTTL h FIELDS 1 b"), [10_000], "who adds to a field changes nothing of its time");
  const tag = kv.get("h")!.tag;
  clock.advance(5_100);
  t.not(kv.get("h")!.tag, tag, "it is another value, though nobody has written");
  t.deepEqual(await say("HMGET h a b c"), ["1", "7", null]);
  t.is(await say("HSETEX h FNX EX 9 FIELDS 1 a 5"), 0);
  t.is(await say("HSETEX h FXX KEEPTTL FIELDS 1 b 8"), 1);
  clock.advance(5_100);
  t.deepEqual(await say("HGETALL h"), new Map([["a", "1"]]));
  t.is(await say("HINCRBY h b 1"), 1, "it begins anew");
  t.deepEqual(await say("HTTL h FIELDS 1 b"), [-1]);
  t.deepEqual(await say("HEXPIRE h 0 FIELDS 2 a b"), [2, 2]);
  t.is(await say("HLEN h"), 0);
  await t.throwsAsync(say("HSETEX h EX 10 FIELDS 2 a 1"), { message: /^ERR syntax error: HSETEX has FIELDS/ });
  await t.throwsAsync(say("HTTL h FIELDS 2 a"), { message: /numfields/ });
});

test("a script sees the times that it has set, and one write makes them all", async (t) => {
  const clock = createClock();
  const { kv } = await createTestNode("a", { clock });
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: () => clock.now().wallMs, toPeers: () => undefined });
  const script = `
    redis.call('hsetex', KEYS[1], 'EX', 10, 'FIELDS', 2, 'a', 1, 'b', 2)
    redis.call('hset', KEYS[1], 'b', 3, 'c', 4)
    redis.call('hincrby', KEYS[1], 'a', 1)
    redis.call('hexpire', KEYS[1], 5, 'FIELDS', 1, 'c')
    return redis.call('httl', KEYS[1], 'FIELDS', 3, 'a', 'b', 'c')`;
  t.deepEqual(await runner.run("EVAL", [script, "1", "h"]), [10, -1, 5]);
  t.deepEqual(await runner.run("HTTL", ["h", "FIELDS", "3", "a", "b", "c"]), [10, -1, 5]);
  clock.advance(5_100);
  t.deepEqual(await runner.run("HGETALL", ["h"]), new Map([["a", "2"], ["b", "3"]])); // prettier-ignore
});

test("a large hash, which is parsed once: a field expires in it, and a change of its twin or a refused one is not seen", async (t) => {
  const clock = createClock();
  const { kv } = await createTestNode("a", { clock });
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: () => clock.now().wallMs, toPeers: () => undefined });
  const say = (line: string): Promise<unknown> => runner.run(line.split(" ")[0]!, line.split(" ").slice(1));
  const fields = Array.from({ length: 300 }, (_, i) => `f${i} v${i}`).join(" ");
  for (const key of ["h", "twin"]) await say(`HSET ${key} ${fields}`);
  t.is(await say("HDEL twin f1"), 1);
  await t.throwsAsync(say(`HSET h f2 ${"x".repeat(9 * 1024 * 1024)}`));
  t.deepEqual(await say("HMGET h f1 f2"), ["v1", "v2"]);
  await say("HEXPIRE h 5 FIELDS 1 f1");
  t.is(await say("HLEN h"), 300);
  clock.advance(5_100);
  t.deepEqual([await say("HLEN h"), await say("HGET h f1")], [299, null]);
});
