/** Expiry of hash fields, with a clock that the test controls. */
import test from "ava";
import { Policies } from "../../../lib/core/policy/names.ts";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode } from "../../support/driven-nodes.ts";

function asText(reply: unknown): unknown {
  if (reply instanceof Map) return new Map([...reply].map((pair) => pair.map(asText) as [unknown, unknown]));
  return Array.isArray(reply) ? reply.map(asText) : Buffer.isBuffer(reply) ? reply.toString() : reply;
}

test("field expiry: HSETEX, HEXPIRE, HTTL, HPERSIST and related commands", async (t) => {
  const clock = createClock();
  const { kv } = await createDrivenNode("a", { clock });
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: () => clock.now().wallMs, toPeers: () => undefined });
  const send = (line: string): Promise<unknown> => runner.run(line.split(" ")[0]!, line.split(" ").slice(1), THIS_PROCESS).then(asText);
  t.is(await send("HSETEX h EX 10 FIELDS 2 a 1 b 2"), 1);
  await send("HSET h c 3");
  t.deepEqual(await send("HTTL h FIELDS 4 a b c d"), [10, 10, -1, -2]);
  t.deepEqual(await send("HPERSIST h FIELDS 3 a c d"), [1, -1, -2]);
  t.deepEqual(await send("HEXPIRE h 5 FIELDS 2 c d"), [1, -2]);
  t.deepEqual(await send("HEXPIRE h 9 GT FIELDS 2 c a"), [1, 0], "what never expires has the longest time");
  t.deepEqual(await send("HPEXPIRE h 5000 LT FIELDS 1 c"), [1]);
  t.is(await send("HINCRBY h b 5"), 7);
  t.deepEqual(await send("HPTTL h FIELDS 1 b"), [10_000], "who adds to a field changes nothing of its time");
  const tag = kv.get("h")!.tag;
  clock.advance(5_100);
  t.not(kv.get("h")!.tag, tag, "it is another value, though nobody has written");
  t.deepEqual(await send("HMGET h a b c"), ["1", "7", null]);
  t.is(await send("HSETEX h FNX EX 9 FIELDS 1 a 5"), 0);
  t.is(await send("HSETEX h FXX KEEPTTL FIELDS 1 b 8"), 1);
  clock.advance(5_100);
  t.deepEqual(await send("HGETALL h"), new Map([["a", "1"]]));
  t.is(await send("HINCRBY h b 1"), 1, "it begins anew");
  t.deepEqual(await send("HTTL h FIELDS 1 b"), [-1]);
  t.deepEqual(await send("HEXPIRE h 0 FIELDS 2 a b"), [2, 2]);
  t.is(await send("HLEN h"), 0);
  await t.throwsAsync(send("HSETEX h EX 10 FIELDS 2 a 1"), { message: /^ERR syntax error: HSETEX needs FIELDS/ });
  await t.throwsAsync(send("HTTL h FIELDS 2 a"), { message: /numfields/ });
});

test("a script sees the field expiries that it has set, and commits them in one write", async (t) => {
  const clock = createClock();
  const { kv } = await createDrivenNode("a", { clock });
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: () => clock.now().wallMs, toPeers: () => undefined });
  const script = `
    redis.call('hsetex', KEYS[1], 'EX', 10, 'FIELDS', 2, 'a', 1, 'b', 2)
    redis.call('hset', KEYS[1], 'b', 3, 'c', 4)
    redis.call('hincrby', KEYS[1], 'a', 1)
    redis.call('hexpire', KEYS[1], 5, 'FIELDS', 1, 'c')
    return redis.call('httl', KEYS[1], 'FIELDS', 3, 'a', 'b', 'c')`;
  t.deepEqual(await runner.run("EVAL", [script, "1", "h"], THIS_PROCESS), [10, -1, 5]);
  t.deepEqual(await runner.run("HTTL", ["h", "FIELDS", "3", "a", "b", "c"], THIS_PROCESS), [10, -1, 5]);
  clock.advance(5_100);
  t.deepEqual(
    asText(await runner.run("HGETALL", ["h"], THIS_PROCESS)),
    new Map([
      ["b", "3"],
      ["a", "2"],
    ]),
  );
});

test("a large hash reflects field expiry, but not rejected changes or changes to an equal hash", async (t) => {
  const clock = createClock();
  const { kv } = await createDrivenNode("a", { clock });
  const runner = createCommandRunner({ kv, policies: new Policies([]), nowMs: () => clock.now().wallMs, toPeers: () => undefined });
  const send = (line: string): Promise<unknown> => runner.run(line.split(" ")[0]!, line.split(" ").slice(1), THIS_PROCESS).then(asText);
  const fields = Array.from({ length: 300 }, (_, i) => `f${i} v${i}`).join(" ");
  for (const key of ["h", "twin"]) await send(`HSET ${key} ${fields}`);
  t.is(await send("HDEL twin f1"), 1);
  await t.throwsAsync(send(`HSET h f2 ${"x".repeat(9 * 1024 * 1024)}`));
  t.deepEqual(await send("HMGET h f1 f2"), ["v1", "v2"]);
  await send("HEXPIRE h 5 FIELDS 1 f1");
  t.is(await send("HLEN h"), 300);
  clock.advance(5_100);
  t.deepEqual([await send("HLEN h"), await send("HGET h f1")], [299, null]);
});
