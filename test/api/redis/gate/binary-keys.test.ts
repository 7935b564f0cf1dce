/** Keys that are not UTF-8, where differential.test.ts cannot see them: their spelling, events, cursors, and other nodes. */
import { once } from "node:events";
import test from "ava";
import * as fc from "fast-check";
import { Redis } from "ioredis";
import { isUnderAny } from "../../../../lib/agree/keys/prefix-rules.ts";
import { parseGlob } from "../../../../lib/api/commands/glob.ts";
import { parseKeyPattern } from "../../../../lib/api/commands/key-patterns.ts";
import { BINARY_KEY_BYTES, BINARY_KEYS } from "../../../../lib/core/data/binary-keys.ts";
import { keyToBytes } from "../../../../lib/core/data/layout.ts";
import { bytesOfName, inDatabase, membersPrefix, nameOfBytes } from "../../../../lib/core/data/reserved-keys.ts";
import { checkKey } from "../../../../lib/core/interface/checks.ts";
import { partitionOf, slotOf, SLOTS } from "../../../../lib/core/partitions/slots.ts";
import { startWithPrimary } from "../../../server/primary/support.ts";
import { send } from "../../../support/http.ts";
import { longTestIf } from "../../../support/long.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { holds } from "../../../support/property.ts";
import { startRing } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { connectLines, connectResp, itemsOf } from "../resp-client.ts";

const piece = fc.constantFrom("a", "x", "ff", "\\", "{", "}", "\0", "\xff", "\xc3", "\xbc", "\xef\xbb\xbf", BINARY_KEY_BYTES);
const anyBytes = fc.array(piece, { minLength: 1, maxLength: 6 }).map((pieces) => pieces.join(""));
const nameOf = (bytes: string): string => nameOfBytes(Buffer.from(bytes, "latin1"));

test("all bytes have a valid name that leads back to them, and to their slot", async (t) => {
  const property = fc.property(anyBytes, fc.constantFrom(0, 7), (bytes, database) => {
    const stored = checkKey(inDatabase(database, nameOf(bytes)));
    const slots = [stored, `${membersPrefix(stored)}h1`].map((key) => partitionOf(key, SLOTS));
    return bytesOfName(nameOf(bytes)) === bytes && slots.every((slot) => slot === slotOf(bytes));
  });
  await holds(t, property, { numRuns: 2_000 });
});

test("a key that matches a pattern is in exactly one of its ranges", async (t) => {
  const property = fc.property(anyBytes, anyBytes, fc.nat(12), (bytes, other, length) => {
    const text = `${bytes.slice(0, length)}*`;
    const pattern = parseKeyPattern(Buffer.from(text, "latin1"));
    return [bytes, other].every((key) => {
      const ranges = pattern.prefixes.filter((prefix) => nameOf(key).startsWith(prefix));
      const matches = parseGlob(text).matches(key);
      return pattern.matches(nameOf(key)) === matches && (!matches || ranges.length === 1);
    });
  });
  await holds(t, property, { numRuns: 2_000 });
});

test("HTTP reads and writes a binary key by its one spelling", async (t) => {
  const { url, port } = await startTestNode(t);
  const redis = await connectLines(t, port);
  const name = "\u{10FFFF}\uFDD0b\\xac\\xed\\x00\\x05t\\x00\\x03a\\x5cb";
  const put = (key: string, query = "") => send(url, "PUT", `/v1/kv/${encodeURIComponent(key)}${query}`, { body: "2" });
  await redis("MSET \xac\xed\0\x05t\0\x03a\\b 1 \\xac 1");
  const listed = (await send(url, "GET", "/v1/kv")).json.entries as { key: string }[];
  t.deepEqual(
    listed.map(({ key }) => key),
    ["\\xac", name],
  );
  t.is((await send(url, "GET", "/v1/count")).json.count, 2);
  await put(name, "?db=3");
  t.deepEqual([await redis("SELECT 3"), await redis("KEYS *")], ["+OK", "[$\xac\xed\0\x05t\0\x03a\\b]"]);
  for (const wrong of ["", "text", "\\xc3\\xbc", "\\xFF", "\\xff\\x61", "\\xff\\", "\\xffü"]) {
    const { status, text } = await put(BINARY_KEYS + wrong);
    t.regex(`${status} ${text}`, /^400 .*reserved for the spelling of binary keys/, wrong);
  }
  t.regex(await redis(`SET ${"\xff".repeat(300)} 1`), /not UTF-8, and its spelling as text has 1217 bytes/);
});

test("merge policies and agreed prefixes apply to the bytes", async (t) => {
  const node = await startTestNode(t, { merge: [{ prefix: "größte:", policy: "max" }] });
  const redis = await connectLines(t, node.port);
  const key = `${keyToBytes("größte:")}\xff`;
  t.regex(await redis(`SET ${key} text`), /^-.*max/);
  t.true(isUnderAny(["größte:"], inDatabase(2, nameOf(key))));
  t.false(isUnderAny(["größte:"], nameOf(`\xff${key}`)));
});

test("the console and gRPC take binary keys", async (t) => {
  const node = await startTestNode(t);
  await node.command('SET "\\xff" 1');
  t.is(await node.command("KEYS *"), '1) "\\xff"');
});

test("RANDOMKEY returns text keys beside binary ones", async (t) => {
  const redis = await connectLines(t, (await startTestNode(t)).port);
  await redis("MSET y 1 \xff 1");
  const picked = await Promise.all(Array.from({ length: 400 }, () => redis("RANDOMKEY")));
  t.deepEqual([...new Set(picked)].sort(), ["$y", "$\xff"]);
});

const LAYOUTS: Readonly<Record<string, (t: Parameters<typeof startWithPrimary>[0]) => Promise<readonly TestNode[]>>> = {
  "one node": async (t) => [await startTestNode(t)],
  "a ring": (t) => startRing(t, 2, () => ({ copies: 1, timeoutMs: 60_000 })),
  "a follower of a primary": async (t) => (await startWithPrimary(t, 2)).toReversed(),
  "a follower among voters": async (t) => {
    const folders = await Promise.all([0, 1, 2].map(() => temporaryFolder(t)));
    return (await startWithPrimary(t, 3, (at) => ({ voters: ["node1", "node2", "node3"], folder: folders[at]! }))).toReversed();
  },
};

for (const [layout, start] of Object.entries(LAYOUTS)) {
  longTestIf(layout === "a follower among voters")(`scans, transactions, scripts, blocking pops and events on ${layout}`, async (t) => {
    const nodes = await start(t);
    const { port } = nodes[0]!;
    const [redis, other, raw] = [await connectLines(t, port), await connectLines(t, nodes.at(-1)!.port), await connectResp(t, port)];
    const keys = ["\x80", "\x81", "\xfe", "\xff", "a", "b", "c"].flatMap((end) => [`k${end}`, `k${end}${end}`]);
    await Promise.all([...keys, "l\xff", "j"].map((key) => redis(`SET ${key} 1`)));
    for (const count of ["1", "6", "100"]) {
      const found: unknown[] = [];
      let cursor = "$0";
      do {
        const [next, page] = itemsOf(await raw("SCAN", cursor.slice(1), "MATCH", "k*", "COUNT", count));
        found.push(...itemsOf(page!));
        cursor = next as string;
      } while (cursor !== "$0");
      t.deepEqual(found.toSorted(), keys.map((key) => `$${key}`).toSorted());
    }
    t.is(await redis("DBSIZE"), `:${keys.length + 2}`);

    const events: string[] = [];
    const subscriber = new Redis({ port });
    t.teardown(() => subscriber.disconnect());
    // ioredis would let a subscription overtake its own handshake.
    await once(subscriber, "ready");
    subscriber.on("pmessageBuffer", (_, channel, message) => events.push(`${channel.toString("latin1")} ${message.toString("latin1")}`));
    await redis("CONFIG SET notify-keyspace-events KEl");
    await subscriber.psubscribe("__key*");

    // On the ring these tags belong to both nodes. A text key and a binary key with one tag share a slot.
    for (const tag of ["{\xc3\xa4}", "{\xc3\xb6}", "{\xc3\xbc}", "{\xc3\x9f}"]) {
      const key = `${tag}\xff`;
      const popping = redis(`BLPOP ${tag} ${key} 0`);
      await other(`RPUSH ${key} x y`);
      t.is(await popping, `[$${key} $x]`);
      const expected = [`__keyspace@0__:${key} rpush`, `__keyevent@0__:rpush ${key}`];
      await until("the events have the key's bytes", () => expected.every((event) => events.includes(event)), nodes);
      t.is(await redis(`EVAL return{KEYS[1],redis.call('LLEN',KEYS[1])} 1 ${key}`), `[$${key} :1]`);
      await redis(`WATCH ${key}`);
      await other(`RPUSH ${key} z`);
      const rename = async () => (await Promise.all(["MULTI", `RENAME ${key} ${tag}`, "EXEC"].map(redis))).at(-1);
      t.deepEqual([await rename(), await rename(), await redis(`LRANGE ${tag} 0 -1`)], ["nil *", "[+OK]", "[$y $z]"]);
    }
    await redis("FLUSHDB");
    t.is(await other("KEYS *"), "[]");
  });
}
