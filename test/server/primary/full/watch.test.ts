/** WATCH on a primary whose reads wait for a follower. */
import test from "ava";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { primaryOf, startProcessCluster } from "../../../support/process-clusters.ts";
import { waitFor } from "../../../support/wait.ts";

test("a key that is created while WATCH waits, and deleted afterwards, aborts the transaction", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, timeout: 60, flags: ["--primary", "--failover=600"] });
  const primary = await primaryOf(nodes);
  const follower = nodes.find((node) => node !== primary)!;
  const connect = () => connectLines(t, primary.port);
  const [first, watcher, second] = [await connect(), await connect(), await connect()];
  const stored = (keys: number) => waitFor(`${keys} keys`, async () => (await primary.status())?.keys === keys, { nodes });
  process.kill(follower.pid, "SIGSTOP");
  const waiting = [first("SET other 1")];
  await stored(1);
  waiting.push(watcher("WATCH k"));
  await second("PING");
  waiting.push(second("SET k 1"));
  await stored(2);
  process.kill(follower.pid, "SIGCONT");
  await Promise.all(waiting);
  t.deepEqual([await watcher("GET k"), await second("DEL k")], ["$1", ":1"]);
  await Promise.all([watcher("MULTI"), watcher("SET k 2")]);
  t.is(await watcher("EXEC"), "nil *");
});
