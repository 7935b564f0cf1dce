/** A damaged key never makes a search miss a row in silence. The file is damaged while it is open, as if the check at the start had not got that far. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ConcordError } from "../../lib/core/errors.ts";
import { Prng } from "../../lib/sim/prng.ts";
import { pageBytesOf } from "../../lib/storage/lmdb/free-pages.ts";
import { openLmdbFile } from "../../lib/storage/lmdb/lmdb.ts";
import { BRANCH, LEAF, nodesOf } from "../../lib/storage/lmdb/page-check.ts";
import { longTest } from "../support/long.ts";
import { temporaryFolder } from "../support/teardown.ts";

const KEYS = Array.from({ length: 120 }, (_, i) => `key ${String(3 * i).padStart(4, "0")}`);

/** The keys in the pages of one kind, as views of the file. */
function keysIn(file: Buffer, kind: number): Buffer[] {
  // The first meta page records it.
  const pageBytes = file.readUInt32LE(48);
  const pages = Array.from({ length: file.length / pageBytes }, (_, page) => file.subarray(page * pageBytes, (page + 1) * pageBytes));
  const nodes = pages.filter((page) => page.readUInt16LE(18) === kind).flatMap((page) => nodesOf(0, page, kind === BRANCH));
  return nodes.map(({ key }) => key).filter((key) => key.includes("key"));
}

/** Whether the read gives the right result, or throws `damaged`. */
function isHonest(isRight: () => boolean): boolean {
  try {
    return isRight();
  } catch (error) {
    return error instanceof ConcordError && error.code === "damaged";
  }
}

const flipIn = (kind: number) => (file: Buffer, prng: Prng) => {
  const key = prng.pick(keysIn(file, kind));
  key[prng.chance(0.7) ? prng.between(5, 7) : prng.below(key.length)]! ^= 1 << prng.below(prng.chance(0.7) ? 3 : 8);
};

const DAMAGES = {
  "a flipped bit in a leaf's key": flipIn(LEAF),
  "a flipped bit in a branch's key": flipIn(BRANCH),
  "a zeroed record": (file: Buffer, prng: Prng) => {
    const at = prng.pick(keysIn(file, LEAF)).byteOffset - file.byteOffset;
    file.fill(0, at - 8, at + 16);
  },
};

for (const [what, damage] of Object.entries(DAMAGES)) {
  longTest(`after ${what}, each read is right or fails`, async (t) => {
    const folder = await temporaryFolder(t);
    const path = join(folder, "data.mdb");
    const open = () => openLmdbFile(folder, { areChecked: () => true });
    let storage = await open();
    await storage.write(KEYS.map((key) => ({ key, value: Buffer.alloc((100 * pageBytesOf(path)) / 4_096) })));
    const original = readFileSync(path);
    const wrong: string[] = [];
    for (let seed = 1; seed <= 30; seed++) {
      const file = Buffer.from(original);
      damage(file, new Prng(`${what} ${seed}`));
      writeFileSync(path, file, { flag: "r+" });
      for (const [i, key] of KEYS.entries()) {
        // The range has a margin: a key that is damaged, and still in order, may have moved out of it.
        const [from, to, inner] = [KEYS[i - 1] ?? "", KEYS[i + 4] ?? "\xff", KEYS.slice(i, i + 3)];
        const hasAll = (rows: readonly { key: string }[]): boolean => inner.every((each) => rows.some((row) => row.key === each));
        const reads = {
          get: () => storage.get(key) !== undefined,
          range: () => hasAll(storage.range(from, to, 10).rows),
          rangeBack: () => hasAll(storage.rangeBack!(from, to, 10).rows),
        };
        for (const [name, read] of Object.entries(reads)) {
          if (!isHonest(read)) wrong.push(`seed ${seed}: ${name} of ${key}`);
          // One finding makes all later reads fail, which would hide a silent one.
          if (storage.isDamaged()) storage = await storage.close().then(open);
        }
      }
    }
    await storage.close();
    t.deepEqual(wrong.slice(0, 5), []);
  });
}
