/** HyperLogLogs and bit commands: what the random programs of differential.test.ts do not reach. */
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { startTestNode } from "../../../support/nodes.ts";
import { holds } from "../../../support/property.ts";
import { startRedisServer } from "../compare.ts";
import { connectLines, connectResp, type Resp, type Send } from "../resp-client.ts";

async function connectBoth(t: ExecutionContext): Promise<readonly [redis: Send, node: Send]> {
  const [redisPort, { port }] = await Promise.all([startRedisServer(t), startTestNode(t)]);
  return [await connectResp(t, redisPort), await connectResp(t, port)];
}

const bytesIn = (reply: Resp): string => (reply as string).slice(1);

test("a HyperLogLog has the counts of Redis while it grows from sparse to dense, and each side can continue the other's", async (t) => {
  const [redis, node] = await connectBoth(t);
  const encodings: number[] = [];
  let added = 0;
  for (const size of [0, 1, 2, 10, 100, 500, 500, 1_000, 5_000, 60_000]) {
    // Every length of the hash's last block, and bytes above 127.
    const elements = Array.from({ length: size }, () => String(added).padEnd(added++ % 26, "\xe9"));
    t.is(await node("PFADD", "h", ...elements), await redis("PFADD", "h", ...elements));
    t.is(await node("PFCOUNT", "h"), await redis("PFCOUNT", "h"), `after ${added}`);
    const [ours, theirs] = [bytesIn(await node("GET", "h")), bytesIn(await redis("GET", "h"))];
    t.true(ours.slice(0, 8) + ours.slice(16) === theirs.slice(0, 8) + theirs.slice(16), `the same bytes after ${added}`);
    encodings.push(ours.charCodeAt(4));
    await Promise.all([node("SET", "copy", theirs), redis("SET", "copy", ours)]);
    for (const words of [
      ["PFCOUNT", "copy"],
      ["PFADD", "copy", "x", "y"],
      ["PFCOUNT", "copy"],
      ["PFMERGE", "all", "copy"],
      ["PFCOUNT", "all", "h"],
    ])
      t.is(await node(...words), await redis(...words), `${words[0]} after ${added}`);
  }
  t.deepEqual([...new Set(encodings)], [1, 0]);
});

test("a damaged HyperLogLog is counted or refused as by Redis, and a refused one stays as it is", async (t) => {
  const [redis, node] = await connectBoth(t);
  const elements = (count: number): string[] => Array.from({ length: count }, (_, i) => `e${i}`);
  await Promise.all([redis("PFADD", "sparse", ...elements(20)), redis("PFADD", "dense", ...elements(3_000))]);
  const intact = [bytesIn(await redis("GET", "sparse")), bytesIn(await redis("GET", "dense"))];
  const damage = fc.tuple(fc.constantFrom(0, 0, 1), fc.nat(80), fc.nat(2), fc.uint8Array({ maxLength: 2 }));
  const property = fc.asyncProperty(damage, async ([which, at, removed, inserted]) => {
    const damaged = intact[which]!.slice(0, at) + String.fromCharCode(...inserted) + intact[which]!.slice(at + removed);
    await Promise.all([redis, node].map((send) => send("SET", "h", damaged)));
    const [expected, actual] = [await redis("PFCOUNT", "h"), await node("PFCOUNT", "h")];
    if (!(actual as string).startsWith("-")) return actual === expected;
    const refusals = [await node("PFADD", "h", "new"), await node("PFMERGE", "h", "none"), await node("PFMERGE", "none", "h")];
    return [expected, ...refusals].every((reply) => reply === actual) && (await node("GET", "h")) === `$${damaged}`;
  });
  await holds(t, property, { seed: 1, numRuns: 300, plugins: [fc.unbiased()] });
  t.is(await node("EXISTS", "none"), ":0");
});

test("a bit past the value limit is refused before anything is written, also in a transaction", async (t) => {
  const send = await connectLines(t, (await startTestNode(t, { valueBytesMax: 1_000 })).port);
  for (const line of ["SETBIT k 8000 0", "SETBIT k 4294967295 1", "BITFIELD k SET u8 0 1 INCRBY u8 7993 1", "BITFIELD k SET i64 #125 1"])
    t.regex(await send(line), /^-ERR bit offset is not an integer or out of range: a value is limited to 8000 bits/, line);
  t.regex(await send("SETRANGE k 1000 x"), /^-ERR string exceeds maximum allowed size/);
  t.deepEqual([await send("EXISTS k"), await send("GETBIT k 4294967295")], [":0", ":0"]);
  await Promise.all(["MULTI", "SETBIT k 8000 1", "SETBIT k 7999 1", "BITFIELD k GET u8 #999 GET u8 4294967295"].map(send));
  t.regex(await send("EXEC"), /^\[-ERR bit offset .* :0 \[:1 :0\]\]$/);
});
