/** A real process is killed while clients write to it. */
import test from "ava";
import { freePort } from "../support/ports.ts";
import { contentOf } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { compared } from "../support/explained.ts";

test.serial("every acknowledged write survives kill -9 during writes", async (t) => {
  const port = await freePort();
  const node = await new NodeProcess(t, port, { folder: await temporaryFolder(t) }).start();
  const acknowledged = new Map<string, number>();
  for (let run = 0; run < 3; run++) {
    let writes = 0;
    const writers = Array.from({ length: 8 }, async (_, writer) => {
      for (let i = 0; ; i++) {
        const key = `${writer}-${i % 40}`;
        const value = run * 1_000_000 + i;
        // An unacknowledged write may or may not be stored, so its key is not checked.
        acknowledged.delete(key);
        try {
          await node.client.put(key, value);
        } catch {
          return;
        }
        acknowledged.set(key, value);
        writes++;
      }
    });
    await waitFor("200 writes", () => writes > 200, { nodes: [node] });
    await node.end("SIGKILL");
    await Promise.all(writers);
    await node.start();
    const content = await contentOf(node);
    t.true(...compared(acknowledged.size, ">", 50));
    const lost = [...acknowledged].filter(([key, value]) => content[key] !== value);
    t.deepEqual(lost, [], `run ${run}`);
  }
});
