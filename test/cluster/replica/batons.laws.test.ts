/** Random stories of stops, crashes, copied folders, and pings and pongs that are lost, repeated, late or misdelivered. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { KeptBatons, OwnBaton } from "../../../lib/cluster/replica/batons.ts";
import { formatDot, newIncarnation } from "../../../lib/core/data/dot.ts";
import type { Baton } from "../../../lib/core/wire/baton.ts";
import type { Ping } from "../../../lib/core/wire/message.ts";
import { createMemoryStorage, type MemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { at, createRandom, START_MS } from "../../support/deterministic.ts";
import { holds, perRuns } from "../../support/property.ts";
import { copyOf, json, openTestStore, type TestStore } from "../../support/stores.ts";

const NO_SUMMARY = { root: "", dotRoot: "", count: 0, context: "" };

function pingOf(instance: string, baton: Baton | undefined, id = "the shop"): Ping {
  return { kind: "ping", exchange: 0, name: "", address: "", instance, summary: NO_SUMMARY, extras: { id, baton } };
}

interface Run extends TestStore {
  readonly instance: string;
  readonly baton: OwnBaton;
}

const ACTIONS = [
  "write",
  "write",
  "restart",
  "restart",
  "restart",
  "crash",
  "twin",
  "roll back",
  "replay",
  "replay",
  "new keeper",
] as const;
const anyStory = fc.array(fc.record({ action: fc.constantFrom(...ACTIONS), pick: fc.nat(1_000), isLost: fc.boolean() }), {
  minLength: 20,
  maxLength: 40,
});

test("no dot is issued twice, and a writer is continued only with all its dots", async (t) => {
  let continued = 0;
  const law = fc.asyncProperty(anyStory, async (story) => {
    const random = createRandom(1);
    const newKeeper = (instance = newIncarnation(random)) => ({ instance, kept: new KeptBatons(instance) });
    let keeper = newKeeper();
    const [issued, copies, sent]: [Set<string>, MemoryStorage[], Ping[]] = [new Set(), [createMemoryStorage()], []];
    const start = async (storage: MemoryStorage): Promise<Run> => {
      const [opened, instance] = [await openTestStore("shop", { storage, random }), newIncarnation(random)];
      return { ...opened, instance, baton: new OwnBaton(opened.store, instance, at(0)) };
    };
    const runs = [await start(createMemoryStorage())];
    const deliver = (message: Ping): void => {
      sent.push(message);
      if (message.kind === "pong") return runs.forEach((run) => run.baton.onPong(message));
      const baton = keeper.kept.onPing(message);
      if (baton !== undefined) deliver({ ...pingOf(keeper.instance, baton), kind: "pong" });
    };
    const write = async (run: Run): Promise<void> => {
      const { dot } = run.store.put("k", json("1"), START_MS);
      await run.persist();
      assert.ok(!issued.has(formatDot(dot)), `${formatDot(dot)} is issued twice`);
      assert.equal(run.store.context.contiguous(dot.incarnation), dot.counter);
      issued.add(formatDot(dot));
    };
    for (const { action, pick, isLost } of story) {
      const index = action === "twin" ? runs.length : pick % runs.length;
      const run = runs[pick % runs.length]!;
      if (action === "write") await write(run);
      if (action === "new keeper") keeper = newKeeper();
      const withBatons = sent.filter(({ extras }) => extras?.baton !== undefined);
      if (action === "replay" && withBatons.length > 0) deliver(withBatons.at(-1 - (pick % Math.min(4, withBatons.length)))!);
      if (action === "write" || action === "new keeper" || action === "replay") continue;
      if (action === "restart") {
        deliver(pingOf(run.instance, run.baton.giveUp(keeper)));
        copies.push(await copyOf(run.storage));
      }
      const copy = copies.at(-1 - (pick % Math.min(2, copies.length)))!;
      const next = await start(action === "restart" || action === "crash" ? run.storage : await copyOf(copy));
      runs[index] = next;
      if (!isLost || action === "restart") deliver(pingOf(next.instance, undefined));
      if (next.store.incarnation === undefined) continue;
      continued++;
      if (!isLost) await write(next);
    }
  });
  await holds(t, law, { numRuns: 120 });
  t.true(continued > perRuns(120));
});

test("a full keeper refuses new writers, serves the known ones, and forgets no pass", (t) => {
  const kept = new KeptBatons("a keeper", 2);
  const leaveAndFetch = (writer: string, pass: number): number | undefined => {
    kept.onPing(pingOf("old run", { last: { incarnation: writer, counter: 1 }, state: "", to: "a keeper", pass }));
    return [1, 2, 3].map(() => kept.onPing(pingOf("new run", undefined)))[0]?.pass;
  };
  const passes = [leaveAndFetch("a", 1), leaveAndFetch("b", 1), leaveAndFetch("c", 1), leaveAndFetch("a", 1), leaveAndFetch("a", 2)];
  t.deepEqual(passes, [1, 1, undefined, undefined, 2]);
});

test("under a guessed time, the sweep takes only this run's deadlines for its own", async (t) => {
  const first = await openTestStore("shop");
  const { dot: earlier } = first.store.put("a", json("1"), START_MS);
  await first.persist();
  const { store } = await first.reopen();
  store.floor.set(START_MS, at(0));
  store.continueWriter(earlier);
  const { dot: later } = store.put("b", json("1"), START_MS);
  t.deepEqual([later.incarnation, store.floor.isOwn(earlier), store.floor.isOwn(later)], [earlier.incarnation, false, true]);
});
