/** `concord compact`: starts a compaction of a running node's data file and waits for it to finish. */
import type { Client, NodeReport } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure } from "../cli/exit.ts";
import { recordsIn, withProgress, type Progress } from "./files/progress.ts";
import { bytesText } from "./status.ts";

const POLL_MS = 100;

type CompactionResult = NonNullable<NonNullable<NodeReport["compaction"]>["last"]>;

export const compact = createCommand({
  name: "compact",
  summary: "shrinks a node's data file",
  details: [
    "Deleted data leaves free space in the data file. The node reuses that space, but the file does not shrink. Compaction copies " +
      "the live data to a new file, which then replaces the old one. Clients can keep reading and writing.",
    "The disk needs enough free space for the new file. A node compacts automatically when its file is at least 64 MiB and more " +
      "than half empty.",
  ],
  args: { json: { type: "boolean", description: "Prints the sizes as JSON." }, ...CLIENT_FLAGS },
  examples: [["concord compact --node=http://localhost:8002", "compact the node on port 8002"]],
  async run({ json, ...connection }, { stdout, stderr }) {
    const result = await withProgress("compact", stderr, (show) => withClient(connection, (client) => compactNode(client, show)));
    const { bytesBefore, bytesAfter, why } = result;
    if (bytesAfter === undefined) throw new Failure(EXIT.refused, `the file was not compacted: ${why}`);
    stdout.write(json ? `${JSON.stringify(result)}\n` : `${bytesText(bytesBefore)} before, ${bytesText(bytesAfter)} now\n`);
    return EXIT.done;
  },
});

/** Polls the status until it reports the compaction with our number, or a later one. */
async function compactNode(client: Client, show: Progress["show"]): Promise<CompactionResult> {
  const number = await client.compact();
  for (let upMs = 0; ;) {
    const status = await client.status();
    const { compaction, stopped, uptimeMs } = status;
    if (compaction?.last !== undefined && compaction.last.number >= number) return compaction.last;
    if (stopped !== undefined) throw new Failure(EXIT.storage, `the node has stopped: ${stopped}`);
    if (uptimeMs < upMs) throw new Failure(EXIT.refused, "the node restarted before the compaction finished; its file is unchanged");
    upMs = uptimeMs;
    if (compaction?.records !== undefined) show("copying", compaction.records, recordsIn(status));
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
