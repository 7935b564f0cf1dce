/**
 * Counts the bytes between two real nodes with a proxy, and compares them with the repair receipts. Only figures that are the same in every
 * run are asserted. The number of pings and whether the first sketch decodes depend on chance: test/cluster/repair/gate/sketches.test.ts checks
 * the sketch sizes with seeded dots, and `npm run bench -- wire` measures the totals.
 */
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import { PINGS } from "../support/wire-tap.ts";
import { healTogether } from "../support/wire-many.ts";
import { Wire, type Counted } from "../support/wire.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { compared, including } from "../support/explained.ts";

/** Enough for several pages. */
const KEYS = 10_000;

/** For repairs that fit in one page anyway. */
const FEW_KEYS = 5_000;

/** The cost of each incarnation that either node knows. A node has one for each start after which it wrote. */
const INCARNATION_BYTES = 16;

/** The pong of the node with the longer name. Of these, the level and each capability take three, and the hash of the merge rules 29. */
const PONG_BYTES = 220;

test.serial(
  "an ordinary outage: a delta of 200 bytes and 16 for each incarnation, whatever changed; 10 keys take 2 kB with HTTP",
  async (t) => {
    // Each start reads the whole store, so fill it only for the last outage.
    const wire = await Wire.create(t, KEYS / 4, { Node: InProcessNode });
    const few = await wire.outage(() => wire.write(100, 10));
    t.like(few.receipt, { kind: "delta", result: "joined", differences: 20, entriesIn: 10, requests: 1 });
    t.true(few.repair.headerBytes + few.repair.protocolBytes + few.repair.entryBytes <= 2048, JSON.stringify(few.repair));
    const { incarnations } = await wire.stays.client.status();
    const most = 200 + INCARNATION_BYTES * incarnations;
    t.true(few.repair.protocolBytes <= most, `${few.repair.protocolBytes} bytes`);

    const more = await wire.outage(async () => {
      await wire.write(1_000, 600);
      await wire.remove(40, (i) => 2_000 + i);
    });
    t.like(more.receipt, { kind: "delta", result: "joined", requests: 1 });
    t.true(more.repair.protocolBytes <= most + INCARNATION_BYTES, `${more.repair.protocolBytes} bytes`);
    checkReceipt(more, t.is.bind(t));

    const everything = await wire.outage(() => wire.write(0, KEYS));
    t.like(everything.receipt, { kind: "delta", result: "joined", entriesIn: KEYS, requests: 2 });
    t.true(everything.repair.protocolBytes <= 2 * (most + 2 * INCARNATION_BYTES), `${everything.repair.protocolBytes} bytes in two pages`);
    checkReceipt(everything, t.is.bind(t));

    await wire.inSync();
    while (wire.toStays.messages.length < 2 || wire.toReturns.messages.length < 2) await sleep(100);
    for (const crossing of [...wire.toStays.messages, ...wire.toReturns.messages]) {
      t.true(...including(PINGS as readonly string[], crossing.kind));
      t.true(crossing.protocolBytes <= PONG_BYTES, `${crossing.protocolBytes} bytes`);
    }
  },
);

test.serial("the receipt of a compressed repair counts the bytes that crossed, in one page and in several", async (t) => {
  const wire = await Wire.create(t, 100, { Node: InProcessNode });
  wire.toStays.proxy.begin({ kind: "delay", delayMs: 120 });
  for (const keys of [10, 600, KEYS]) {
    const counted = await wire.outage(() => wire.write(0, keys));
    t.like(counted.receipt, { kind: "delta", result: "joined", entriesIn: keys });
    t.true(...compared(counted.repair.entryBytes, "<", 50 * keys));
    checkReceipt(counted, t.is.bind(t));
  }
});

/** Checks that the receipt matches the measured traffic. */
function checkReceipt({ receipt, repair }: Counted, is: (actual: unknown, expected: unknown, message: string) => void): void {
  is(receipt.bytesIn + receipt.bytesOut, repair.protocolBytes + repair.entryBytes, "bytes");
  is(receipt.entryBytesIn, repair.entryBytes, "bytes of entries");
  is(receipt.requests, repair.exchanges, "requests");
}

test.serial("forgotten deletions are found by a sketch, and no entry is sent", async (t) => {
  const wire = await Wire.create(t, FEW_KEYS, { Node: InProcessNode });
  let from = 0;
  for (const deleted of [48, 1_000]) {
    const counted = await wire.outage(async () => {
      await wire.remove(deleted, (i) => from + 4 * i);
      await wire.forgetDeletions();
    });
    from += 4 * deleted;
    t.like(counted.receipt, { kind: "sketch", result: "joined", dropped: deleted, differences: deleted });
    t.is(counted.repair.entryBytes, 0);
    checkReceipt(counted, t.is.bind(t));
  }
});

test.serial("a node that lost its context receives only the entries that differ", async (t) => {
  const wire = await Wire.create(t, FEW_KEYS, { again: FEW_KEYS / 2, Node: InProcessNode });
  for (const differences of [48, 1_000]) {
    const counted = await wire.outage(async () => {
      await wire.loseContext();
      await wire.write(0, differences / 2, (i) => 9 * i);
    });
    t.like(counted.receipt, { kind: "delta", result: "joined", differences, entriesIn: differences / 2 });
  }
});

for (const [nodes, away] of [
  [3, 1],
  [4, 2],
] as const) {
  test.serial(`${away} of ${nodes} nodes return at the same time: every entry is sent to each of them once`, async (t) => {
    const { entries, needed } = await healTogether(t, { nodes, away, keys: 2_000, changed: 500, Node: InProcessNode });
    t.is(entries, needed);
  });
}
