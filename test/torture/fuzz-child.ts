/**
 * The node that fuzz.ts tests. It never removes expired values, so only a request can change its hash. Of the flags that `TestNode` passes, it
 * reads only `--port`.
 */
import { parseArgs } from "node:util";
import { startNode } from "../../lib/index.ts";

const { values } = parseArgs({ options: { port: { type: "string" } }, strict: false });
const node = await startNode({
  memory: true,
  port: Number(values.port),
  name: "node",
  peers: [],
  log: { write: (level, line) => void (level === "debug" || console.log(line)) },
  tuning: { sweepEveryMs: Number.MAX_SAFE_INTEGER },
});
throw await node.failed;
