/** Skipping by counting and kept pages alter no result, and the laws that say so notice planted bugs. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { build } from "esbuild";
import { KEPT_BYTES_MAX, KeptPages } from "../../../../lib/core/collections/pages/page-cache.ts";
import { NO_BYTES, type Held } from "../../../../lib/core/collections/source.ts";
import { compared } from "../../../support/explained.ts";
import { ROOT } from "../../../support/launch.ts";
import { longTest } from "../../../support/long.ts";
import { holds } from "../../../support/property.ts";
import { countInSmallSteps } from "../../../support/small-steps.ts";
import { CommandNodes } from "../command-nodes.ts";
import { checkOutdatedView, checkPagesAfterScrub, READ_LAW } from "../read-laws.ts";
import { change, push, startNodes } from "../support.ts";

test.serial("ranks, counts, indexes and pages equal those of a plain walk", async (t) => {
  t.teardown(countInSmallSteps());
  await holds(t, READ_LAW, { numRuns: 120 });
});

test.serial("an outdated view keeps no page", (t) => t.notThrowsAsync(checkOutdatedView));

test.serial("a scrub ends the pages that were read from damaged rows", (t) => t.notThrowsAsync(checkPagesAfterScrub));

test.serial("a page with one member that is too large to keep is read whole", async (t) => {
  const [node] = (await startNodes(1)).nodes;
  const values = Array.from({ length: 100 }, (_, at) => (at === 2 ? "v".repeat(KEPT_BYTES_MAX) : String(at)));
  await change(node!, "list", ...values.map((value) => push(value)));
  const read = () => node!.kv.get("k")!.collection!.slice(0, 4);
  for (let round = 0; round < 3; round++)
    t.is(
      read()
        .map(({ value }) => value.length)
        .join(),
      `1,1,${KEPT_BYTES_MAX},1,1`,
    );
});

test.serial("a field shows its other value once a concurrent one has expired, also in a page that is read again", async (t) => {
  const nodes = await CommandNodes.create(2);
  await nodes.run(0, "HSET k a 1 b 1 f lasting");
  await nodes.run(1, "HSETEX k PX 1000 FIELDS 1 f brief");
  await nodes.converge();
  const read = async () => String(await nodes.run(0, "HVALS k"));
  for (let round = 0; round < 3; round++) t.is(await read(), "1,1,brief");
  nodes.clock.advance(2_000);
  t.is(await read(), "1,1,lasting");
});

test.serial("kept pages own their bytes, and hold at most 32 MiB", (t) => {
  const pages = new KeptPages();
  const slab = Buffer.alloc(1024 * 1024);
  const member: Held = { id: "m", name: NO_BYTES, value: slab.subarray(0, 100_000), score: 0, expiresAtMs: 0 };
  const names = Array.from({ length: 1_000 }, (_, at) => String(at));
  for (const name of names) for (let round = 0; round < 2; round++) pages.get(name, "sum", 3, () => [member]);
  const kept = names.reverse().flatMap((name) => pages.get(name, "sum", 3, () => undefined)?.members ?? []);
  const bytes = kept.reduce((sum, { value }) => sum + value.buffer.byteLength, 0);
  t.true(...compared(bytes, ">", 0));
  t.true(...compared(bytes, "<", 32 * 1024 * 1024));
});

const LAWS = {
  counts: "(await detailsOf(COUNT_LAW, { seed: 1, numRuns: 400, endOnFailure: true })).failed",
  reads: "(await detailsOf(READ_LAW, { seed: 1, numRuns: 400, endOnFailure: true })).failed",
  view: "await checkOutdatedView().then(() => false, () => true)",
  scrub: "await checkPagesAfterScrub().then(() => false, () => true)",
};

const BLOCKS = "storage/wal/count-blocks.ts";
const STORED = "core/collections/stored-members.ts";
const SOURCE = "core/collections/source.ts";

const BUGS: readonly (readonly [name: string, law: keyof typeof LAWS, file: string, right: string, wrong: string])[] = [
  ["an overwritten row counts as new", "counts", BLOCKS, "Number(existed)", "Number(isRemoval && existed)"],
  ["blocks are built while a batch bypasses the WAL", "counts", BLOCKS, "this.#isBypassed = true;", ""],
  ["a block is summed beyond the maximum", "counts", BLOCKS, " && count + counts[block]! <= max", ""],
  ["a joined block loses rows", "counts", BLOCKS, "= one + other;", "= one;"],
  ["a large batch leaves its blocks", "counts", "storage/wal/wal-storage.ts", "if (!isFollowed) this.#blocks.forget(pack);", ""],
  ["a removal in the memtable is counted", "counts", "storage/wal/overlaid.ts", "{ withRemoved: true }", "{}"],
  ["hidden members are counted", "reads", STORED, "!isEachRowAMember || !this.#showsAllRowsOf(span)", "!isEachRowAMember"],
  ["order rows show hidden members", "reads", STORED, 'this.type === "zset" && this.#showsAllRowsOf(span)', 'this.type === "zset"'],
  ["expired values decide the order", "reads", STORED, "if (mustSort)", "if (false)"],
  ["a long name is taken from its order row", "reads", STORED, ' && !isHashed("zset", id)', ""],
  ["a draft's count includes what it has removed", "reads", SOURCE, " - this.#hiddenKeys.countIn(passed)", ""],
  ["a draft's count leaves no room for its additions", "reads", SOURCE, "max - this.#ownKeys.countIn(span)", "max"],
  ["a page outlives its sum", "reads", "core/collections/pages/page-cache.ts", "slot?.sum === sum && slot.page", "slot?.page"],
  ["an outdated view keeps a page", "view", STORED, "stored?.sum !== sum", "stored === undefined"],
  ["pages outlive a scrub", "scrub", "cluster/kv/kv.ts", "collections.pages.clear()", "void 0"],
];

for (const [name, law, file, right, wrong] of BUGS)
  longTest(`a planted bug is found: ${name}`, async (t) => {
    const source = readFileSync(join(ROOT, "lib", file), "utf8");
    t.is(source.split(right).length, 2, "the text to replace must occur once");
    // Inside node_modules, so that the copy can resolve its dependencies.
    mkdirSync(join(ROOT, "node_modules/.cache"), { recursive: true });
    const folder = mkdtempSync(join(ROOT, "node_modules/.cache/planted-"));
    t.teardown(() => rmSync(folder, { recursive: true }));
    const contents = `import { detailsOf } from "./support/property-details.ts";
      import { COUNT_LAW } from "./storage/count-law.ts";
      import { checkOutdatedView, checkPagesAfterScrub, READ_LAW } from "./core/collections/read-laws.ts";
      import { countInSmallSteps } from "./support/small-steps.ts";
      countInSmallSteps();
      export const isFound = ${LAWS[law]};`;
    const outfile = join(folder, "laws.mjs");
    await build({
      ...{
        stdin: { contents, resolveDir: join(ROOT, "test") },
        outfile,
        bundle: true,
        platform: "node",
        format: "esm",
        packages: "external",
      },
      plugins: [
        {
          name: "plant",
          setup: (bundle) =>
            bundle.onLoad({ filter: new RegExp(`/lib/${file}$`) }, () => ({ contents: source.replace(right, wrong), loader: "ts" })),
        },
      ],
    });
    t.true(((await import(outfile)) as { isFound: boolean }).isFound);
  });
