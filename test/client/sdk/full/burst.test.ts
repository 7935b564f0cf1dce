/** Calls that wait in the client take little memory. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import test from "ava";
import { ROOT } from "../../../support/launch.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { PATIENCE_MS } from "../../../support/patience.ts";

test("Promise.all of 200,000 puts finishes in a heap of 300 MB", async (t) => {
  const node = await startTestNode(t);
  const program = `import { connect } from "./lib/client/sdk/connect.ts";
    const store = connect({ nodes: ["${node.url}"], timeoutMs: ${PATIENCE_MS} });
    await Promise.all(Array.from({ length: 200_000 }, (_, at) => store.put("user/" + at, { at, name: "x".repeat(60) })));`;
  await promisify(execFile)(process.execPath, ["--max-heap-size=300", "--input-type=module", "-e", program], { cwd: ROOT });
  t.is(node.kv.status().keys, 200_000);
});
