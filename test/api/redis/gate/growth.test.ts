/**
 * What Redis does in O(1) or O(log N) touches no more rows in a larger store, at rest and just after writes. Nor does it beside
 * hidden members. The exceptions are under "Cost" in examples/manual/collections.md. This file needs its own process, because it instruments the storage's classes and seeds `Math.random`.
 */
import type { ExecutionContext } from "ava";
import type { NodeKv } from "../../../../lib/cluster/kv/kv.ts";
import { UNTRIMMED } from "../../../../lib/core/collections/rows.ts";
import { hasRows } from "../../../../lib/core/rows/walk.ts";
import { featuresOf } from "../../../../lib/storage/folder.ts";
import type { Storage, StorageCount, StoragePage } from "../../../../lib/core/ports.ts";
import { Prng } from "../../../../lib/sim/prng.ts";
import { TranslatedStorage } from "../../../../lib/storage/row-format/translated-storage.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { BLOCKS } from "../../../../lib/storage/wal/count-blocks.ts";
import { Memtable } from "../../../../lib/storage/wal/memtable.ts";
import { startVoters } from "../../../server/primary/support.ts";
import { send } from "../../../support/http.ts";
import { longTest, longTestIf } from "../../../support/long.ts";
import { haveSameData, startCluster, startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { startRing } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { HTTP_SAMPLES, SAMPLES } from "../growth-samples.ts";
import { connectResp, type Send } from "../resp-client.ts";

/** Smaller blocks let smaller stores show the difference. */
BLOCKS.rows = 16;
const SIZES = [200, 2_000] as const;

/** A count begins and ends anywhere in a block. */
const SLACK_ROWS = 300;

let touched = 0;

const prng = new Prng("growth");
Math.random = () => prng.below(2 ** 30) / 2 ** 30;

/** Adds up the rows that these methods look up, return or pass. */
function instrument<T extends object>(target: T, names: readonly (keyof T & string)[]): T {
  for (const name of names) {
    const method = target[name] as (...args: unknown[]) => Partial<StoragePage & StorageCount> | undefined;
    const counting = function (this: T, ...args: unknown[]) {
      const result = method.apply(this, args);
      touched += 1 + (result?.rows?.length ?? result?.count ?? 0);
      return result;
    };
    Object.assign(target, { [name]: counting });
  }
  return target;
}

instrument(TranslatedStorage.prototype, ["get", "range", "rangeBack", "keys", "count"]);
instrument(Memtable.prototype, ["knows"]);

const MODES: Readonly<Record<string, (t: ExecutionContext) => Promise<TestNode>>> = {
  "on a disk": async (t) => startTestNode(t, { folder: await temporaryFolder(t) }),
  // Its counts pass blocks, not rows.
  "in memory": (t) => startTestNode(t, { storage: instrument<Storage>(createMemoryStorage(), ["get", "range", "rangeBack"]) }),
  "with voters": async (t) => (await startVoters(t, 3, () => ({ failoverMs: 60_000, timeoutMs: 60_000 }))).nodes[1],
  async "on a ring"(t) {
    const folder = await temporaryFolder(t);
    return (await startRing(t, 1, () => ({ folder, copies: 1, partitions: 2 })))[0]!;
  },
};

async function run(redis: Send, ...words: readonly (string | number)[]): Promise<void> {
  const reply = await redis(...words.map(String));
  if (typeof reply === "string" && reply.startsWith("-")) throw new Error(`${words.slice(0, 5).join(" ")}: ${reply}`);
}

/** On a ring, a command may only name keys of one slot. */
const tagged = (word: string): string => (/^(?:[abhslxyz]|other|m#)$/.test(word) ? `{k}${word}` : word);

async function fill(redis: Send, size: number): Promise<void> {
  const numbers = Array.from({ length: size }, (_, at) => at + 1);
  const each = (words: (n: number) => (string | number)[]) => numbers.flatMap(words);
  for (const database of [1, 0]) {
    await run(redis, "SELECT", database);
    await Promise.all(numbers.map((n) => run(redis, "SET", `key${n}`, 1)));
  }
  await run(redis, "HSET", "{k}h", ...each((n) => [`m${n}`, 1]));
  await run(redis, "SADD", "{k}s", ...each((n) => [`m${n}`]));
  await run(redis, "ZADD", "{k}z", ...each((n) => [n, `m${n}`]));
  await run(redis, "RPUSH", "{k}l", ...numbers);
  await Promise.all(numbers.map((n) => run(redis, "XADD", "{k}x", `1-${n}`, "f", 1)));
  await run(redis, "XGROUP", "CREATE", "{k}x", "g", 0);
  await run(redis, "XREADGROUP", "GROUP", "g", "c", "COUNT", size - 50, "STREAMS", "{k}x", ">");
}

/** A fixed share of the members and keys, all over their ranges. */
async function writeScattered(redis: Send, size: number): Promise<void> {
  const numbers = Array.from({ length: size / 4 }, (_, at) => 4 * at + 1);
  await run(redis, "ZADD", "{k}z", ...numbers.flatMap((n) => [n + 1.5, `m${n}`]));
  await Promise.all(numbers.map((n) => run(redis, "SET", `key${n}+`, 1)));
}

/** The rows that each sample touches. */
async function measure({ url }: TestNode, redis: Send, size: number, round: number): Promise<Map<string, number>> {
  const rows = new Map<string, number>();
  const fillIn = (text: string): string => text.replace("@", String(size / 2)).replace("#", String(round));
  for (const [at, sample] of SAMPLES.entries()) {
    touched = 0;
    await run(redis, ...sample.split(" ").map(tagged).map(fillIn));
    rows.set(`${at}: ${sample}`, touched);
  }
  for (const sample of HTTP_SAMPLES) {
    touched = 0;
    const { status } = await send(url, "GET", fillIn(sample).replace(/(?<=collections\/)/, "%7Bk%7D"));
    if (status !== 200) throw new Error(`${sample}: ${status}`);
    rows.set(sample, touched);
  }
  return rows;
}

longTest(
  "a leaderboard's first pages and top ranks count few rows, after a batch that is too large for the blocks to follow",
  async (t) => {
    const redis = await connectResp(t, (await MODES["on a disk"]!(t)).port);
    const { followedRows } = BLOCKS;
    t.teardown(() => (BLOCKS.followedRows = followedRows));
    BLOCKS.followedRows = 100;
    await run(redis, "ZADD", "z", ...Array.from({ length: 1_000 }, (_, n) => [n, `m${n}`]).flat());
    await run(redis, "ZRANK", "z", "m999");
    for (const [round, line] of [
      "ZREVRANGE z 20 29",
      "ZRANGE z -30 -21",
      "ZREVRANGEBYSCORE z +inf 5 LIMIT 20 10",
      "ZREVRANK z m990",
    ].entries()) {
      await run(redis, "ZADD", "z", ...Array.from({ length: 100 }, (_, n) => [10 * n, `n${round}-${n}`]).flat());
      touched = 0;
      await run(redis, ...line.split(" "));
      t.true(touched < 200, `${line}: ${touched} rows`);
    }
  },
);

for (const [mode, start] of Object.entries(MODES))
  longTestIf(mode !== "on a disk")(`no command touches more rows in a larger store, ${mode}`, async (t) => {
    const figures: Record<"at rest" | "after writes", Map<string, number>>[] = [];
    for (const size of SIZES) {
      const node = await start(t);
      const redis = await connectResp(t, node.port);
      await fill(redis, size);
      // The first count of a range passes it once.
      await measure(node, redis, size, 1);
      const atRest = await measure(node, redis, size, 2);
      await writeScattered(redis, size);
      figures.push({ "at rest": atRest, "after writes": await measure(node, redis, size, 3) });
    }
    const [small, large] = figures;
    const growing = (["at rest", "after writes"] as const).flatMap((when) =>
      [...small![when]].flatMap(([sample, rows]) => {
        const more = large![when].get(sample)!;
        return more > 2 * rows + SLACK_ROWS ? `${sample}, ${when}: ${rows} rows, then ${more}` : [];
      }),
    );
    t.deepEqual(growing, []);
    t.true(new Set(large!["after writes"].values()).size > 10, "no rows were counted");
  });

/** Each leaves many members hidden, among the names that `fill` uses. The first commands run while the peer is up. */
const HIDING: Readonly<Record<string, (names: readonly string[]) => readonly (readonly (string | number)[])[][]>> = {
  "expired collections": (names) => [
    [
      ["HSET", "{k}h", ...names.flatMap((name) => [name, 1])],
      ["SADD", "{k}s", ...names],
      ["ZADD", "{k}z", ...names.flatMap((name) => [1, name])],
      ["RPUSH", "{k}l", ...names],
      // Below and above the ids of the visible records.
      ...names.map((_, at) => ["XADD", "{k}x", `${at < names.length / 2 ? 0 : 3}-${at + 1}`, "f", 1]),
    ],
    [..."hszlx"].map((key) => ["PEXPIRE", `{k}${key}`, 1]),
  ],
  "expired fields": (names) => [
    [["HSET", "{k}h", ...names.flatMap((name) => [name, 1])]],
    [["HPEXPIRE", "{k}h", 1, "FIELDS", names.length, ...names]],
  ],
  "removed counters": (names) => [
    names.flatMap((name) => [
      ["HINCRBY", "{k}h", name, 1],
      ["ZINCRBY", "{k}z", 1, name],
    ]),
    [["DEL", "{k}h", "{k}z"]],
  ],
};

const VISIBLE = 100;

/** A random member is drawn from all visible ones, with a seek for each. */
const HIDDEN_SLACK_ROWS = 6 * VISIBLE;

async function measureBesideDeadPeer(t: ExecutionContext, [whileUp = [], afterwards = []]: ReturnType<(typeof HIDING)[string]>) {
  const folder = await temporaryFolder(t);
  const [node, peer] = (await startCluster(t, 2, (at) => (at === 0 ? { folder } : {}))) as [TestNode, TestNode];
  const redis = await connectResp(t, node.port);
  await until("the cluster level", async () => (await featuresOf(folder)).isLevelCurrent, [node, peer]);
  await Promise.all(whileUp.map((words) => run(redis, ...words)));
  await until("the peer to have all", () => haveSameData([node, peer]), [node, peer]);
  await peer.stop();
  for (const words of afterwards) await run(redis, ...words);
  await until("the members to be hidden", async () => (await redis("EXISTS", "{k}h", "{k}x")) === ":0", [node]);
  await fill(redis, VISIBLE);
  // The first walk of a range passes its hidden rows once, and the sweep removes their order rows.
  await until("the order rows to go", () => !hasRows((node.kv as NodeKv).stores.all()[0]!.reader, UNTRIMMED), [node]);
  // Until a checkpoint, a count passes those deleted rows in the storage's memory. A compaction begins with one.
  await send(node.url, "POST", "/compact");
  await until("the compaction", async () => (await send(node.url, "GET", "/status")).json.compaction?.last, [node]);
  await measure(node, redis, VISIBLE, 1);
  return measure(node, redis, VISIBLE, 2);
}

for (const [name, hide] of Object.entries(HIDING))
  for (const count of [2_000, 20_000])
    longTestIf(count > 2_000)(`no command touches more rows beside ${count} members of ${name}`, async (t) => {
      const names = Array.from({ length: count }, (_, at) => `m${at % VISIBLE}-${at}`);
      const [fresh, beside] = [await measureBesideDeadPeer(t, []), await measureBesideDeadPeer(t, hide(names))];
      const growing = [...fresh].flatMap(([sample, rows]) =>
        beside.get(sample)! > 2 * rows + HIDDEN_SLACK_ROWS ? `${sample}: ${rows} rows, then ${beside.get(sample)}` : [],
      );
      t.deepEqual(growing, []);
    });
