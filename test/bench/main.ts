/**
 * `npm run bench -- NAME`: runs a benchmark. Each figure is measured in the same run as its baseline, because machines differ and are
 * noisy. Quote the ratios, not the absolute numbers.
 */
import { cpus, totalmem } from "node:os";

const benches: Readonly<Record<string, () => Promise<{ run(): Promise<void> }>>> = {
  cluster: () => import("./cluster/main.ts"),
  clients: () => import("./clients/main.ts"),
  failover: () => import("./failover/main.ts"),
  queues: () => import("./queues/main.ts"),
  collections: () => import("./collections/main.ts"),
  patterns: () => import("./patterns/main.ts"),
  interfaces: () => import("./interfaces/main.ts"),
  groups: () => import("./collections/groups.ts"),
  feed: () => import("./feed.ts"),
  repair: () => import("./repair.ts"),
  recovery: () => import("./recovery/main.ts"),
  age: () => import("./age/main.ts"),
  background: () => import("./age/background.ts"),
  absence: () => import("./age/absence.ts"),
  capacity: () => import("./age/capacity.ts"),
  sites: () => import("./cluster/sites.ts"),
  wire: () => import("./wire.ts"),
  ring: () => import("./ring/ring.ts"),
};

const name = process.argv[2];
const load = name === undefined ? undefined : benches[name];
if (load === undefined) {
  console.error(`Usage: npm run bench -- ${Object.keys(benches).join("|")}`);
  process.exitCode = 2;
} else {
  const processors = cpus();
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`;
  console.log(`machine: ${processors.length} × ${processors[0]?.model ?? "?"}, ${memory}, Node ${process.version}, ${process.platform}`);
  await (await load()).run();
}
