/**
 * `npm run torture -- ring`: a ring of real processes goes through situations.ts under load. After each situation the ring must hold what
 * the clients wrote (load.ts), show one hash on all nodes, and keep exactly three copies of each key.
 */
import type { NodePlan } from "../../../cmd/commands/up/plan.ts";
import { Prng } from "../../../lib/sim/prng.ts";
import { withTeardown } from "../../support/teardown.ts";
import { BackupChecks, whatIsMissing } from "../backup-checks.ts";
import { tryRequest } from "../clients.ts";
import { playSeeds, type Seeds } from "../seeds.ts";
import { COPIES, TortureRing, type Status } from "./cluster.ts";
import { FIXED, RingLoad } from "./load.ts";
import { SITUATIONS } from "./situations.ts";

export interface RingSize {
  readonly nodes: number;
  readonly keys: number;
  /** The average pause between two requests of a client. */
  readonly thinkMs: number;
}

const FULL: RingSize = { nodes: 9, keys: 20_000, thinkMs: 6 };
const BULK_KEYS = 1_000;
const BULK_MS = 60_000;

export async function run(seeds: Seeds, size = FULL) {
  const { from, count, log } = seeds;
  const load = new RingLoad();
  const { counts } = load;
  let situations = 0;
  const broken = await withTeardown(async (t) => {
    const ring = await TortureRing.start(t, size.nodes, count);
    const pairs = load.seed(size.keys);
    const fixed = pairs.flatMap(({ key }) => (key.startsWith(FIXED) ? key : []));
    for (let at = 0; at < pairs.length; at += BULK_KEYS) {
      const body = JSON.stringify(pairs.slice(at, at + BULK_KEYS));
      await ring.until(
        "a bulk write",
        async () => (await tryRequest(`${ring.members[0]!.url}/store`, "POST", {}, body, BULK_MS))?.status === 200,
      );
    }
    // A bulk write that was repeated may have left siblings.
    const siblings = await check(ring, load, Infinity);
    return playSeeds(seeds, async (seed) => {
      const [what, play] = SITUATIONS[(seed - 1) % SITUATIONS.length]!;
      const prng = new Prng(`ring ${seed}`);
      log(`seed ${seed}, ${ring.members.length} nodes: ${what}`);
      const urls = () => ring.members.map(({ url }) => url);
      const stopClients = load.start(urls, `ring ${seed}`, size.thinkMs);
      const backups = new BackupChecks(urls, `ring ${seed}`, () => (keys) => whatIsMissing(fixed, keys));
      try {
        await play(ring, shuffled(ring.members, prng), prng);
        await ring.settle();
      } finally {
        await Promise.all([stopClients(), backups.stop().then(log)]);
      }
      load.broken.push(...backups.broken);
      await check(ring, load, siblings);
      situations++;
      return load.broken.slice(0, 20);
    });
  });
  log(
    `${situations} situations (from seed ${from}) on a ring of ${size.nodes} nodes: ${counts.acknowledged} writes acknowledged and ${counts.unknown} ` +
      `not, ${counts.reads} reads checked and ${counts.unavailable} not answered; ${broken.length} violations`,
  );
  return { broken, situations, ...counts };
}

/** Waits until the copies agree, and adds the violations to the load's. Returns the number of values beyond one per key. */
async function check(ring: TortureRing, load: RingLoad, siblingsMax: number): Promise<number> {
  const isInSync = ({ peers }: Status): boolean => peers.every(({ status, inSync }) => status === "alive" && inSync === true);
  const hashes = () => Promise.all(ring.members.map(async (member) => (await ring.get<{ hash: string }>(member, "/store/hash"))?.hash));
  const [states, pairs] = await ring.until("one hash on all nodes", async () => {
    const before = await hashes();
    const settled = await ring.settle((all) => all.every(isInSync));
    const listed = await ring.get<{ key: string; value: string }[]>(ring.members.at(-1)!, "/store");
    const all = [...before, ...(await hashes())];
    const isCurrent = settled[0]!.keys === listed?.length;
    return isCurrent && all.every((hash) => hash !== undefined && hash === all[0]) && ([settled, listed] as const);
  });
  load.broken.push(...load.check(new Map(pairs.map(({ key, value }) => [key, value]))));
  const stored = states.reduce((sum, { keysHere }) => sum + keysHere, 0);
  if (stored !== COPIES * pairs.length) load.broken.push(`the nodes store ${stored} copies of ${pairs.length} keys`);
  const siblings = states[0]!.count - states[0]!.keys;
  if (siblings > siblingsMax) load.broken.push(`${siblings - siblingsMax} keys have siblings, although each had one writer`);
  return siblings;
}

function shuffled(nodes: readonly NodePlan[], prng: Prng): [NodePlan, NodePlan, ...NodePlan[]] {
  const left = [...nodes];
  return nodes.map(() => left.splice(prng.below(left.length), 1)[0]!) as [NodePlan, NodePlan];
}
