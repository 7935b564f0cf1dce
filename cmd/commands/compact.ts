/** `concord compact`: has a running node make its data file smaller, and waits for the end. */
import type { Client, NodeReport } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, Failure } from "../cli/exit.ts";
import { bytesText } from "./status.ts";

const LOOK_EVERY_MS = 100;

type Ended = NonNullable<NonNullable<NodeReport["compaction"]>["last"]>;

export const compact = createCommand({
  name: "compact",
  summary: "has a node make its data file smaller",
  details: [
    "What was deleted leaves empty places in the file. They are used again, but the file itself does not become smaller by that. This copies what it " +
      "holds into a new file, which then takes its place; clients go on reading and writing.",
    "The disk needs room for the new file beside the old one. A node does the same by itself when more than half of a file of 64 MiB or more is empty.",
  ],
  args: { json: { type: "boolean", description: "Prints the sizes as JSON." }, ...CLIENT_FLAGS },
  examples: [["concord compact --node=http://localhost:8002", "the file of that node"]],
  async run({ json, ...asking }, { stdout }) {
    const ended = await withClient(asking, compactNode);
    const { bytesBefore, bytesAfter, why } = ended;
    if (bytesAfter === undefined) throw new Failure(EXIT.refused, `the file is as it was: ${why}`);
    stdout.write(json ? `${JSON.stringify(ended)}\n` : `${bytesText(bytesBefore)} before, ${bytesText(bytesAfter)} now\n`);
    return EXIT.done;
  },
});

/** Which one the status speaks of its number tells. */
async function compactNode(client: Client): Promise<Ended> {
  const number = await client.compact();
  for (let upMs = 0; ;) {
    const { compaction, stopped, uptimeMs } = await client.status();
    if (compaction?.last !== undefined && compaction.last.number >= number) return compaction.last;
    if (stopped !== undefined) throw new Failure(EXIT.storage, `the node has stopped: ${stopped}`);
    if (uptimeMs < upMs) throw new Failure(EXIT.refused, "the node was started again before the end: its file is as it was");
    upMs = uptimeMs;
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
}
