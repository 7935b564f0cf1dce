/** The rows of the data file: they read as the store wrote them, and damage to a shared row stays local. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import * as fc from "fast-check";
import { encodeSiblings } from "../../../lib/core/data/codec.ts";
import { DEFAULT_DIGEST_KEY } from "../../../lib/core/data/digest.ts";
import type { Sibling } from "../../../lib/core/data/entry.ts";
import { entryAt, indexAt } from "../../../lib/core/data/layout.ts";
import { prefixOf } from "../../../lib/core/partitions/partition-rows.ts";
import type { Storage, StorageChange, StorageKey } from "../../../lib/core/ports.ts";
import { DamagedRecordError } from "../../../lib/core/rows/damaged.ts";
import { rowsIn, valueAt, type RowOrDamage } from "../../../lib/core/rows/walk.ts";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import { openStore } from "../../../lib/core/store/store-open.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { openDiskStorage } from "../../../lib/storage/disk.ts";
import { blockAt, isBlockKey } from "../../../lib/storage/row-format/index-block.ts";
import { TranslatedStorage } from "../../../lib/storage/row-format/translated-storage.ts";
import { NO_ORIGIN, ORIGIN_PREFIXES, Origins, ORIGINS_MAX } from "../../../lib/storage/row-format/origins.ts";
import { createMemoryStorage, type MemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { put, remove, text } from "../../contract/storage-engine.ts";
import { createRandom } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { damage, inconsistencies, json, stateOf, textsOf } from "../../support/stores.ts";
import { temporaryFolder } from "../../support/teardown.ts";

const END = "\xff\xff";
const [ONE, OTHER] = ["aaaaaaaa", "aaaaaaa\xff"];
const NOW_MS = 1_800_000_000_000;

function createFile(): MemoryStorage {
  const file = createMemoryStorage();
  return { ...file, count: (from, to) => ({ count: walk(file, from, to).length, next: undefined }) };
}

const walk = (storage: Storage, from = "", to = END, isBack = false): RowOrDamage[] => [...rowsIn(storage, from, to, isBack, () => 3)];
const keysIn = (storage: Storage): StorageKey[] => walk(storage).map(({ key }) => key);
const shown = (rows: readonly RowOrDamage[]) =>
  rows.map((row) => [row.key, row instanceof DamagedRecordError ? "damaged" : text(row.value)]);
const isOrigin = (key: StorageKey): boolean => ORIGIN_PREFIXES.some((prefix) => key.startsWith(prefix));

const SIBLING: Sibling = {
  dot: { incarnation: ONE, counter: 0x01020304 },
  stamp: { ms: 0x0a0b0c0d0e0f, tick: 5 },
  expiresAtMs: 0,
  writer: "n1",
  contentType: "text/plain",
  digest: "0123456789abcdef",
  value: Buffer.from("value"),
};

const counter = fc.constantFrom(1, 2, 14, 15, 16, 17, 31, 32, 255, 256, 2 ** 24, 2 ** 32 - 1);
const sibling: fc.Arbitrary<Sibling> = fc.record({
  dot: fc.record({ incarnation: fc.constantFrom(ONE, OTHER), counter }),
  stamp: fc.record({ ms: fc.constantFrom(0, NOW_MS, NOW_MS + 1, 2 ** 48 - 1), tick: fc.constantFrom(0, 127, 128, 65_535) }),
  expiresAtMs: fc.constantFrom(0, 0, 1, 128, NOW_MS),
  writer: fc.constantFrom("", "n1", "n2", "é", "n1 (ttl version 2)", "w".repeat(127), "w".repeat(128)),
  contentType: fc.constantFrom("", "text/plain", 'a/b; c="d"', "t".repeat(127), "t".repeat(255)),
  digest: fc.constantFrom("\0".repeat(16), "\xff".repeat(16)),
  value: fc.constantFrom(0, 1, 127, 128, 129, 3_000, 5_000).map((length) => Buffer.alloc(length, "value")),
});
const record = fc.array(sibling, { minLength: 1, maxLength: 2, size: "xsmall" }).map(encodeSiblings);
const value = fc.option(fc.oneof({ weight: 3, arbitrary: record }, fc.uint8Array({ maxLength: 6 })), {
  nil: undefined,
  freq: 4,
});

const store = fc.constantFrom("", "", prefixOf(0), prefixOf(255));
const indexKey = fc.tuple(fc.constantFrom(ONE, OTHER), counter).map((dot) => indexAt(...dot));
const otherKey = fc.constantFrom("\0", "c", "e", "ea", "eb", "ec", "h", "i", `i${ONE}`, "j", "m", "x", "\xffz");
const key = fc.tuple(store, fc.oneof(indexKey, otherKey)).map((parts) => parts.join(""));
const bound = fc.oneof(
  key,
  key.map((name) => `${name}\0`),
  key.map((name) => `${name}\xff`),
  fc.constantFrom("", "P", prefixOf(0), END),
);
const batch = fc.array(fc.record({ key, value }), { maxLength: 25, size: "max" });

test("a file reads like a plain storage, also after it is opened again", async (t) => {
  const ranges = fc.array(fc.tuple(bound, bound, fc.nat(20)), { minLength: 6 });
  const property = fc.asyncProperty(fc.array(batch, { minLength: 1, maxLength: 4 }), ranges, async (batches, asked) => {
    const [file, model] = [createFile(), createMemoryStorage()];
    const whole = [{ key: "ewhole", value: encodeSiblings([SIBLING]) }];
    for (const storage of [file, model]) await storage.write(whole);
    const written = new TranslatedStorage(file);
    await Promise.all(batches.flatMap((rows) => [written.write(rows), model.write(rows)]));
    for (const translated of [written, new TranslatedStorage(file)]) {
      for (const { key: name } of [...whole, ...batches.flat()]) assert.equal(text(translated.get(name)), text(model.get(name)));
      for (const [from, to, limit] of [...asked, ["", END, 1_000] as const]) {
        for (const method of ["range", "rangeBack"] as const) {
          const [page, expected] = [translated[method](from, to, limit), model[method]!(from, to, limit)];
          assert.deepEqual([shown(page.rows), page.more], [shown(expected.rows), expected.more]);
        }
        assert.equal(translated.count(from, to, 1_000).count, walk(model, from, to).length);
      }
    }
  });
  await holds(t, property, { numRuns: 80 });
});

test("bytes that are almost a record come back unchanged", async (t) => {
  const whole = encodeSiblings([{ ...SIBLING, value: Buffer.alloc(130) }]);
  const values = Array.from(whole.keys()).flatMap((at) => [
    whole.subarray(0, at),
    ...[0, 1, 0x80, 0xff].map((byte) => Buffer.from(whole).fill(byte, at, at + 1)),
  ]);
  const rows = values.map((bytes, i) => ({ key: `e${1_000 + i}`, value: bytes }));
  const translated = new TranslatedStorage(createFile());
  await translated.write(rows);
  t.deepEqual(shown(walk(translated)), shown(rows));
});

test("the stored bytes are those of format 5", async (t) => {
  const file = createFile();
  const rows = [{ key: "ek", value: encodeSiblings([SIBLING]) }, put(indexAt(ONE, 17), "k"), put(indexAt(ONE, 31), "last")];
  await new TranslatedStorage(file).write(rows);
  const origin = `\x01${ONE}\x01\x0b\x0a\0\x02n1\x0atext/plain`;
  t.deepEqual(shown(walk(file)), [
    ["\0origin\x6e\xa9\x79\xfd", origin],
    ["ek", "\0\xfd\x79\xa9\x6e\x04\x03\x02\x0f\x0e\x0d\x0c\x050123456789abcdefvalue"],
    [`i${ONE}\0\0\0\x10\0#`, "\x02\x80\0\0\x01k\x04last"],
    ["\xfforigin\x6e\xa9\x79\xfd", origin],
  ]);
});

test("removing all rows leaves no block", async (t) => {
  const file = createFile();
  const translated = new TranslatedStorage(file);
  const keys = Array.from({ length: 100 }, (_, i) => indexAt(ONE, i + 1));
  await translated.write(keys.map((name) => put(name, "k")));
  t.is(keysIn(file).length, 7);
  await translated.write(keys.map(remove));
  t.deepEqual(keysIn(file), []);
});

test("the slots of a damaged block stay damaged until each is written", async (t) => {
  const file = createFile();
  const translated = new TranslatedStorage(file);
  const at = (number: number): StorageKey => indexAt(ONE, number);
  await translated.write([15, 16, 17, 18, 32].map((number) => put(at(number), "old")));
  damage(file, blockAt(at(16)));
  await translated.write([put(at(17), "new"), remove(at(18))]);
  const damaged = Array.from({ length: 13 }, (_, i) => [at(19 + i), "damaged"]);
  const expected = [[at(15), "old"], [at(16), "damaged"], [at(17), "new"], ...damaged, [at(32), "old"]];
  t.deepEqual([shown(walk(translated)), shown(walk(translated, "", END, true))], [expected, expected.toReversed()]);
  t.is(valueAt(translated, at(16)), "damaged");
});

test("an origin is not interned if the table is full, or if another has its hash", (t) => {
  const origins = new Origins(createFile(), false);
  const intern = (name: string): number => origins.intern(Buffer.from(name), name.length);
  // These words have the same FNV-1a hash.
  const id = intern("costarring");
  t.deepEqual([intern("liquid"), intern("costarring"), text(origins.get(id))], [NO_ORIGIN, id, "costarring"]);
  const ids = new Set(Array.from({ length: ORIGINS_MAX + 100 }, (_, i) => intern(`origin ${i}`)));
  t.deepEqual([ids.size, ids.has(NO_ORIGIN), intern("costarring")], [ORIGINS_MAX, true, id]);
});

interface Opened {
  readonly store: Store;
  readonly translated: TranslatedStorage;
  readonly rebuilt: string | undefined;
  readonly persist: () => Promise<void>;
}

async function openOn(file: Storage, seed: number): Promise<Opened> {
  const translated = new TranslatedStorage(file);
  const options = { name: "n1", digestKey: DEFAULT_DIGEST_KEY, random: createRandom(seed), recentDeletionsMax: 100 };
  const opened = await openStore(translated, options);
  const persist = async (): Promise<void> => {
    await translated.write(opened.store.takeChanges());
    opened.store.markDurable();
  };
  return { ...opened, translated, persist };
}

/** Two incarnations and two media types, with overwritten and deleted keys. Returns the last opening. */
async function fill(file: Storage): Promise<Opened> {
  let opened: Opened | undefined;
  for (const start of [1, 2]) {
    opened = await openOn(file, start);
    for (let i = 0; i < 60; i += start) opened.store.put(`k${i}`, json(`${i}${start}`, { contentType: i % 3 ? "" : "text/plain" }), NOW_MS);
    for (let i = start; i < 60; i += 11) opened.store.remove(`k${i}`, undefined, NOW_MS);
    await opened.persist();
  }
  return opened!;
}

const fault = fc.constantFrom("none", "none", "damaged", "lost");

async function inflict(file: MemoryStorage, name: StorageKey, what: string): Promise<void> {
  if (what === "damaged") damage(file, name);
  if (what === "lost") await file.write([remove(name)]);
}

for (const when of ["stopped", "running"] as const) {
  test(`blocks and single copies of origins that break while the store is ${when} are rebuilt, and no key is affected`, async (t) => {
    const property = fc.asyncProperty(
      fc.iterator(fault, { minLength: Infinity }),
      fc.iterator(fc.nat(1), { minLength: Infinity }),
      async (faults, copies) => {
        const file = createFile();
        let opened = await fill(file);
        const [state, rows] = [stateOf(opened.store), shown(walk(file))];
        for (const name of keysIn(file)) {
          if (isBlockKey(name)) await inflict(file, name, faults.next().value as string);
          if (name.startsWith(ORIGIN_PREFIXES[0]))
            await inflict(file, ORIGIN_PREFIXES[copies.next().value as number]! + name.slice(-4), faults.next().value as string);
        }
        if (when === "stopped") opened = await openOn(file, 3);
        assert.deepEqual([stateOf(opened.store), opened.rebuilt], [state, undefined]);
        const finding = new Scrub(opened.store).runToEnd();
        assert.notEqual(finding.kind, "broken");
        if (finding.kind === "damaged") opened.store.applyFix(finding.fix);
        await opened.persist();
        // Each batch checks one origin.
        for (let batches = 0; batches < 5; batches++) await opened.translated.write([remove("unused")]);
        assert.deepEqual([shown(walk(file)), inconsistencies(opened.store)], [rows, []]);
      },
    );
    await holds(t, property, { numRuns: 40 });
  });
}

test("if both copies of an origin break, its keys wait for a peer and are not deleted, whatever happens to the blocks", async (t) => {
  const property = fc.asyncProperty(fc.nat(3), fc.constantFrom("damaged", "lost"), fc.boolean(), async (which, what, withBlocks) => {
    const [file, peer] = [createFile(), (await fill(createFile())).store];
    await fill(file);
    const id = keysIn(file).filter(isOrigin)[which]!.slice(-4);
    for (const prefix of ORIGIN_PREFIXES) await inflict(file, prefix + id, what);
    if (withBlocks) for (const name of keysIn(file).filter(isBlockKey)) damage(file, name);
    const { store: damaged, persist } = await openOn(file, 3);
    const keys = Array.from({ length: 60 }, (_, i) => `k${i}`);
    const waiting = keys.filter((name) => damaged.quarantine.isQuarantined(name));
    assert.ok(waiting.length > 0 && waiting.length < 25, `${waiting.length} keys wait`);
    for (const name of keys) {
      if (waiting.includes(name)) assert.ok(!damaged.context.has(peer.read(name)[0]!.dot), "a dot in the context would count as deleted");
      else assert.deepEqual(textsOf(damaged, name), textsOf(peer, name));
    }
    for (const name of waiting) damaged.merge(peer.wireEntry(name, []), peer.context, NOW_MS);
    await persist();
    assert.deepEqual(stateOf((await openOn(file, 4)).store).entries, stateOf(peer).entries);
  });
  await holds(t, property, { numRuns: 20 });
});

test("a row whose key is damaged into an index key does not block a range", async (t) => {
  const file = createFile();
  await new TranslatedStorage(file).write([put(indexAt(ONE, 20), "k")]);
  await file.write([put(indexAt(ONE, 1), "stray")]);
  damage(file, indexAt(ONE, 1));
  const translated = new TranslatedStorage(file);
  t.deepEqual(shown(translated.range("", END, 10).rows), [[indexAt(ONE, 20), "k"]]);
});

test("a compacted file holds a key of 16 + 80 bytes in under 180 bytes, and both copies of its origin", async (t) => {
  // Enough that the ten or so pages which every file has do not count, even at 16 KiB each.
  const KEYS = 20_000;
  const folder = await temporaryFolder(t);
  const storage = await openDiskStorage({ folder });
  t.teardown(() => storage.close());
  const shared = { ...SIBLING, writer: "localhost:8001", contentType: "application/octet-stream", value: Buffer.alloc(80) };
  const rows = Array.from({ length: KEYS }, (_, i): StorageChange[] => {
    const name = `key:${String((i * 7_919) % KEYS).padStart(12, "0")}`;
    const entry = encodeSiblings([{ ...shared, dot: { incarnation: ONE, counter: i + 1 } }]);
    return [{ key: entryAt(name), value: entry }, put(indexAt(ONE, i + 1), name)];
  });
  await storage.write(rows.flat());
  const { bytesAfter } = await storage.compact(new AbortController().signal);
  t.true(bytesAfter / KEYS < 180, `${bytesAfter / KEYS} bytes`);
  const bytes = readFileSync(join(folder, "data.mdb"));
  for (const prefix of ORIGIN_PREFIXES) t.true(bytes.includes(prefix, 0, "latin1"));
});
