/** Moleculer's channels, which are consumer groups, with ioredis in Sentinel mode. */
import { load } from "../section.ts";
import { keepSending, type Queue } from "./scenario.ts";

interface Broker {
  createService(schema: object): unknown;
  start(): Promise<void>;
  stop(): Promise<void>;
  sendToChannel(channel: string, payload: object): Promise<void>;
}

/** A job is done when both services have handled it. The first job fails until the fault, so it is pending during the failover. */
export const onMoleculer: Queue = async (t, { name, sentinels }, ledger) => {
  const { ServiceBroker } = (await load<{ default: { ServiceBroker: new (options: object) => Broker } }>("moleculer")).default;
  const { Middleware } = (await load<{ default: { Middleware: (options: object) => object } }>("@moleculer/channels")).default;
  // A message whose reply was lost is claimed after minIdleTime, by default an hour.
  const redis = { name, sentinels, consumerOptions: { minIdleTime: 1_000 } };
  const adapter = { type: "Redis", options: { redis, maxRetries: 1_000, maxInFlight: 10 } };
  const broker = new ServiceBroker({ logger: false, skipProcessEventRegistration: true, middlewares: [Middleware({ adapter })] });
  let isAfterFault = false;
  const handled = { mail: new Set<number>(), billing: new Set<number>() };
  for (const [service, jobs] of Object.entries(handled)) {
    const handler = async ({ n }: { readonly n: number }): Promise<void> => {
      if (n === 0 && !isAfterFault) throw new Error("not yet");
      jobs.add(n);
      if (Object.values(handled).every((others) => others.has(n))) ledger.done.add(n);
    };
    broker.createService({ name: service, channels: { jobs: { handler } } });
  }
  await broker.start();
  t.teardown(() => broker.stop());
  keepSending(t, ledger, (n) => broker.sendToChannel("jobs", { n }));
  return { beforeFault: async () => undefined, afterFault: async () => (isAfterFault = true) };
};
