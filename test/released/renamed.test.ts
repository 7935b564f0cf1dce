/** The expiry index depends on the node's name. A folder must still start under another one. */
import { join } from "node:path";
import { Redis } from "ioredis";
import { longTest } from "../support/long.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess, type ProcessOptions } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { releasedProgram, NEWEST } from "./releases.ts";

/** More than a scrub corrects without a rebuild. */
const KEYS = 110_000;
const PER_SCRIPT = 1_000;
const FILL = `for i = 1, ${PER_SCRIPT} do redis.call("SET", ARGV[1] .. ":" .. i, "1", "EX", 90000) end`;

longTest("a folder of the last release with many TTLs starts under another name without damage", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const program = await releasedProgram(t, NEWEST);
  const [port] = await freePorts(1);
  const start = (options: ProcessOptions) => new NodeProcess(t, port!, { folder, ...options }).start();
  const first = await start({ name: "old", program });
  const redis = new Redis(port!, "127.0.0.1");
  t.teardown(() => redis.disconnect());
  for (let at = 0; at < KEYS; at += PER_SCRIPT) await redis.eval(FILL, 0, at);
  await redis.del("0:1");
  redis.disconnect();
  await first.end("SIGTERM");
  const node = await start({ name: "new" });
  const report = await waitFor("the scrub", async () => (await node.status())?.scrub?.last, { nodes: [node] });
  t.like(report, { damaged: 0, remade: 0, lost: 0 });
  await redis.connect();
  t.is(await redis.dbsize(), KEYS - 1);
  redis.disconnect();
  t.is((await node.end("SIGTERM")).code, 0);
  t.notRegex(node.lines.join("\n"), /damaged or missing|rebuil/);
});
