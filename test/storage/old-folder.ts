/** Writes a data folder that has every old layout at once, which no single release did. The recorded folders are in test/released/. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ByteWriter, writeRanges } from "../../lib/core/data/codec.ts";
import { DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import { CONTEXT, contextAt, ENTRY, META, POINT, RESTORED } from "../../lib/core/data/layout.ts";
import { blankRecord } from "../../lib/core/interface/voters.ts";
import { prefixOf } from "../../lib/core/partitions/partition-rows.ts";
import type { Storage, StorageChange } from "../../lib/core/ports.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import { formatOf, MARKER_FILE } from "../../lib/storage/folder.ts";
import { TranslatedStorage } from "../../lib/storage/row-format/translated-storage.ts";
import { openLmdbFile, openLmdbStorage } from "../../lib/storage/lmdb/lmdb.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { writeVoterRecord } from "../../lib/storage/voter-record.ts";
import { put } from "../contract/storage-engine.ts";
import { hexOf } from "../support/bytes.ts";
import { createRandom } from "../support/deterministic.ts";
import { json } from "../support/stores.ts";

export const OLD_KEYS = 1_500;

const rowsIn = (storage: Storage) => storage.range("", "\xff", 100_000).rows;

/** All rows, in a form that is quick to compare. */
export const linesIn = (storage: Storage): string[] => linesOf(rowsIn(storage));
const linesOf = (rows: readonly StorageChange[]): string[] =>
  rows.map(({ key, value }) => `${hexOf(Buffer.from(key, "latin1"))} ${hexOf(value)}`).sort();

/** The rows of one store, today and in the old layouts. It was rebuilt, so its context has a gap after each value. */
export async function oldStore(prefix = ""): Promise<{ readonly today: StorageChange[]; readonly old: StorageChange[] }> {
  const storage = createMemoryStorage();
  const options = { name: "old", digestKey: DEFAULT_DIGEST_KEY, random: createRandom(1), recentDeletionsMax: 0 };
  const first = (await openStore(storage, options)).store;
  for (let at = 0; at < 2 * OLD_KEYS; at++) first.put(`key ${at >> 1}`, json(`"value ${at >> 1}."`), 1);
  first.invalidate();
  await storage.write(first.takeChanges());
  const { store } = await openStore(storage, options);
  store.put("key 0", json('"value 0."'), 2);
  await storage.write(store.takeChanges());
  const today = rowsIn(storage);
  const contexts = Array.from(store.context.incarnations(), (writer) => {
    const row = new ByteWriter();
    writeRanges(row, store.context.chunksOf(writer));
    return { key: contextAt(writer), value: row.view() };
  });
  // Few writes are removed since the rebuild, so their number is the last byte.
  const totals = { key: META, value: storage.get(META)!.subarray(0, -1) };
  const old = [...today.filter(({ key }) => !key.startsWith(CONTEXT) && key !== META), ...contexts, totals];
  const prefixed = (rows: readonly StorageChange[]) => rows.map(({ key, value }) => ({ key: prefix + key, value }));
  return { today: prefixed(today), old: prefixed(old) };
}

interface Layouts {
  readonly hasOldIndex?: boolean;
  /** Without it, the folder's voter has been restored and has not joined a history yet. */
  readonly hasOneHistory?: boolean;
}

/** Resolves with the lines that the folder must have once it is converted. */
export async function writeOldFolder(folder: string, { hasOldIndex = true, hasOneHistory = true }: Layouts = {}): Promise<string[]> {
  const stores = [await oldStore(), await oldStore(prefixOf(255))];
  const [point, mark] = [put(POINT, "a point"), put(RESTORED, "restored")];
  const rows = [...stores.flatMap(({ old }) => old), point, mark];
  await (await openLmdbStorage({ folder })).close();
  const file = await openLmdbFile(folder, { areChecked: () => true });
  // A later release has added short entries, without converting the index.
  const isShort = ({ key }: StorageChange): boolean => !hasOldIndex || key.startsWith(`${ENTRY}key 1`);
  await file.write(rows.filter((row) => !isShort(row)));
  await new TranslatedStorage(file).write(rows.filter(isShort));
  await file.close();
  const record = blankRecord(["old"]);
  await writeVoterRecord(folder, { ...record, list: { ...record.list, ...(hasOneHistory && { hasOneHistory }) } });
  await forgetMigrations(folder);
  return linesOf([...stores.flatMap(({ today }) => today), point, ...(hasOneHistory ? [] : [mark])]);
}

/** Leaves the marker as 0.13.0 writes it. */
export async function forgetMigrations(folder: string): Promise<void> {
  await writeFile(join(folder, MARKER_FILE), JSON.stringify({ name: "concord storage", format: await formatOf(folder) }));
}
