/** What two nodes make of each other's commands. `‖` separates the commands of the first from the concurrent ones of the second. */
import test from "ava";
import { keyToBytes } from "../../../lib/core/data/layout.ts";
import { inconsistencies } from "../../support/stores.ts";
import { FORMS, Sites, type Form } from "./sites.ts";

const CASES: readonly (readonly [before: string, concurrent: string, read: string, result: unknown, only?: readonly Form[]])[] = [
  ["", "SET K 0 EX 600 NX; INCRBY K 30 ‖ SET K 0 EX 600 NX; INCRBY K 5", "GET K", "35"],
  ["", "SET K 0; INCRBY K 3; INCRBY K 4 ‖ SET K 0; INCRBY K 3; INCRBY K 4", "GET K", "7", ["MULTI", "Lua"]],
  ["", "INCR K; DEL K; INCR K ‖ SET K 1", "GET K", "2"],
  ["", "INCR K; DEL K; SET K 1 ‖ SET K 1", "GET K", "1"],
  ["INCR K", "INCR K; DEL K; INCR K ‖ SET K 1", "GET K", "2", ["alone"]],
  ["", "HINCRBY K f 1; HDEL K f; HINCRBY K f 1 ‖ HSET K f 1", "HGET K f", "2"],
  ["INCRBY K 100", "DEL K; SET K 0 ‖ INCR K", "GET K", "1"],
  ["INCRBY K 100", "DEL K; INCR K ‖ DEL K; INCR K", "GET K", "2"],
  ["INCRBY K 100", "SET K text ‖ INCR K", "GET K", "1"],
  ["INCRBY counter:K 100", "DEL counter:K; SET counter:K 0 ‖ INCR counter:K", "GET counter:K", "1"],
  ["HINCRBY K f 100", "DEL K ‖ HINCRBY K f 1", "HGET K f", "1"],
  ["HINCRBY K f 100; HSET K g 1", "HDEL K f ‖ HINCRBY K f 1", "HGET K f", "1"],
  ["HINCRBY K f 100", "RENAME K {K}taken ‖ HINCRBY K f 1", "HGET K f", "1"],
  ["ZINCRBY K 100 m; ZADD K 1 n", "ZREM K m ‖ ZINCRBY K 1 m", "ZSCORE K m", "1"],
  ["", 'SET fields:K {"n":100} NX; HINCRBY fields:K n 1 ‖ TIME', "HGET fields:K n", "101"],
  ["", "SET K 0.3000000000000000000000 NX; INCRBYFLOAT K 1 ‖ TIME", "GET K", "1.3"],
];

test("concurrent commands give the same results alone, in a transaction and in a script", async (t) => {
  const sites = await Sites.create(2, ["counter:=counter", "fields:=fields"]);
  const runs = CASES.flatMap(([before, concurrent, read, result, forms = FORMS], at) =>
    forms.map((form) => {
      const [first, second, ...others] = [...concurrent.split(" ‖ "), before, read].map((lines) => lines.replace(/\bK\b/g, form + at));
      return { form, sides: [first!, second!], before: others[0]!, read: others[1]!, result, title: `${form}: ${concurrent}` };
    }),
  );
  for (const { before } of runs) if (before !== "") await sites.run(0, before);
  await sites.meet();
  for (const { form, sides } of runs) for (const [at, lines] of sides.entries()) await sites.run(at, lines, form);
  // Once as soon as they have met, and once after the sweep.
  for (const ms of [0, 30_000]) {
    await sites.meet();
    await sites.together(ms);
    for (const { read, result, title } of runs) t.is(String(await sites.agreed(read)), result as string, title);
  }
  t.deepEqual(inconsistencies(sites.store(0)), []);
});

test("scripts that share a commit count as they would alone", async (t) => {
  const sites = await Sites.create(2);
  for (const at of [0, 1]) {
    const scripts = ["SET set 0", "INCRBY set 3", "GET blind", "SET blind 0; INCRBY blind 3"];
    await Promise.all(scripts.map((lines) => sites.run(at, lines, "Lua")));
  }
  await sites.meet();
  t.deepEqual([await sites.agreed("GET set"), await sites.agreed("GET blind")], ["6", "3"]);
});

test("zeros of members count nowhere, and their removal changes no tag", async (t) => {
  const sites = await Sites.create(2);
  const names = Array.from({ length: 300 }, (_, at) => `m${at}`);
  for (const name of names) await sites.run(0, `ZINCRBY z 1 ${name}; HINCRBY h ${name} 1; HINCRBY gone ${name} 1`);
  await sites.meet();
  await sites.run(0, `ZREM z ${names.slice(0, 100).join(" ")}; HDEL h ${names.slice(0, 100).join(" ")}; DEL gone`);
  const seen = async () => [
    await sites.run(0, "ZLEXCOUNT z - +; ZCARD z; ZRANGEBYLEX z - + LIMIT 199 5; HLEN h; EXISTS gone; DBSIZE; KEYS *"),
    sites.nodes[0]!.kv.get("h")!.tag,
  ];
  const beside = await seen();
  t.deepEqual(beside[0], [200, 200, ["m299"], 200, 0, 2, ["h", "z"]]);
  const left = names.slice(100).sort();
  for (const offset of [0, 5, 130]) {
    const [up, down] = await sites.run(0, `ZRANGEBYLEX z - + LIMIT ${offset} 1; ZREVRANGEBYLEX z (m3 - LIMIT ${offset} 1`);
    t.deepEqual([up, down], [[left[offset]], [left.at(-1 - offset)]]);
  }
  const [events, stored]: [unknown[], number] = [[], sites.store(0).keyCount];
  sites.nodes[0]!.kv.watch("", (event) => events.push(event));
  await sites.together(40_000);
  t.deepEqual([await seen(), events, stored - sites.store(0).keyCount], [beside, [], 500]);
});

test("a member leaves no zero while a node of the last release may be in the cluster", async (t) => {
  const sites = await Sites.create(2);
  sites.store(0).level = { isCurrent: false };
  await sites.run(0, "HINCRBY h f 1; DEL h; INCR n; DEL n");
  t.deepEqual([sites.store(0).keyCount, sites.store(0).read(keyToBytes("n")).length], [1, 1]);
});

test("a value that is set over a deleted counter keeps its zero, and writes no new one", async (t) => {
  const sites = await Sites.create(2);
  await sites.run(0, "INCR k; DEL k");
  const { counter } = sites.store(0);
  await sites.run(0, "SET k a; SET k b");
  t.deepEqual([sites.store(0).counter - counter, sites.store(0).read("k").length], [2, 2]);
});
