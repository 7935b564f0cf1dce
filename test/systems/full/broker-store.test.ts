/** The store with gRPC for clients and an MQTT broker between its nodes. */
import test from "ava";
import { grpcClient } from "../../api/grpc/support.ts";
import { entry, externalStore, openBroker } from "../../net/mqtt/support.ts";
import { freePort } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { openShell } from "../shell.ts";

interface Versions {
  readonly versions: readonly { readonly value: string; readonly timestamp: string }[];
}

test("writes reach another store, a late joiner, and a node that was cut off by the broker's outage", async (t) => {
  const { start } = await openShell(t);
  const broker = await openBroker(t);
  const other = await externalStore(t, broker.url);
  const launch = async (id: string) => {
    const port = await freePort();
    await start(`CONCORD_PINGFREQ=1 concord --port=${port} --id=${id} --mqtt ${broker.url}`).prints("listens on");
    const { call } = grpcClient(t, port, "kvstore.proto", "kvstore.KvStore");
    const get = (key: string) => call("Get", { key }) as Promise<Versions>;
    const holds = (key: string, value: string) => waitFor(`${key} at ${id}`, async () => (await get(key)).versions[0]?.value === value);
    return { get, holds, put: (key: string, value: string) => call("Put", { key, value }) };
  };
  const one = await launch("one");
  t.deepEqual(await one.get("hello"), { versions: [], error_message: "key not found" } as Versions);
  t.deepEqual(await one.put("hello", "world"), { success: true, error_message: "" });
  const [version] = (await one.get("hello")).versions;
  t.like(version, { value: "world", writer_node_id: "one", vector_clock: { entries: [{ node_id: "one" }] } });
  t.regex(version!.timestamp, /^\d{19}$/, "nanoseconds");
  await other.receives("hello", "world");
  await other.publish(entry("town", { value: "Bern", clock: { n1: 1 } }));
  await one.holds("town", "Bern");

  const late = await launch("late");
  await late.holds("hello", "world");
  await broker.stop();
  t.like(await late.put("during", "the outage"), { success: true });
  await broker.start();
  await one.holds("during", "the outage");
});
