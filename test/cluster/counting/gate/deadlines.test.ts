/** TTLs beside concurrent counting and saving, and deletions of what has expired at only one node. */
import test from "ava";
import { SIBLINGS_MAX } from "../../../../lib/core/data/codec.ts";
import { Context } from "../../../../lib/core/data/context.ts";
import { MERGED_BYTES_MAX } from "../../../../lib/core/store/capacity.ts";
import { compared } from "../../../support/explained.ts";
import { inconsistencies } from "../../../support/stores.ts";
import { Sites } from "../sites.ts";

const MINUTE_MS = 60_000;

// The windows are short, because a node removes those that began long after it last heard of its peer.
for (const [name, count, read] of [
  ["a string", "INCRBY k 5; EXPIRE k 6 NX", "GET k"],
  ["a field", "HINCRBY k f 5; HEXPIRE k 6 NX FIELDS 1 f", "HGET k f"],
] as const)
  test(`${name}: the windows of two split nodes do not add up along their overlaps`, async (t) => {
    const sites = await Sites.create(2);
    for (let half = 0; half < 8; half++) {
      await sites.apart(half === 0 ? 0 : 3_100);
      await sites.run(half % 2, count);
    }
    await sites.meet();
    t.is(await sites.agreed(read), "10");
    await sites.together(2 * MINUTE_MS);
    t.deepEqual([await sites.agreed(read), sites.store(0).keyCount], [null, 0]);
  });

test("a counter that has missed its first TTL ends after one more window", async (t) => {
  const sites = await Sites.create(2);
  await sites.run(0, "INCR k");
  await sites.meet();
  await sites.run(0, "EXPIRE k 60");
  await sites.apart(70_000);
  await sites.run(1, "INCR k");
  await sites.meet();
  t.is(await sites.agreed("GET k"), "2");
  await sites.together(90_000);
  t.deepEqual([await sites.agreed("GET k"), sites.store(0).keyCount, sites.store(1).keyCount], [null, 0, 0]);
});

test("an old counter keeps the increments that came after an EXPIRE which they had not seen", async (t) => {
  const sites = await Sites.create(2);
  await sites.run(0, "INCRBY k 100");
  await sites.meet();
  sites.clock.advance(365 * 24 * 60 * MINUTE_MS);
  await sites.together(10_000);
  await sites.run(0, "EXPIRE k 1");
  await sites.apart(10_000);
  await sites.run(1, "INCR k");
  await sites.together(5 * MINUTE_MS);
  t.is(await sites.agreed("GET k"), "101");
});

/** The key `cart` shows "b", and hides "a". */
async function contestedCart() {
  const sites = await Sites.create(2);
  for (const [at, value] of ["a", "b"].entries()) await sites.run(at, `SET cart ${value}`);
  await sites.meet();
  const { kv } = sites.nodes[0]!;
  const save = (ttlMs: number) => kv.write([{ key: "cart", value: Buffer.from('"c"'), token: kv.get("cart")!.token, ttlMs }]);
  return { sites, save };
}

test("a save with a token and a TTL spares the hidden value, which ends with it", async (t) => {
  const { sites, save } = await contestedCart();
  for (const ttlMs of [30_000, MINUTE_MS]) await save(ttlMs);
  await sites.together(40_000);
  for (const { kv } of sites.nodes) t.is(kv.siblings("cart").length, 2);
  await sites.together(30_000);
  t.is(await sites.agreed("GET cart"), null);
});

test("such a save shortens an earlier TTL of both values", async (t) => {
  const { sites, save } = await contestedCart();
  await sites.run(0, "EXPIRE cart 3600");
  await save(500);
  await sites.meet();
  await sites.together(2_000);
  t.is(await sites.agreed("GET cart"), null);
});

for (const [name, value, patch, read] of [
  ["fields", '{"a":1}', "HSET k b 2", "HLEN k"],
  ["union", '["a"]', "SADD k b", "SCARD k"],
] as const) {
  test(`under ${name}, the extension of a whole value holds beside its first patch`, async (t) => {
    const sites = await Sites.create(2, [`k=${name}`]);
    await sites.nodes[0]!.kv.write([{ key: "k", value: Buffer.from(value), ttlMs: MINUTE_MS }]);
    await sites.meet();
    await sites.run(1, "EXPIRE k 300");
    await sites.run(0, patch);
    await sites.together(2 * MINUTE_MS);
    t.is(await sites.agreed(read), 2);
    await sites.together(4 * MINUTE_MS);
    t.deepEqual([await sites.agreed(read), await sites.agreed("DBSIZE")], [0, 0]);
  });

  test(`under ${name}, a new permanent record outlives the TTL of a deleted one`, async (t) => {
    const sites = await Sites.create(2, [`k=${name}`]);
    await sites.nodes[0]!.kv.write([{ key: "k", value: Buffer.from(value) }]);
    await sites.meet();
    await sites.run(0, `DEL k; ${patch}`);
    await sites.run(1, "EXPIRE k 2");
    await sites.together(MINUTE_MS);
    t.is(await sites.agreed(read), 1);
  });
}

for (const form of ["alone", "MULTI"] as const)
  test(`${form}: FLUSHALL reaches keys that have expired only at its node`, async (t) => {
    const sites = await Sites.create(2);
    const keys = ["string", "hash", "renewed", "fields"];
    await sites.run(0, "SET string 1; HSET hash f 1; SADD renewed old; HSET fields f 1; HEXPIRE fields 30 FIELDS 1 f");
    for (const key of keys.slice(0, 3)) await sites.run(0, `EXPIRE ${key} 30`);
    await sites.meet();
    await sites.run(
      1,
      `${keys
        .slice(0, 3)
        .map((key) => `EXPIRE ${key} 3600`)
        .join("; ")}; HEXPIRE fields 3600 FIELDS 1 f`,
    );
    await sites.apart(MINUTE_MS);
    await sites.run(0, "SADD renewed new; SREM renewed new");
    await sites.apart(2_000);
    t.deepEqual(await sites.run(0, "DBSIZE; KEYS *; RANDOMKEY"), [0, [], null]);
    await sites.run(0, "FLUSHALL", form);
    t.is(sites.store(0).keyCount, 0);
    await sites.meet();
    t.deepEqual(await sites.agreed("KEYS *"), []);
  });

test("a page and the counts leave hidden keys out, also when these change", async (t) => {
  const sites = await Sites.create(2);
  const { kv } = sites.nodes[0]!;
  const value = Buffer.from("1");
  await kv.write(Array.from({ length: 3_000 }, (_, at) => ({ key: `s${at}`, value, ttlMs: at % 100 === 0 ? 3_600_000 : 20_000 })));
  await sites.run(0, "HSET h f 1; EXPIRE h 20; HSET g f 1 e 1; HEXPIRE g 20 FIELDS 1 f");
  await sites.meet();
  await sites.apart(30_000);
  t.is(kv.list({ prefix: "s", limit: 20 }).entries.length, 20);
  for (const [lines, count] of [
    ["TIME", 31],
    ["HDEL g e", 30],
    ["HSET g e 1; HSET h e 1", 32],
    ["DEL g h", 30],
  ] as const) {
    await sites.run(0, lines);
    t.deepEqual([await sites.run(0, "DBSIZE"), kv.count({ prefix: "" }).count], [[count], count], lines);
  }
});

for (const bit of [30_000_000, 50_000_000])
  test.serial(`a bitmap of ${bit} bits that keeps expiring stays within an entry`, async (t) => {
    const sites = await Sites.create(3);
    for (let round = 0; round < 5; round++) {
      t.deepEqual(await sites.run(0, `SETBIT seen ${bit} 1; PEXPIRE seen 300`), [0, 1]);
      await sites.apart(1_000);
    }
    await sites.meet(0, 1);
    t.deepEqual([sites.nodes[0]!.failures, sites.store(1).read("seen").length], [[], sites.store(0).read("seen").length]);
  });

test("the store refuses a write that peers could not take, and changes nothing", async (t) => {
  const store = (await Sites.create(1)).store(0);
  const write = { contentType: "text/plain", value: Buffer.alloc(MERGED_BYTES_MAX / 2 + 1), expiresAtMs: 0, observed: [] };
  store.put("k", write, 1);
  t.throws(() => store.put("k", write, 1), { code: "too-large" });
  t.deepEqual([store.counter, store.read("k").length], [1, 1]);
});

test("counters that crowd their entry are joined, and lose no share", async (t) => {
  const sites = await Sites.create(2);
  const [hub, shop] = [sites.store(0), sites.store(1)];
  const nowMs = sites.clock.now().wallMs;
  const add = { contentType: "", value: new Uint8Array(), expiresAtMs: 0, increment: 1 };
  for (let writer = 0; writer < 1_800; writer++) {
    shop.rotateIncarnation();
    shop.put("k", add, nowMs);
  }
  const shared = shop.read("k");
  hub.merge(shop.wireEntry("k", []), shop.context, nowMs);
  // Each of 200 shops adds 1 to the counter as they all know it.
  for (let writer = 0; writer < 200; writer++) {
    shop.restore("k", shared);
    shop.rotateIncarnation();
    hub.merge(shop.put("k", add, nowMs).entry, new Context(), nowMs);
  }
  t.true(...compared(hub.read("k").length, "<", SIBLINGS_MAX / 40));
  t.deepEqual([await sites.run(0, "INCR k; KEYS *"), inconsistencies(hub)], [[2_001, ["k"]], []]);
});
