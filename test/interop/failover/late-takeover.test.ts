/** ioredis with the manual's settings, when the takeover after a crash ends while the client asks a Sentinel. */
import test from "ava";
import { Redis } from "ioredis";
import { primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import { waitFor } from "../../support/wait.ts";

/** Set DELAYS=0,50,100 to try others. */
const DELAYS_MS = process.env["DELAYS"]?.split(",").map(Number) ?? [150, 500];

for (const delayMs of DELAYS_MS) {
  test(`ioredis comes back, and a listener hears of the switch, if a follower answers ${delayMs} ms late`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, memory: true, flags: ["--primary"] });
    const primary = await primaryOf(nodes);
    const [slow, other] = nodes.filter((node) => node !== primary);
    const sentinels = [other!, primary, slow!].map(({ port }) => ({ host: "127.0.0.1", port }));
    const clients = Array.from({ length: 6 }, () => new Redis({ name: "mymaster", sentinels, failoverDetector: true }));
    const listener = new Redis(other!.port);
    for (const client of [...clients, listener]) {
      client.on("error", () => undefined);
      t.teardown(() => client.disconnect());
    }
    const heard = new Promise((resolve) => listener.once("message", resolve));
    await listener.subscribe("+switch-master");
    const countSubscribers = async () => Number((await clients[0]!.pubsub("NUMSUB", "+switch-master"))[1]);
    await waitFor("the clients to subscribe", async () => (await countSubscribers()) === 3 * clients.length + 1);

    process.kill(slow!.pid, "SIGSTOP");
    setTimeout(() => process.kill(slow!.pid, "SIGCONT"), delayMs);
    await primary.end("SIGKILL");
    t.is(await heard, "+switch-master");
    t.deepEqual(await Promise.all(clients.map((client) => client.set("k", "v").catch(String))), Array(6).fill("OK"));
  });
}
