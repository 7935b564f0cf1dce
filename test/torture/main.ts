/** `npm run torture -- KIND [COUNT] [FROM]`: runs a full suite, which takes minutes or hours. `npm run test:full` runs each briefly. */
import { cpus } from "node:os";
import { runCampaign } from "./campaign.ts";
import type { Seeds, Verdict } from "./seeds.ts";

interface Torture {
  /** The default number of cases. */
  readonly count: number;
  readonly what: string;
  load(): Promise<{ run(seeds: Seeds): Promise<Verdict> }>;
}

function withLedger(name: Parameters<typeof runCampaign>[0]): Torture["load"] {
  return async () => ({ run: (seeds) => runCampaign(name, seeds) });
}

const kinds: Readonly<Record<string, Torture>> = {
  kill: { count: 300, what: "kill -9 of one of three nodes under load", load: withLedger("kill") },
  partition: { count: 200, what: "partitions, slow and one-way networks, paused nodes", load: withLedger("partition") },
  history: {
    count: 200,
    what: "kills, pauses and partitions, with every read checked against the history",
    load: withLedger("history"),
  },
  power: {
    count: 5_000,
    what: "power loss: synced data survives, unsynced sectors may be lost",
    load: () => import("./power.ts"),
  },
  disk: { count: 60, what: "failing, full and slow disks, for each system call that writes", load: () => import("./disk.ts") },
  damage: {
    count: 500,
    what: "data files with flipped, zeroed, overwritten and missing parts, and their rescue",
    load: () => import("./damage.ts"),
  },
  backup: {
    count: 100,
    what: "backup and restore of a busy node, with concurrent compactions and kills",
    load: () => import("./backup.ts"),
  },
  members: { count: 1, what: "nine nodes in network namespaces: partition, move, leave and power-off", load: () => import("./members.ts") },
  agree: {
    count: 110,
    what: "agreed keys under kills, pauses, cuts and clock skew, checked for linearizability",
    load: () => import("./agree/campaign.ts"),
  },
  "agree-members": { count: 9, what: "an etcd group that grows, loses members and its majority", load: () => import("./agree-members.ts") },
  primary: {
    count: 32,
    what: "a cluster with a primary under single failures, which must lose nothing, and network splits",
    load: () => import("./primary/campaign.ts"),
  },
  voters: {
    count: 22,
    what: "three and five voters under overlapping kills, pauses, cuts and lost disks, checked for linearizability",
    load: () => import("./primary/voters.ts"),
  },
  ring: {
    count: 22,
    what: "nine nodes of a ring under load: joins, leaves, forgets, wipes, kills, pauses and cuts",
    load: () => import("./ring/campaign.ts"),
  },
  clock: { count: 40, what: "clock skew, clock jumps and daylight saving changes", load: () => import("./clock.ts") },
  fuzz: { count: 500_000, what: "malformed HTTP requests and meaningless bodies", load: () => import("./fuzz.ts") },
  soak: {
    count: 30,
    what: "minutes of overwrites, deletes and applications with a fault every 30 s; checks for leaks",
    load: () => import("./soak.ts"),
  },
  "soak-voters": {
    count: 30,
    what: "the same applications and faults with three voters",
    load: () => import("./soak.ts").then(({ run, USUAL }) => ({ run: (seeds) => run(seeds, { ...USUAL, hasVoters: true }) })),
  },
};

const [name = "", count, from = "1"] = process.argv.slice(2);
const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
const isCount = (text: string): boolean => /^[1-9][0-9]{0,8}$/.test(text);
if (kind === undefined || !isCount(count ?? "1") || !isCount(from)) {
  console.error(`Usage: npm run torture -- KIND [COUNT] [FROM]`);
  for (const [each, { count: usual, what }] of Object.entries(kinds)) console.error(`  ${each.padEnd(14)} ${what}; default ${usual}`);
  process.exitCode = 2;
} else {
  console.log(`machine: ${cpus().length} × ${cpus()[0]?.model ?? "?"}, Node ${process.version}, ${process.platform}`);
  const { broken } = await (await kind.load()).run({ from: Number(from), count: Number(count ?? kind.count), log: console.log });
  process.exitCode = broken.length === 0 ? 0 : 1;
}
