/** Concurrent values that do not fit into one entry move to keys of their own. */
import test from "ava";
import * as fc from "fast-check";
import { conflicts } from "../../../cmd/commands/conflicts.ts";
import { doctor } from "../../../cmd/commands/doctor.ts";
import type { NodeKv } from "../../../lib/cluster/kv/kv.ts";
import { KEY_BYTES_MAX } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { keyFromBytes, keyToBytes } from "../../../lib/core/data/layout.ts";
import {
  checkNotReserved,
  inDatabase,
  membersPrefix,
  nameOfBytes,
  OVERFLOW_KEYS,
  splitDatabase,
} from "../../../lib/core/data/reserved-keys.ts";
import { partitionOf } from "../../../lib/core/partitions/slots.ts";
import { overflowOf } from "../../../lib/core/store/overflow.ts";
import { runCommand, runWithStreams } from "../../cmd/terminal.ts";
import { startTestNode } from "../../support/nodes.ts";
import { holds } from "../../support/property.ts";
import { inconsistencies, json, openTestStore } from "../../support/stores.ts";

const NOW = 1_000_000;

function large(fill: number, expiresAtMs = 0) {
  return { contentType: "text/plain", value: Buffer.alloc(7 * 1024 * 1024, fill), expiresAtMs };
}

test("the earlier value moves out with its deadline, and a peer gets it before the deletion", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, (await openTestStore("b")).store];
  b.put("k", large(1, NOW + 60_000), NOW);
  const later = a.put("k", large(2), NOW + 1).dot;
  a.merge(b.wireEntry("k", []), b.context, NOW + 2);
  const [moved, ...others] = a.unsent.map(({ key }) => key);
  t.regex(moved!, /^concord-overflow:\{\d+\}k:[\da-f]{16}-1$/);
  t.deepEqual(others, ["k"]);
  for (const { key, gone } of a.unsent) b.merge(a.wireEntry(key, gone), new Context(), NOW + 2);
  for (const store of [a, b]) {
    const [{ value, contentType, expiresAtMs }] = store.read(moved!) as [ReturnType<typeof store.read>[0]];
    t.deepEqual([value.length, value[0], contentType, expiresAtMs], [large(1).value.length, 1, "text/plain", NOW + 60_000]);
    t.deepEqual([store.read("k")[0]!.dot, store.count, inconsistencies(store)], [later, 2, []]);
  }
  t.deepEqual([b.unsent, a.context.equals(b.context)], [[], true]);
});

test("two nodes that move the same value end with one copy of it", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, (await openTestStore("b")).store];
  const [earlier, later] = [b.put("k", large(1), NOW).entry, a.put("k", large(2), NOW + 1).entry];
  a.merge(earlier, new Context(), NOW + 2);
  b.merge(later, new Context(), NOW + 2);
  const { key } = b.unsent[0]!;
  t.deepEqual(a.merge(b.wireEntry(key, []), new Context(), NOW + 3).moved, []);
  t.deepEqual([a.read(key).length, a.count], [1, 2]);
});

test("an overflow key is a valid key in the database and the partition of its origin", async (t) => {
  const { store } = await openTestStore("a");
  const { after } = store.put("k", json("1"), NOW);
  const bytes = fc.oneof(fc.uint8Array({ minLength: 1, maxLength: 250, size: "max" }), fc.stringMatching(/^[a{}é]{1,6}$/));
  const member = fc.option(fc.string({ maxLength: 300, size: "max" }));
  const property = fc.property(bytes, fc.nat(15), member, (name, database, id) => {
    const owner = keyToBytes(inDatabase(database, nameOfBytes(Buffer.from(name))));
    fc.pre(id === null || owner.length <= 600);
    const key = id === null ? owner : `${membersPrefix(owner)}h${id}`;
    const [to] = [...overflowOf(key, after, []).keys()] as [string];
    checkNotReserved(to);
    const split = splitDatabase(keyFromBytes(to));
    const isPlaced = split.database === database && partitionOf(to, 16_384) === partitionOf(key, 16_384);
    return isPlaced && split.key.startsWith(OVERFLOW_KEYS) && to.length <= KEY_BYTES_MAX;
  });
  await holds(t, property, { numRuns: 100 });
});

test("doctor and the list of conflicts name a moved value, and the key's deletion removes it", async (t) => {
  const node = await startTestNode(t);
  const [store] = (node.kv as NodeKv).stores.all();
  const other = (await openTestStore("b")).store;
  for (const key of ["report", "report:2"]) {
    await node.kv.write([{ key, value: Buffer.from("1") }]);
    store!.put(key, large(2), NOW + 1);
    store!.merge(other.put(key, large(1), NOW).entry, new Context(), NOW + 2);
  }
  await node.kv.write([{ key: "flush", value: Buffer.from("1") }]);
  const named = async () =>
    (await runWithStreams(conflicts, [`--node=${node.url}`])).stderr.match(/^\S+(?= had a further value)/gm)?.sort();
  t.deepEqual(await named(), ["report", "report:2"]);
  t.like(await node.kv.write([{ key: "report", value: undefined }]), { changed: [true] });
  t.deepEqual(await named(), ["report:2"]);
  t.regex((await runCommand(doctor, [`--node=${node.url}`])).stdout, /The key "report:2" had more concurrent values/);
});
