/** The fixture for damage tests: a small store with every kind of row, and a peer with the same data. */
import assert from "node:assert/strict";
import { MARK } from "../../lib/core/data/layout.ts";
import { START_MS } from "./deterministic.ts";
import { json, openTestStore, rowsOf, type TestStore } from "./stores.ts";
import { pullToEnd } from "./world.ts";

const NOW = START_MS;

/** A plain key, an expiring key, a deleted key, and a key with siblings. */
export async function createFilled(name = "a"): Promise<TestStore> {
  const side = await openTestStore(name);
  side.store.put("k", json("1"), NOW);
  side.store.put("l", json('{"x":2}', { expiresAtMs: NOW + 60_000 }), NOW);
  side.store.put("gone", json("3"), NOW);
  side.store.remove("gone", undefined, NOW);
  side.store.put("both", json("4", { observed: [] }), NOW);
  side.store.put("both", json("5", { observed: [] }), NOW);
  await side.persist();
  return side;
}

/** A peer with the same data. */
export async function peerOf({ store }: TestStore): Promise<TestStore> {
  const peer = await openTestStore("b");
  assert.equal(pullToEnd(peer.store, store), "joined");
  await peer.persist();
  return peer;
}

/** The keys marked for repair after damage. */
export function marked(side: TestStore): string[] {
  return [...rowsOf(side.store.reader, MARK)].map(([row]) => row.slice(MARK.length));
}
