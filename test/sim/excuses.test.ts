/** The simulator excuses only what the manual admits, and its checks judge most of their cases. */
import test from "ava";
import { runSeeds } from "../../lib/sim/campaign.ts";
import { EXCUSES } from "../../lib/sim/excuses.ts";
import { Shares } from "../../lib/sim/shares.ts";
import { longTest } from "../support/long.ts";
import { listFiles, readText } from "../tidy/tree.ts";

const NAMES = Object.keys(EXCUSES);

test("each excuse repeats a sentence of the manual", (t) => {
  const pages = listFiles("examples/manual").filter((path) => path.endsWith(".md"));
  const manual = pages
    .map(readText)
    .join("\n")
    .replace(/\[([^\]]*)\]\([^)]*\)|\*\*/g, "$1");
  t.deepEqual(
    Object.values(EXCUSES).filter((sentence) => !manual.includes(sentence)),
    [],
  );
});

test("each excuse is in use, and the page on tests lists exactly those", (t) => {
  const sources = listFiles("lib/sim").flatMap((path) => (path.endsWith("/excuses.ts") ? [] : readText(path)));
  t.deepEqual(
    NAMES.filter((name) => !sources.some((source) => source.includes(`"${name}"`))),
    [],
  );
  const table = /^### Excuses$[^]*?^#/m.exec(readText("test/README.md"))![0];
  t.deepEqual(
    Array.from(table.matchAll(/^\| `([a-z-]+)`/gm), ([, name]) => name),
    NAMES,
  );
});

test("shares can be added, and name their excuses", (t) => {
  const [one, other] = [new Shares(), new Shares()];
  t.true(one.judges("write-lost", undefined));
  t.false(other.judges("write-lost", "only-copy-lost"));
  other.judges("write-lost", undefined);
  other.judges("only-copy", undefined);
  one.add(other.counts);
  t.deepEqual(one.lines(), ["only-copy: judged 100 % of 1 cases", "write-lost: judged 66 % of 3 cases; excused: only-copy-lost 1"]);
});

/** The percentage of its cases that each check judges in these seeds, rounded down to a multiple of five. */
const FLOORS = [
  {
    limits: {},
    from: 3_000,
    count: 200,
    floors: {
      "collection-shown": 95,
      "count-returned": 100,
      "element-lost": 75,
      "expired-kept": 85,
      "hash-kept": 90,
      "lasting-removed": 95,
      "leftover-kept": 100,
      "lock-ended": 90,
      "lost-by-leave": 100,
      "member-removed": 95,
      miscounted: 80,
      "only-copy": 95,
      "own-kept": 15,
      "read-missed": 95,
      "ready-too-soon": 90,
      "receipt-unfounded": 100,
      "removed-too-soon": 80,
      "torn-push": 95,
      "ttl-read": 80,
      "ttl-removed": 100,
      "write-lost": 95,
    },
  },
  {
    limits: { primary: "voters" },
    from: 3_000,
    count: 20,
    floors: {
      "acknowledged-lost": 95,
      "collection-shown": 100,
      "element-lost": 100,
      "expired-kept": 95,
      "half-a-transaction": 100,
      "late-merge": 95,
      "leftover-kept": 100,
      "lock-ended": 100,
      "member-removed": 100,
      miscounted: 100,
      "needless-error": 100,
      "needless-takeover": 85,
      "no-second-copy": 100,
      "no-service": 100,
      "number-went-back": 95,
      "only-copy": 90,
      "read-missed": 100,
      "ready-too-soon": 90,
      "removed-too-soon": 95,
      "slow-takeover": 100,
      "stale-read": 95,
      "torn-backup": 95,
      "torn-push": 95,
      "torn-state": 90,
      "ttl-read": 100,
      "undo-failed": 100,
      "write-lost": 100,
    },
  },
] as const;

for (const { floors, ...seeds } of FLOORS)
  longTest(`no check judges fewer of its cases than before: ${JSON.stringify(seeds)}`, async (t) => {
    const { failed, shares } = await runSeeds(seeds);
    t.deepEqual(failed, []);
    t.log(shares.lines().join("\n"));
    const floorOf = new Map<string, number>(Object.entries(floors));
    t.deepEqual([...shares.judged.keys()], [...floorOf.keys()]);
    t.deepEqual(
      [...shares.judged].filter(([check, share]) => 100 * share < floorOf.get(check)!),
      [],
    );
  });
