/** A simulated hub with shops that are switched off every night. Each shop increments a shared counter, and sets a field of a shared hash. */
import { starOf } from "../../../lib/sim/generate/star.ts";
import { Prng } from "../../../lib/sim/prng.ts";
import { passWriter } from "../../../lib/sim/world/faults.ts";
import { SETTINGS } from "../../support/virtual-cluster.ts";
import { SessionCluster, setField } from "../expiry/sessions.ts";

const [COUNTER, HASH] = ["sliding/sales", "sliding/last-sales"];

export interface Nights {
  readonly shops: number;
  readonly nights: number;
  /** The share of a shop's days that end in a crash. */
  readonly crashShare: number;
}

/** Days and nights last seconds, because the hub would take a leap of the time for a pause. */
export async function playNights({ shops: count, nights, crashShare }: Nights) {
  const shops = Array.from({ length: count }, (_, at) => `shop${at + 1}`);
  const { nodes, nat } = starOf(["hub", ...shops], 1);
  const cluster = new SessionCluster(nodes, { faults: [nat], settings: { ...SETTINGS, answerBytesMax: 100_000 } });
  const prng = new Prng("nights");
  const isAtWork = (shop: string) => cluster.machine(shop).running!.node.replica.membership.find("hub")?.isUp === true;
  let crashes = 0;
  const workOneDay = async (day: number): Promise<void> => {
    await cluster.start(...shops);
    await cluster.until("the shops to meet their hub", () => shops.every(isAtWork), 100);
    const sales = shops.flatMap((shop) =>
      [{ key: COUNTER, value: undefined, increment: 1 }, setField(HASH, `${shop} ${day % 7}`)].map((one) => cluster.kv(shop).write([one])),
    );
    await cluster.result(Promise.all(sales));
    await cluster.pass(500);
  };
  await cluster.start("hub");
  await workOneDay(0);
  await cluster.pass(35_000);
  for (let night = 1; night <= nights; night++) {
    for (const shop of shops) {
      const machine = cluster.machine(shop);
      if (prng.chance(crashShare)) crashes++;
      else await cluster.until("the shop to be idle", () => (passWriter(machine), machine.store!.incarnation === undefined));
      machine.crash();
    }
    await cluster.pass(200);
    cluster.world.transcript!.length = 0;
    await workOneDay(night);
  }
  const hub = cluster.machine("hub").store!;
  await cluster.until(
    "equal nodes",
    () => cluster.running.every(({ name }) => cluster.kv(name).hash() === cluster.kv("hub").hash()),
    1_000,
  );
  return {
    crashes,
    writers: hub.context.incarnationCount,
    sales: Number(Buffer.from(cluster.kv("hub").get(COUNTER)!.value)),
    counterBytes: hub.read(COUNTER)[0]!.value.length,
    fields: cluster.fieldsAt("hub", HASH).length,
  };
}
