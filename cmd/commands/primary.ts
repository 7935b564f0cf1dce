/** `concord primary`: shows the primary, or hands the role to another node. */
import type { Client, NodeReport } from "../../lib/client/sdk/client.ts";
import { CLIENT_FLAGS, withClient } from "../cli/client.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, usageFailure } from "../cli/exit.ts";
import { createPaint, table } from "../cli/terminal.ts";
import { primaryRows } from "./status.ts";

export const primary = createCommand({
  name: "primary",
  summary: "shows the primary, or hands the role to another node",
  details: [
    "For a cluster whose nodes run with --primary. While the primary has a second copy, one failure loses no acknowledged write.",
    "With --voters, it also shows which voters count, and how many more may fail.",
    "With a name, the primary holds new requests until that node has caught up, and then passes them on. Clients see no error. " +
      "If the node does not catch up in time, the role stays where it is.",
  ],
  args: {
    name: { type: "positional", required: false, description: "The name, URL or id of the node that is to become the primary." },
    json: { type: "boolean", description: "Prints the state as JSON." },
    ...CLIENT_FLAGS,
  },
  examples: [
    ["concord primary", "show the primary, as the node on port 8001 sees it"],
    ["concord primary node2", "make node2 the primary"],
  ],
  async run({ name, json, ...connection }, { stdout }) {
    const node = await withClient(connection, async (client) => {
      const before = await statusWithPrimary(client);
      if (name === undefined) return before;
      await client.request("POST", `/v1/primary?to=${encodeURIComponent(name)}`);
      return client.status();
    });
    const text = json ? JSON.stringify(node.primary, undefined, 2) : table(primaryRows(node, createPaint(stdout))).join("\n");
    stdout.write(`${text}\n`);
    return EXIT.done;
  },
});

async function statusWithPrimary(client: Client): Promise<NodeReport> {
  const node = await client.status();
  if (node.primary !== undefined) return node;
  if (node.partitions !== undefined) throw usageFailure("a partitioned cluster has no single primary; concord ring shows the holders");
  throw usageFailure(`${node.name} runs without --primary; restart the nodes with it, one at a time`);
}
