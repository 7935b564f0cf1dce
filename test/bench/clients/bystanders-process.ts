/** Times the requests of bystanders. It is a process of its own, so that the load's event loop does not delay them. */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Dialer, type Address } from "./connections.ts";

export type Bystander = "open connection" | "new connection" | "/livez";

/** The process replies "started". It goes on until the next message, and replies to that with a BystanderReport. */
export interface BystanderOrder {
  readonly address: Address;
  readonly bystanders: readonly Bystander[];
}

/** For each bystander of the order: its waits in milliseconds, ascending, or why it failed. */
export type BystanderReport = readonly (number[] | string)[];

const PAUSE_MS = 5;

async function follow({ address, bystanders }: BystanderOrder): Promise<BystanderReport> {
  const dialer = new Dialer(address);
  const open = dialer.redis();
  const requests: Record<Bystander, () => Promise<unknown>> = {
    "open connection": () => open.call("GET", "greeting"),
    "new connection": async () => {
      const client = dialer.redis();
      await client.call("GET", "greeting");
      void client.close().catch(() => undefined);
    },
    "/livez": () => dialer.http("/livez"),
  };
  let isStopped = false;
  const repeat = async (bystander: Bystander): Promise<number[]> => {
    const waits: number[] = [];
    do {
      const sentMs = performance.now();
      await requests[bystander]();
      waits.push(performance.now() - sentMs);
      await sleep(PAUSE_MS);
    } while (!isStopped);
    return waits.sort((a, b) => a - b);
  };
  // The first requests load code on both sides. An error here shows again below.
  await Promise.allSettled(bystanders.map((bystander) => requests[bystander]()));
  const report = Promise.all(bystanders.map((bystander) => repeat(bystander).catch(String)));
  process.send!("started");
  await once(process, "message");
  isStopped = true;
  return report.finally(() => dialer.destroyAll());
}

process.on("disconnect", () => process.exit());
for (;;) {
  const [order] = (await once(process, "message")) as [BystanderOrder];
  process.send!(await follow(order));
}
