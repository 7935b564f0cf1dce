/** The storage contract for the in-memory storage, and its handling of views of large buffers. */
import test from "ava";
import { RowPack } from "../../lib/core/rows/row-pack.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { fill } from "../contract/full-disk.ts";
import { testStorage } from "../contract/storage.ts";
import { compared } from "../support/explained.ts";

testStorage({
  name: "memory",
  modelRuns: 300,

  async open() {
    const storage = createMemoryStorage();
    return {
      storage,
      async tamper(key, change) {
        storage.records.set(key, change(Buffer.from(storage.records.get(key) ?? "", "latin1")).toString("latin1"));
        return storage;
      },
    };
  },

  fillDisk: async () => ({ report: await fill(createMemoryStorage({ bytesMax: 4_000_000 })), code: "disk-full" }),
});

test("a key that a peer brings alone does not keep the memory of its batch", async (t) => {
  const storage = createMemoryStorage();
  // A small pack lies in the pool that all small buffers share, which is tolerated.
  const pack = new RowPack(8 * Buffer.poolSize);
  pack.add("k", Buffer.from("1"));
  await storage.write(pack);
  t.not(storage.get("k")!.buffer, pack.memory.bytes.buffer);
});

test("a value that is a small part of a page does not keep the page in memory", async (t) => {
  const storage = createMemoryStorage();
  const page = Buffer.alloc(256 * 1024, 7);
  await storage.write([
    { key: "small", value: page.subarray(100, 200) },
    { key: "large", value: page.subarray(1000) },
  ]);
  t.deepEqual(storage.get("small"), page.subarray(100, 200));
  t.true(...compared(storage.get("small")!.buffer.byteLength, "<=", 8_192));
  t.is(storage.get("large")!.buffer, page.buffer, "what is most of it is held as it was given");
});

test("small values do not keep Node's buffer pool in memory, with what else was allocated there", async (t) => {
  const storage = createMemoryStorage();
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`);
  for (const key of keys) {
    await storage.write([{ key, value: Buffer.from(key) }]);
    Buffer.allocUnsafe(4_000);
  }
  t.deepEqual(
    keys.map((key) => Buffer.from(storage.get(key)!).toString()),
    keys,
  );
  t.true(...compared(new Set(keys.map((key) => storage.get(key)!.buffer)).size, "<=", 20));
});
