/** Writes a used store straight into a data folder, which is much quicker than through a node that restarts a thousand times. */
import { memberOfJson } from "../../lib/core/collections/member-json.ts";
import { CollectionWriter } from "../../lib/core/collections/writer.ts";
import { Context } from "../../lib/core/data/context.ts";
import { memberKey } from "../../lib/core/collections/entries.ts";
import { contentHash, DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import { newIncarnation } from "../../lib/core/data/dot.ts";
import { META } from "../../lib/core/data/layout.ts";
import type { Store } from "../../lib/core/store/store.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { createRandom } from "./deterministic.ts";
import { json } from "./stores.ts";

export interface UsedStore {
  readonly keys: number;
  /** Default: `order:N`. */
  readonly keyAt?: (index: number) => string;
  /** Of the JSON text. */
  readonly valueBytes?: number;
  readonly incarnations?: number;
}

const BATCH_KEYS = 2_000;

/** Each key is followed by an overwrite of `next-id`, so no two live dots are neighbours. The store ends with `keys + 1` keys. */
export async function writeUsedStore(folder: string, used: UsedStore): Promise<void> {
  const { keys, keyAt = (index) => `order:${index}`, valueBytes = 10, incarnations = 1_000 } = used;
  const { storage, store } = await open(folder);
  const value = json(JSON.stringify("v".repeat(Math.max(0, valueBytes - 2))));
  const nowMs = Date.now();
  for (let index = 0; index < keys; index++) {
    if (index % Math.ceil(keys / incarnations) === 0) store.rotateIncarnation();
    store.put(keyAt(index), value, nowMs);
    store.put("next-id", json(String(index)), nowMs);
    if (index % BATCH_KEYS !== 0 && index < keys - 1) continue;
    await storage.write(store.takeChanges());
    store.markDurable();
  }
  await storage.close();
}

/** A store with one key, whose other writers have written nothing that is left. */
export async function writeStoreWithWriters(folder: string, writers: number): Promise<void> {
  const { storage, store } = await open(folder);
  store.put("order", json("1"), Date.now());
  store.joinContext(Context.of(Array.from({ length: writers - 1 }, (_, at) => ({ incarnation: String(at).padStart(8, "0"), counter: 1 }))));
  await storage.write(store.takeChanges());
  await storage.close();
}

/** A store in which each of these writers has incremented the counter `shared`, and added to the set `visitors`. */
export async function writeSharedKeys(folder: string, writers: number): Promise<void> {
  const { storage, store } = await open(folder);
  for (let at = 0; at < writers; at++) {
    store.rotateIncarnation();
    store.put("shared", { ...json("0"), increment: 1 }, Date.now());
    const writer = new CollectionWriter(store, "visitors", Date.now());
    const after = memberOfJson("set", "", `"visitor ${at}"`);
    writer.apply("set", { change: { kind: "set", name: after.name }, id: after.id, before: undefined, after }, undefined);
  }
  await storage.write(store.takeChanges());
  await storage.close();
}

async function open(folder: string) {
  const storage = await openDiskStorage({ folder });
  const options = { name: "used", digestKey: DEFAULT_DIGEST_KEY, random: createRandom(1), recentDeletionsMax: 0 };
  return { storage, store: (await openStore(storage, options)).store };
}

/** Makes the folder's next node rebuild the context from the entries. */
export async function loseContext(folder: string): Promise<void> {
  const storage = await openDiskStorage({ folder });
  await storage.write([{ key: META, value: undefined }]);
  await storage.close();
}

/** Gives the hash `k` the fields f0, f1 and so on, each from a writer of its own. Drawing so many incarnations one by one takes minutes. */
export function addFieldsOfWriters(store: Store, writers: number, nowMs: number): void {
  const random = createRandom(2);
  for (let at = 0; at < writers; at++) {
    const [key, value] = [memberKey("k", "hash", `f${at}`), Buffer.from("1")];
    const written = { dot: { incarnation: newIncarnation(random), counter: 1 }, stamp: { ms: nowMs, tick: 0 }, writer: "used" };
    store.restore(key, [{ ...written, expiresAtMs: 0, contentType: "", value, digest: contentHash(DEFAULT_DIGEST_KEY, key, "", value) }]);
  }
}

/** The folder has that hash in the form of the last release. */
export async function writeHashOfWriters(folder: string, writers: number): Promise<void> {
  const { storage, store } = await open(folder);
  store.level = { isCurrent: false };
  addFieldsOfWriters(store, writers, Date.now());
  await storage.write(store.takeChanges());
  await storage.close();
}
