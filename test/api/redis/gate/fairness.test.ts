/**
 * Random commands give every member and key the same chance, however skewed the names are. This file needs its own process, because it
 * seeds `Math.random`.
 */
import test, { type ExecutionContext } from "ava";
import { planChanges } from "../../../../lib/core/collections/changes.ts";
import { CollectionView, sourceIn } from "../../../../lib/core/collections/view.ts";
import { atOnce } from "../../../../lib/core/steps.ts";
import { Prng } from "../../../../lib/sim/prng.ts";
import { CommandNodes } from "../../../core/collections/command-nodes.ts";
import { longTest } from "../../../support/long.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { testInModes } from "../modes.ts";
import { connectLines, type SendLine } from "../resp-client.ts";

const seeded = (): (() => number) => {
  const prng = new Prng("fairness");
  return () => prng.below(2 ** 30) / 2 ** 30;
};

const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));

/** Most names share a prefix, and three have a letter to themselves. */
const NAMES = [...times(197, (n) => `${n < 150 ? "anna" : "mark"}${n}`), "ben", "quentin", "zoe"];

/** Pearson's test. With fair draws, the sum has the mean n and the variance 2n, so the bound is five standard deviations away. */
function assertFair(t: ExecutionContext, what: string, drawn: readonly string[], names = NAMES): void {
  const counts = new Map(names.map((name) => [name, 0]));
  for (const name of drawn) counts.set(name, (counts.get(name) ?? 0) + 1);
  t.deepEqual([...counts.keys()].slice(names.length), [], `${what} returns only members`);
  const expected = drawn.length / names.length;
  const sum = [...counts.values()].reduce((total, count) => total + (count - expected) ** 2 / expected, 0);
  t.true(sum < names.length + 5 * Math.sqrt(2 * names.length), `${what}: chi-squared is ${Math.round(sum)}`);
}

async function namesIn(send: SendLine, line: string, repeats: number): Promise<string[]> {
  const replies = await Promise.all(times(repeats, () => send(line)));
  return replies.join(" ").match(/(?<=\$)\w+/g) ?? [];
}

const PAIRS = NAMES.map((name) => `1 ${name}`).join(" ");
const POP_AND_ADD = "local\tm=redis.call('spop',KEYS[1]);redis.call('sadd',KEYS[1],m);return(m)";

async function checkMembers(t: ExecutionContext, send: SendLine): Promise<void> {
  await send(`SADD s ${NAMES.join(" ")}`);
  await send(`HSET h ${NAMES.map((name) => `${name} 1`).join(" ")}`);
  await send(`ZADD z ${PAIRS}`);
  for (const command of ["SRANDMEMBER s", "HRANDFIELD h", "ZRANDMEMBER z"]) {
    assertFair(t, command, await namesIn(send, command, 400));
    assertFair(t, `${command} 4`, await namesIn(send, `${command} 4`, 100));
    assertFair(t, `${command} -4`, await namesIn(send, `${command} -4`, 100));
  }
  const inScript = (body: string) => `EVAL local\tall={}for\ti=1,400\tdo\tall[i]=(function()${body}end)()end\treturn(all) 1 s`;
  assertFair(t, "SPOP in a script", await namesIn(send, inScript(POP_AND_ADD), 1));
  const popped: string[] = [];
  for (let round = 0; round < 60; round++) {
    const names = await namesIn(send, "SPOP s 5", 1);
    t.is(await send(`SADD s ${names.join(" ")}`), ":5");
    popped.push(...names);
  }
  assertFair(t, "SPOP 5", popped);
}

testInModes(
  "random members are equally likely",
  async (t, { port }) => {
    Math.random = seeded();
    await checkMembers(t, await connectLines(t, port));
  },
  longTest,
);

async function checkKeys(t: ExecutionContext, send: SendLine): Promise<void> {
  // Strings and collections are counted in different rows, and the keys of the other database lie between those.
  await Promise.all([send("SET other 1"), send("SADD others 1"), send("SELECT 1")]);
  await Promise.all(NAMES.map((name, at) => send(`${at % 3 === 0 ? "SADD" : "SET"} ${name} 1`)));
  assertFair(t, "RANDOMKEY", await namesIn(send, "RANDOMKEY", 400));
  await send("SELECT 0");
  t.deepEqual([...new Set(await namesIn(send, "RANDOMKEY", 30))].sort(), ["other", "others"]);
}

testInModes("random keys are equally likely", async (t, { port }) => {
  Math.random = seeded();
  await checkKeys(t, await connectLines(t, port));
});

longTest("random members and keys are equally likely on a disk", async (t) => {
  Math.random = seeded();
  for (const check of [checkMembers, checkKeys])
    await check(t, await connectLines(t, (await startTestNode(t, { folder: await temporaryFolder(t) })).port));
});

test("RANDOMKEY sees a transaction's own changes, and no expired key", async (t) => {
  Math.random = seeded();
  const nodes = await CommandNodes.create(1);
  for (const line of ["SET kept 1", "SET deleted 1", ...times(3, (n) => `SET expired${n} 1 PX 1`)]) await nodes.run(0, line);
  const replies = (await nodes.runTogether(0, ["DEL deleted", "SET created 1", ...times(40, () => "RANDOMKEY")])) as string[];
  t.deepEqual([...new Set(replies.slice(2))].sort(), ["created", "kept"]);
  await Promise.all(times(200, (n) => nodes.run(0, `SET expired${n} 1 PX 1`)));
  await nodes.run(0, "DEL created");
  t.deepEqual(
    await Promise.all(times(5, () => nodes.run(0, "RANDOMKEY"))),
    times(5, () => "kept"),
  );
});

function drawsOf(view: Pick<CollectionView, "random">): string[] {
  const random = seeded();
  return times(600, () => String(view.random(1, false, random)[0]!.name));
}

test("expired fields and uncommitted changes give their neighbours no better chance", async (t) => {
  const nodes = await CommandNodes.create(1);
  const expired = times(100, (n) => `bea${n}`);
  await nodes.run(0, `HSET k ${[...NAMES, ...expired].map((name) => `${name} 1`).join(" ")}`);
  await nodes.run(0, `HPEXPIRE k 1 FIELDS 100 ${expired.join(" ")}`);
  nodes.clock.advance(1_000);
  const { collection } = nodes.nodes[0]!.kv.get("k")!;
  assertFair(t, "stored", drawsOf(collection!));

  const [removed, added] = [NAMES.slice(50, 150), expired.slice(0, 10)];
  const changes = [
    ...removed.map((name) => ({ kind: "remove", name: Buffer.from(name) }) as const),
    ...[...added, "zoe"].map((name) => ({ kind: "set", name: Buffer.from(name) }) as const),
  ];
  const { result } = atOnce(planChanges(sourceIn(collection!), { changes }, { nowMs: 0, suffix: () => "" }));
  assertFair(t, "changed", drawsOf(new CollectionView(result)), [...NAMES.filter((name) => !removed.includes(name)), ...added]);
});

test("the members of a whole value and of later entries are equally likely", async (t) => {
  const nodes = await CommandNodes.create(1, "whole");
  const removed = times(30, (n) => `bea${n}`);
  await nodes.run(0, `SADD k ${[...NAMES.slice(100), ...removed].join(" ")}`);
  nodes.setStoring(0, "members");
  await nodes.run(0, `SADD k ${NAMES.slice(0, 150).join(" ")}`);
  await nodes.run(0, `SREM k ${removed.join(" ")}`);
  const { collection } = nodes.nodes[0]!.kv.get("k")!;
  t.is(sourceIn(collection!).constructor.name, "JoinedSource");
  assertFair(t, "joined", drawsOf(collection!));
});
