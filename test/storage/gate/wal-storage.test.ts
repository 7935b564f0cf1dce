/**
 * The WAL on a simulated disk: the storage contract, and crashes at every step.
 *
 * A crash keeps any subset of the sectors of a WAL write, and all or nothing of an LMDB batch. After recovery, every acknowledged batch
 * must be present, followed by at most a prefix of the other batches, each complete.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import * as fc from "fast-check";
import { indexAt } from "../../../lib/core/data/layout.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import type { Storage, StorageChange } from "../../../lib/core/ports.ts";
import { RowPack } from "../../../lib/core/rows/row-pack.ts";
import { Prng } from "../../../lib/sim/prng.ts";
import { WalSegment, type WalLimits } from "../../../lib/storage/wal/wal-segment.ts";
import { openWalStorage, type WalMedium, type WalStorage } from "../../../lib/storage/wal/wal-storage.ts";
import { LargeValues } from "../../../lib/storage/wal/large-values.ts";
import { Memtable } from "../../../lib/storage/wal/memtable.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { ValueCache } from "../../../lib/storage/lmdb/value-cache.ts";
import { fill } from "../../contract/full-disk.ts";
import { bytes, put, rowsOf, type Row } from "../../contract/storage-engine.ts";
import { testStorage } from "../../contract/storage.ts";
import { holds } from "../../support/property.ts";
import { compared } from "../../support/explained.ts";

/** Small enough that every run switches segments many times. */
const LIMITS: WalLimits = { recordBytesMax: 6_000, segmentBytes: 16_384, rowsMax: 12 };
/** The same, with segments that grow. */
const BURSTS: WalLimits = {
  ...LIMITS,
  rowsMax: 24,
  burst: { withinMs: Infinity, forMs: 1e9, stretchesMax: 3, memoryBytesMax: 40_000 },
};
const SECTOR_BYTES = 512;
const ALL = ["", "\xff\xff\xff\xff\xff"] as const;

/** The simulated disk, which survives crashes. */
class SimulatedDisk {
  readonly tree = createMemoryStorage();
  journal: Buffer | undefined;
  /** The largest size of the WAL before truncation. */
  longest = 0;
  /** The probability that the WAL may grow. */
  lengthens = 1;
  /** The number of disk writes that complete before the crash. */
  stepsLeft = Infinity;
  /** What an opening stores if the last record is broken. */
  doubtRows: readonly StorageChange[] = [];
  /** Each LMDB write waits for this. */
  beforeTreeWrite = (): Promise<void> | void => undefined;
  /** Called at the crash. */
  onCrash = (): void => undefined;
  /** Counts openings, and serves as the salt. */
  #life = 0;
  readonly #prng: Prng;

  constructor(seed: number) {
    this.#prng = new Prng(`crash ${seed}`);
  }

  /** Crashes the previous opening, if it is still running. */
  open(limits: WalLimits = LIMITS): Promise<Storage> {
    this.#life += 1;
    return openWalStorage({
      below: this.#below(this.#life),
      medium: this.#medium(this.#life),
      salt: [this.#life, 1],
      damaged: (detail) => new ConcordError("damaged", `the journal ${detail}`),
      failed: (cause) => (cause instanceof ConcordError ? cause : new ConcordError("storage-failed", String(cause))),
      onBrokenRecord: async () => this.doubtRows,
      limits,
      hasSpace: () => this.#prng.chance(0.5),
      partRows: 3,
      rangeRows: 5,
    });
  }

  /** Whether this write completes. A write of a crashed opening has no effect and never resolves. */
  async #isWhole(life: number): Promise<boolean> {
    if (life !== this.#life) await NEVER;
    if (this.stepsLeft-- > 0) return true;
    this.#life += 1;
    setImmediate(() => this.onCrash());
    return false;
  }

  #below(life: number): Storage {
    const { tree } = this;
    return {
      get: (key) => tree.get(key),
      range: (from, to, limit) => tree.range(from, to, limit),
      rangeBack: (from, to, limit) => tree.rangeBack!(from, to, limit),
      write: async (batch) => {
        await this.beforeTreeWrite();
        // LMDB is slower than the WAL.
        for (let turn = this.#prng.below(6); turn > 0; turn--) await new Promise(setImmediate);
        const isWhole = await this.#isWhole(life);
        if (isWhole || this.#prng.chance(0.5)) await tree.write(batch);
        if (!isWhole) await NEVER;
      },
      close: async () => undefined,
    };
  }

  #medium(life: number): WalMedium {
    return {
      read: async () => this.journal && Buffer.from(this.journal),
      open: async () => void (this.journal ??= Buffer.alloc(0)),
      write: async (record, at) => {
        const isWhole = await this.#isWhole(life);
        const before = this.journal ?? Buffer.alloc(0);
        const after = Buffer.alloc(Math.max(before.length, at + record.length));
        before.copy(after);
        for (let from = 0; from < record.length; from += SECTOR_BYTES)
          if (isWhole || this.#prng.chance(0.7)) record.copy(after, at + from, from, Math.min(from + SECTOR_BYTES, record.length));
        this.journal = after;
        await (isWhole ? new Promise(setImmediate) : NEVER);
      },
      hasSpaceUpTo: () => this.lengthens === 1 || this.#prng.chance(0.9),
      lengthen: async () => this.#prng.chance(this.lengthens),
      shorten: async () => {
        if (life !== this.#life) await NEVER;
        this.longest = Math.max(this.longest, this.journal!.length);
        this.journal = this.journal!.subarray(0, 2 * LIMITS.segmentBytes);
      },
      close: async () => undefined,
    };
  }
}

const NEVER = new Promise<never>(() => undefined);

testStorage({
  name: "WAL",
  modelRuns: 200,

  async open() {
    const disk = new SimulatedDisk(1);
    let storage = await disk.open();
    const reopen = async (): Promise<Storage> => {
      await storage.close();
      return (storage = await disk.open());
    };
    return {
      storage,
      reopen,
      async tamper(key, change) {
        await storage.close();
        const { records } = disk.tree;
        records.set(key, change(Buffer.from(records.get(key) ?? "", "latin1")).toString("latin1"));
        return reopen();
      },
    };
  },

  async fillDisk() {
    const storage = await openWalStorage({
      below: createMemoryStorage({ bytesMax: 4_000_000 }),
      medium: { read: async () => undefined, open: async () => undefined, write: async () => undefined, close: async () => undefined },
      salt: [1, 1],
      damaged: (detail) => new ConcordError("damaged", detail),
      failed: (cause) => cause as ConcordError,
    });
    return { report: await fill(storage), code: "disk-full" };
  },
});

test("the value cache never returns a stale value", async (t) => {
  const key = fc.constantFrom("a", "b", "c", "d", "e", "f");
  const value = fc.option(fc.uint8Array({ maxLength: 90 }), { nil: undefined });
  const step = fc.tuple(fc.constantFrom("read", "change", "packed", "forget"), key, value);
  await holds(
    t,
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      const recent = new ValueCache(300);
      const tree = new Map<string, Uint8Array>();
      for (const [what, at, next] of steps) {
        if (what === "change" || what === "packed") {
          if (next === undefined) tree.delete(at);
          else tree.set(at, next);
          const batch = [{ key: at, value: next }];
          recent.change(what === "change" ? batch : RowPack.of(batch));
        } else if (what === "forget") recent.forget(at);
        const kept = recent.get(at);
        if (kept === undefined) recent.keep(at, tree.get(at));
        else assert.deepEqual(kept === null ? undefined : new Uint8Array(kept), tree.get(at));
        assert.notEqual(recent.get(at), undefined);
      }
    }),
  );
});

test("the last large values that were read are kept, until a write to their key", (t) => {
  const values = new LargeValues();
  const large = new Uint8Array(3 * 1024 * 1024);
  const kept = () => [..."abc"].filter((key) => values.get(key) === large).join("");
  for (const key of "abc") values.keep(key, large);
  t.is(kept(), "bc");
  values.change([{ key: "b", value: undefined }]);
  values.keep("a", large);
  t.is(kept(), "ac");
  values.change(RowPack.of([put("a", "new"), put("other", "new")]));
  t.is(kept(), "c");
  const smaller = large.subarray(0, 20_000);
  for (let key = 0; key < 2_100; key++) values.keep(String(key), smaller);
  values.change(RowPack.of([put("2000", "new")]));
  t.deepEqual([values.get("2000"), values.get("2001")], [undefined, smaller], "also when the table of keys has been rebuilt");
});

test("a large value that was read is replaced by a write through the WAL, and by one that bypasses it", async (t) => {
  const storage = await new SimulatedDisk(1).open({ ...LIMITS, recordBytesMax: 30_000, segmentBytes: 65_536 });
  for (const length of [20_000, 20_001, 70_000, 20_002, 5, 70_001]) {
    await storage.write([{ key: "k", value: new Uint8Array(length) }]);
    t.deepEqual([storage.get("k")?.length, storage.get("k")?.length], [length, length]);
  }
  await storage.write([{ key: "k", value: undefined }]);
  t.is(storage.get("k"), undefined);
  await storage.close();
});

test.serial("the value cache is dropped after an idle period, and kept after a busy one", async (t) => {
  const recent = new ValueCache(300, 20);
  recent.keep("a", undefined);
  for (let lookups = 0; lookups < 2_000; lookups++) recent.get("a");
  // Timers of equal length fire in the order of their start, however late they are.
  await sleep(20);
  t.is(recent.get("a"), null);
  await sleep(20);
  t.is(recent.get("a"), undefined);
});

/** The writes of one opening: batch sizes, and how many batches are submitted together. */
const burst = fc.array(
  fc.array(fc.oneof({ weight: 9, arbitrary: fc.nat(300) }, { weight: 1, arbitrary: fc.nat(9_000) }), { maxLength: 6 }),
  {
    minLength: 1,
    maxLength: 4,
  },
);
const life = fc.record({ crashAt: fc.integer({ min: 0, max: 40 }), bursts: fc.array(burst, { maxLength: 30 }) });

test("after any crash, all acknowledged batches and a prefix of the others are present", async (t) => {
  let longest = 0;
  await holds(
    t,
    fc.asyncProperty(fc.array(life, { minLength: 1, maxLength: 6 }), fc.nat(), async (lives, seed) => {
      const limits = seed % 2 === 0 ? LIMITS : BURSTS;
      const disk = new SimulatedDisk(seed);
      disk.lengthens = 0.8;
      const keys = new Prng(`keys ${seed}`);
      let number = 0;
      let present: Row[] = [];
      for (const { crashAt, bursts } of lives) {
        const crashed = new Promise<undefined>((resolve) => (disk.onCrash = () => resolve(undefined)));
        disk.stepsLeft = crashAt;
        const storage = await Promise.race([disk.open(limits), crashed]);
        /** The rows after each batch of this opening. */
        const states = [present];
        let acknowledged = 0;
        for (const sizes of storage === undefined ? [] : bursts) {
          const writes = sizes.map((rows) => {
            const batch = rows.map((size): StorageChange => {
              const key = keys.chance(0.6) ? `k${keys.below(20)}` : indexAt("aaaaaaaa", 10 + keys.below(12));
              return keys.chance(0.2) ? { key, value: undefined } : put(key, `${++number} `.padEnd(size, "v"));
            });
            states.push(applied(states.at(-1)!, batch));
            return storage!.write(batch).then(() => acknowledged++);
          });
          const seen = stateOf(storage!, states, acknowledged);
          assert.notEqual(seen, undefined, "reads show whole batches, in their order");
          if ((await Promise.race([Promise.all(writes), crashed])) === undefined) break;
        }
        disk.stepsLeft = Infinity;
        const after = await disk.open();
        const kept = stateOf(after, states, acknowledged);
        assert.notEqual(kept, undefined, `${acknowledged} of ${states.length - 1} batches were acknowledged; there is ${brief(after)}`);
        present = states[kept!]!;
      }
      longest = Math.max(longest, disk.longest);
    }),
    { numRuns: 400 },
  );
  t.true(longest > 2 * LIMITS.segmentBytes && longest <= 6 * LIMITS.segmentBytes, `the journal took ${longest} bytes`);
});

function applied(rows: readonly Row[], batch: readonly StorageChange[]): Row[] {
  const map = new Map(rows);
  for (const { key, value } of batch) {
    if (value === undefined) map.delete(key);
    else map.set(key, Buffer.from(value).toString("latin1"));
  }
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Finds the prefix of batches that gives these rows. It must include all acknowledged batches. */
function stateOf(storage: Storage, states: readonly (readonly Row[])[], acknowledged: number): number | undefined {
  const rows = JSON.stringify(rowsOf(storage, ...ALL));
  const found = states.findIndex((state, index) => index >= acknowledged && JSON.stringify(state) === rows);
  return found < 0 ? undefined : found;
}

const brief = (storage: Storage): string =>
  rowsOf(storage, ...ALL)
    .map(([key, value]) => `${key}=${value.slice(0, 8).trim()}`)
    .join(" ");

test("a gap in the records is damage, but a torn last record is not", async (t) => {
  const disk = new SimulatedDisk(1);
  const limits = { ...LIMITS, rowsMax: 1_000 };
  const storage = await disk.open(limits);
  for (let i = 1; i <= 3; i++) await storage.write([put("k", String(i))]);
  const { journal } = disk;
  const without = (record: number): Buffer => {
    const copy = Buffer.from(journal!);
    copy[(record - 1) * 4_096 + 30]! ^= 1;
    return copy;
  };
  disk.journal = without(2);
  await t.throwsAsync(disk.open(), { code: "damaged", message: "the journal lacks record 2 and has record 3" });
  disk.journal = undefined;
  await t.throwsAsync(disk.open(), { code: "damaged", message: "the journal is missing" });
  disk.journal = without(3);
  t.deepEqual(rowsOf(await disk.open(), ...ALL), [["k", "2"]]);
});

test("after a flipped bit at any byte of the WAL, the opening has every write, or stores a doubt, or fails", async (t) => {
  const written = new SimulatedDisk(1);
  // The first opening leaves checkpointed records with another salt behind those of the second.
  const earlier = await written.open({ ...LIMITS, rowsMax: 1_000 });
  for (let i = 1; i <= 4; i++) await earlier.write([put("k", "0")]);
  const storage = await written.open({ ...LIMITS, rowsMax: 1_000 });
  for (let i = 1; i <= 3; i++) await storage.write([put("k", String(i))]);
  const tree = written.tree.range(...ALL, 100).rows;
  const outcomeOf = async (at: number, bit: number): Promise<string> => {
    const disk = Object.assign(new SimulatedDisk(1), { journal: Buffer.from(written.journal!), doubtRows: [put("doubt", "")] });
    await disk.tree.write(tree);
    disk.journal[at]! ^= 1 << bit;
    return disk.open().then((opened) => rowsOf(opened, ...ALL).join(" "), String);
  };
  const recordBytes = written.journal!.readUInt32LE(4);
  const inRecord = ["lacks record 5", "lacks record 6", "^doubt, k,2$"];
  for (let at = 0; at < written.journal!.length; at++) {
    const expected = at % 4_096 < recordBytes ? inRecord[at >> 12] : undefined;
    const bits = expected === undefined ? [at % 8] : [0, 1, 2, 3, 4, 5, 6, 7];
    for (const bit of bits) assert.match(await outcomeOf(at, bit), new RegExp(expected ?? "^k,3$"), `byte ${at}, bit ${bit}`);
  }
  t.true(...compared(written.journal!.length, ">", 3 * 4_096));
});

test("records that were checkpointed raise no doubt, and a doubt outlasts the next opening", async (t) => {
  const disk = Object.assign(new SimulatedDisk(1), { doubtRows: [put("doubt", "")] });
  for (let opening = 0; opening < 20; opening++) {
    const storage = await disk.open();
    t.is(storage.get("doubt"), undefined);
    for (let i = 0; i < opening; i++) await storage.write([put(`a${i}`, "1"), put(`b${i}`, "2".repeat(200 * i))]);
  }
  await (await disk.open()).write([put("k", "1")]);
  disk.journal![30]! ^= 1;
  await disk.open();
  t.not((await disk.open()).get("doubt"), undefined);
});

test("a corrupted WAL yields a prefix of the writes or is rejected", async (t) => {
  const damage = fc.record({ at: fc.nat(), bytes: fc.uint8Array({ minLength: 1, maxLength: 600 }) });
  let [refused, shorter] = [0, 0];
  await holds(
    t,
    fc.asyncProperty(
      fc.array(fc.nat(3_000), { minLength: 1, maxLength: 8 }),
      fc.array(damage, { minLength: 1, maxLength: 3 }),
      async (sizes, damages) => {
        const disk = new SimulatedDisk(1);
        const storage = await disk.open({ ...LIMITS, segmentBytes: 131_072, rowsMax: 1_000 });
        const states: Row[][] = [[]];
        for (const [i, size] of sizes.entries()) {
          const batch = [put(`k${i % 3}`, `${i}`.padEnd(size)), put("last", String(i))];
          await storage.write(batch);
          states.push(applied(states.at(-1)!, batch));
        }
        const journal = disk.journal!;
        for (const { at, bytes: others } of damages)
          journal.set(others.slice(0, journal.length - (at % journal.length)), at % journal.length);
        try {
          const kept = stateOf(await disk.open(), states, 0);
          assert.notEqual(kept, undefined);
          if (kept! < sizes.length) shorter++;
        } catch (error) {
          assert.equal((error as ConcordError).code, "damaged");
          refused++;
        }
      },
    ),
    { numRuns: 300 },
  );
  t.true(refused > 0 && shorter > 0, `${refused} refused, ${shorter} shorter`);
});

test("recovery survives one damaged checkpoint mark, but not two", async (t) => {
  const [first = "", second = ""] = ["\xffjournal 1", "\xffjournal 2"];
  const flip = (disk: SimulatedDisk, key: string): void => {
    const record = bytes(disk.tree.records.get(key)!);
    record[6]! ^= 1;
    disk.tree.records.set(key, record.toString("latin1"));
  };
  for (const key of [first, second]) {
    const disk = new SimulatedDisk(1);
    await (await disk.open()).write([put("k", "1")]);
    flip(disk, key);
    t.deepEqual(rowsOf(await disk.open(), ...ALL), [["k", "1"]]);
  }
  const disk = new SimulatedDisk(1);
  await (await disk.open()).write([put("k", "1")]);
  flip(disk, first);
  flip(disk, second);
  await t.throwsAsync(disk.open(), { code: "damaged", message: /is unreadable/ });
});

const manyRows = (count: number): StorageChange[] => Array.from({ length: count }, (_, i) => put(`k${i}`, "v"));

test("a segment grows when it fills quickly with many rows and few removals", (t) => {
  const mayGrow = (rows: readonly StorageChange[], afterMs: number): boolean => {
    const [half, table] = [new WalSegment({ ...BURSTS, burst: { ...BURSTS.burst!, withinMs: 100 } }), new Memtable()];
    half.place(100, 1_000);
    half.place(100, 1_050);
    table.apply(RowPack.of(rows));
    return half.mayBecomeBurst(table, 1_000 + afterMs);
  };
  const removals = manyRows(8).map(({ key }) => ({ key, value: undefined }));
  t.deepEqual(
    [mayGrow(manyRows(8), 100), mayGrow(manyRows(8), 101), mayGrow(manyRows(7), 100), mayGrow(removals, 100)],
    [true, false, false, false],
  );
});

test("a burst is checkpointed at its time limit, and a large batch does not wait for that", async (t) => {
  const disk = new SimulatedDisk(1);
  const storage = await disk.open({ ...BURSTS, burst: { ...BURSTS.burst!, forMs: 1 } });
  await storage.write(manyRows(30));
  while (disk.tree.get("k9") === undefined) await new Promise(setImmediate);
  await storage.close();
  const lasting = await disk.open(BURSTS);
  await lasting.write([...manyRows(30), put("small", "v")]);
  await lasting.write([put("large", "v".repeat(2 * LIMITS.recordBytesMax))]);
  t.deepEqual(rowsOf(disk.tree, "l", "t"), []);
  t.is((await disk.open()).get("large")?.length, 2 * LIMITS.recordBytesMax);
});

/** Ten rows that no other batch has. */
const newRows = (batch: number): StorageChange[] => Array.from({ length: 10 }, (_, i) => put(`k${batch} ${i}`, "v"));

test("writers that outrun the checkpoints wait for a few parts at a time, never for a whole checkpoint", async (t) => {
  const disk = new SimulatedDisk(1);
  const storage = await disk.open({ ...BURSTS, burst: { ...BURSTS.burst!, stretchesMax: 16, memoryBytesMax: 1e6 } });
  let parts = 0;
  disk.beforeTreeWrite = () => void parts++;
  const waited: number[] = [];
  for (let batch = 0; batch < 300; batch++) {
    const before = parts;
    await storage.write(newRows(batch));
    waited.push(parts - before);
  }
  // A segment holds 64 batches, and its checkpoint has over 128 parts.
  t.true(parts > 3 * 128 && Math.max(...waited) <= 12, `${parts} parts, at most ${Math.max(...waited)} for one write`);
  t.is((await disk.open()).range("k", "l", 5_000).rows.length, 3_000);
});

test("a burst outlasts its time limit while the previous checkpoint runs, so writes continue", async (t) => {
  const disk = new SimulatedDisk(1);
  const storage = await disk.open({ ...BURSTS, burst: { ...BURSTS.burst!, forMs: 1, stretchesMax: 16 } });
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const reached = new Promise<void>((resolve) => (disk.beforeTreeWrite = () => (resolve(), released)));
  await storage.write(manyRows(30));
  // The burst's timer does not keep the process alive.
  await Promise.all([reached, sleep(2)]);
  for (let batch = 0; batch < 10; batch++) {
    await storage.write(newRows(batch));
    // Timers fire in order, so the burst's has fired too.
    await sleep(2);
  }
  t.deepEqual(rowsOf(disk.tree, "k", "l"), []);
  release();
  while (disk.tree.get("k9 9") === undefined) await new Promise(setImmediate);
});

test("the WAL is truncated after a rest, and keeps the records that are not checkpointed", async (t) => {
  const disk = new SimulatedDisk(1);
  const storage = await disk.open({ ...BURSTS, burst: { ...BURSTS.burst!, restMs: 1 } });
  // The twelve records of a burst, and one in the next segment.
  for (let batch = 0; batch < 13; batch++) await storage.write(newRows(batch));
  while (disk.journal!.length > 2 * LIMITS.segmentBytes) await new Promise(setImmediate);
  t.true(...compared(disk.longest, ">", 4 * LIMITS.segmentBytes));
  t.is(disk.tree.get("k12 0"), undefined);
  t.is(rowsOf(await disk.open(), "k", "l").length, 130);
});

test("a large batch bypasses the WAL only if its keys are in order", async (t) => {
  for (const [step, isPacked] of [
    [1, true],
    [1, false],
    [7, true],
    [7, false],
  ] as const) {
    const disk = new SimulatedDisk(1);
    const storage = await disk.open({ ...LIMITS, rowsMax: 1_000 });
    const rows = Array.from({ length: 16 }, (_, i) => put(`e${10 + ((step * i) % 16)}`, "v".repeat(500)));
    await storage.write(isPacked ? RowPack.of(rows) : rows);
    t.is(rowsOf(disk.tree, "e", "f").length, step === 1 ? 16 : 0);
    t.is(rowsOf(await disk.open(), "e", "f").length, 16);
  }
});

test("closing checkpoints everything", async (t) => {
  const disk = new SimulatedDisk(1);
  const storage = await disk.open();
  await storage.write([put("a", "1"), put("b", "2")]);
  t.is(disk.tree.get("a"), undefined);
  await storage.close();
  t.deepEqual(rowsOf(disk.tree, "a", "c"), [
    ["a", "1"],
    ["b", "2"],
  ]);
});

test("a data file restored from a copy ignores WAL records of a later opening", async (t) => {
  const disk = new SimulatedDisk(1);
  const first = await disk.open();
  await first.write([put("a", "1")]);
  await first.close();
  const copy = disk.tree.range("", "\xff\xff", 100).rows;
  const second = await disk.open();
  await second.write([put("a", "2"), put("b", "2")]);
  const restored = new SimulatedDisk(2);
  await restored.tree.write(copy);
  restored.journal = disk.journal;
  t.deepEqual(rowsOf(await restored.open(), ...ALL), [["a", "1"]]);
});

for (const isBack of [false, true]) {
  const end = isBack ? "last" : "first";
  const keyAt = (n: number): string => `q${String(isBack ? 999 - n : n).padStart(3, "0")}`;
  const readEnd = (storage: Storage) => (isBack ? storage.rangeBack!("q", "r", 1) : storage.range("q", "r", 1)).rows[0]?.key;

  test(`a queue's ${end} row is found without passing all removed rows again, and a row put back is found`, async (t) => {
    const disk = new SimulatedDisk(1);
    const storage = (await disk.open({ recordBytesMax: 60_000, segmentBytes: 4_000_000, rowsMax: 10_000 })) as WalStorage;
    const write = (n: number, value?: Uint8Array) => storage.write([{ key: keyAt(n), value }]);
    await storage.write(Array.from({ length: 400 }, (_, n) => ({ key: keyAt(n), value: Buffer.from("job") })));
    await storage.flush();
    let rowsRead = 0;
    const method = isBack ? "rangeBack" : "range";
    const read = disk.tree[method]!.bind(disk.tree);
    disk.tree[method] = (from, to, limit) => {
      const page = read(from, to, limit);
      rowsRead += page.rows.length;
      return page;
    };
    for (let n = 0; n < 300; n++) {
      t.is(readEnd(storage), keyAt(n));
      await write(n);
    }
    t.true(rowsRead < 300 * 20, `${rowsRead} rows were read`);
    await write(100, Buffer.from("again"));
    t.is(readEnd(storage), keyAt(100));
    await storage.flush();
    t.is(readEnd(storage), keyAt(100), "after the checkpoint, only the data file has it");
    await storage.close();
  });
}
