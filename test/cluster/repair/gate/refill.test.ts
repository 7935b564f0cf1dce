/** What it costs to refill a voter: pages built, requests and waits, in simulated time. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../../lib/cluster/config.ts";
import type { Message } from "../../../../lib/core/wire/message.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { flushMicrotasks } from "../../../support/driven-nodes.ts";
import { ScenarioCluster } from "../../primary/scenario-cluster.ts";

const NAMES = ["a", "b", "c"];
const PAGES = 4;
const VALUE_BYTES = 50_000;
const KEYS = Math.floor((PAGES * REPLICA_DEFAULTS.answerBytesMax) / VALUE_BYTES);

/** A message and a sync take 1 ms each, so only a timer causes a longer pause. */
const WAIT_MS = 100;

interface Cost {
  pagesBuilt: number;
  requests: number;
  waits: number;
}

/** Empties the follower c. */
async function refill(): Promise<Cost> {
  const cost = { pagesBuilt: 0, requests: 0, waits: 0 };
  let lastRequestMs: number | undefined;
  const onMessage = (message: Message): void => {
    if (message.kind !== "repair-request") return;
    cost.requests++;
    if (cluster.events.nowMs - (lastRequestMs ?? Infinity) > WAIT_MS) cost.waits++;
    lastRequestMs = cluster.events.nowMs;
  };
  const cluster: ScenarioCluster = new ScenarioCluster({
    onMessage: (_from, _to, message) => onMessage(message),
    onEvent: (_, { kind }) => void (cost.pagesBuilt += Number(kind === "repair-answered")),
  });
  const runUntil = async (isDone: () => boolean): Promise<void> => {
    const endMs = cluster.events.nowMs + 120_000;
    for (await flushMicrotasks(); !isDone(); await flushMicrotasks()) if (!cluster.events.next(endMs)) throw new Error("no progress");
  };
  const [a, b, c] = NAMES.map((name) => Object.assign(cluster.machine(name), { voters: NAMES }));
  const isFull = ({ process }: typeof a & object): boolean => process!.node.replica.store.count === KEYS;
  for (const machine of [a, b, c]) await cluster.start(machine!);
  await runUntil(() => a!.process!.node.primary!.route === "here");
  for (let n = 0; n < KEYS; n++) void a!.process!.kv.write([{ key: `k${n}`, value: Buffer.from(`"${"x".repeat(VALUE_BYTES)}"`) }]);
  // By then the repairs that follow an election have ended.
  await runUntil(() => isFull(b!) && isFull(c!) && cluster.events.nowMs > 5_000);

  Object.assign(cost, { pagesBuilt: 0, requests: 0, waits: 0 });
  lastRequestMs = undefined;
  await cluster.start(Object.assign(c!, { storage: createMemoryStorage(), record: undefined, hasRun: false }));
  await runUntil(() => isFull(c!));
  return cost;
}

test("an emptied voter gets each page for one request, built once and without a wait", async (t) => {
  t.deepEqual(await refill(), { pagesBuilt: PAGES, requests: PAGES, waits: 0 });
});
